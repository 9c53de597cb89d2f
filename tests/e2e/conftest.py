"""Fixtures of the tests that run stages in their own process."""

import pytest

from lab.cli.setup import make_lab
from lab.nodes.contract import NodeOptions


@pytest.fixture(scope="module")
def load_lab(cache, artifacts):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_CACHE", str(cache))
        yield lambda experiment: make_lab(experiment, "local", NodeOptions(), None, artifacts)
