"""A full or read-only disk ends a run with a one-line error, and does not affect later runs."""

import errno
import os
import shutil
import tempfile
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.files import write_atomically

RUN = ["run", "--stages", "class", "--versions", "v1.37.1,v1.37.2", "--parallel", "1", "--quiet"]


def fail_with(number):
    def fail(*args, **kwargs):
        raise OSError(number, os.strerror(number))

    return fail


def test_a_read_only_results_folder_is_found_before_a_node_boots(experiment, node, monkeypatch, capfd):
    monkeypatch.setattr(tempfile, "TemporaryFile", fail_with(errno.EROFS))
    assert main(RUN) == 5
    assert node.count_nodes() == 0
    error, *_ = capfd.readouterr().err.splitlines()
    assert error.startswith(f"error: {experiment.folder}: {os.strerror(errno.EROFS)}")
    assert "permissions" in error


def test_a_full_disk_is_reported_in_one_line_and_the_next_run_works(experiment, node, monkeypatch, capfd):
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "copyfile", fail_with(errno.ENOSPC))
        assert main(RUN) == 5
    errors = capfd.readouterr().err
    assert errors.count("error:") == 1
    assert "--missing" in errors.splitlines()[-1]
    assert f"class: {os.strerror(errno.ENOSPC)}" in errors
    assert "free disk space" in errors
    assert node.count_nodes() == 1
    assert not list(Path("results").rglob(".*"))
    assert main(RUN) == 0


@pytest.mark.matrix
@pytest.mark.parametrize("content", ["", "{", "[]", '{"seconds": {}}', "\0\0"])
def test_a_damaged_run_record_is_skipped(experiment, node, content):
    write_atomically(Path("results/_runs/20260101T000000Z-0001/upstream-v1.37.1.class.json"), content)
    assert main(["plan", *RUN[1:]]) == 0


def test_a_failed_write_keeps_the_previous_file(tmp_path, monkeypatch):
    file = tmp_path / "summary.md"
    file.write_text("before")
    monkeypatch.setattr(Path, "write_bytes", lambda self, data: self.touch() or fail_with(errno.ENOSPC)())
    with pytest.raises(OSError, match=r"summary\.md'"):
        write_atomically(file, "after")
    assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [("summary.md", "before")]
