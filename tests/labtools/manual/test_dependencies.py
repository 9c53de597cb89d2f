"""The tools import only the packages that the manual installs for them."""

from pathlib import Path

import pytest

from tests.conftest import NEWEST
from tests.project.imported_packages import CHECK_IMPORTS, READER_IMPORTS, list_third_party_imports


@pytest.mark.parametrize("line", ["why examples/web.yaml", "scan examples"])
def test_why_and_scan_import_no_further_package(line: str) -> None:
    assert list_third_party_imports(*line.split()) <= READER_IMPORTS


@pytest.mark.exhaustive
def test_the_check_imports_no_further_package(artifacts: Path) -> None:
    flags = ["--versions", NEWEST, "--artifacts", str(artifacts)]
    assert list_third_party_imports("check", "examples", *flags) <= CHECK_IMPORTS
