"""Tests share code through helper modules, so that any test file can be changed or deleted on its own."""

import ast

import pytest

from tests.conftest import ROOT


def list_imported_tests(source):
    """Return the dotted names that ``source`` imports from or as a ``test_`` module."""
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module or ''}.{alias.name}" for alias in node.names]
    return [name for name in names if any(part.startswith("test_") for part in name.split("."))]


@pytest.mark.parametrize(
    "line",
    [
        "import tests.cli.test_main",
        "from tests.cli import test_main as harness",
        "from tests.cli.test_main import VERSIONS",
        "from . import test_main",
        "def load(): from .test_main import VERSIONS",
    ],
)
def test_each_form_of_import_is_found(line):
    assert len(list_imported_tests(line)) == 1


def test_no_file_imports_a_test_module():
    imported = {
        str(path.relative_to(ROOT)): names
        for path in (ROOT / "tests").rglob("*.py")
        if (names := list_imported_tests(path.read_text()))
    }
    assert not imported, "move the shared code to tests/helpers/, or to a module beside these tests"
