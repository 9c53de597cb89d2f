"""An experiment with stored results, and ways to damage its files."""

import os
from pathlib import Path

import pytest

from tests.conftest import ROOT
from tests.helpers.stored_files import copy_unpacked

RELEASED = ROOT / "tests/released"
PLAN = ["plan", "--versions", "v1.37.1", "--provider", "local"]
PIPE = None


@pytest.fixture
def folder(tmp_path, monkeypatch) -> Path:
    """The working directory: an experiment with steps and results of two versions."""
    folder = copy_unpacked(RELEASED / "0.2.0-a", tmp_path / "experiment")
    monkeypatch.chdir(folder)
    return folder


def write(files: dict[str, str | None]) -> None:
    for name, text in files.items():
        Path(name).unlink(missing_ok=True)
        if text is PIPE:
            os.mkfifo(name)
        else:
            Path(name).write_text(text)
