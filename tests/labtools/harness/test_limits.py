"""The tools keep to the limits of size and nesting."""

import pytest

from labtools.scan.runner_version import read_chart_versions
from tests.manifest.excessive_yaml import CIRCULAR, DEEP


@pytest.mark.parametrize("text", [DEEP, CIRCULAR, "created: 2026-13-45"], ids=["deep", "circular", "date"])
def test_an_unreadable_chart_gives_no_version(tmp_path, text):
    (tmp_path / "Chart.yaml").write_text(text)
    assert read_chart_versions(str(tmp_path / "values.yaml")) == set()
