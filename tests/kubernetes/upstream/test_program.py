"""Building an experiment's program, with a shell script in place of Go."""

import pytest
from filelock import FileLock, Timeout

from lab.core.model import UsageError
from lab.experiment.program import Program
from lab.kubernetes.binaries import build
from lab.kubernetes.upstream.program import ensure_executable

GO = """\
#!/bin/sh
case "$*" in *-mod=readonly*) ;; *) echo changed >go.mod ;; esac
while [ "$1" != -o ]; do shift; done
echo binary >"$2"
[ ! -e broken.go ]
"""


@pytest.fixture
def program(tmp_path, monkeypatch):
    go = tmp_path / "go"
    go.write_text(GO)
    go.chmod(0o755)
    monkeypatch.setattr(build, "find_go", lambda cache, progress: str(go))
    (tmp_path / "driver").mkdir()
    (tmp_path / "driver/go.mod").write_text("module driver")
    return Program.find(tmp_path, "driver")


def test_a_build_does_not_change_the_module(program, tmp_path):
    assert ensure_executable(program, tmp_path, print).read_text() == "binary\n"
    assert Program.find(tmp_path, "driver") == program


def test_the_output_of_a_failed_build_is_not_cached(program, tmp_path):
    (program.path / "broken.go").touch()
    program = Program.find(tmp_path, "driver")
    for _ in range(2):
        with pytest.raises(UsageError, match="exited with status 1"):
            ensure_executable(program, tmp_path, print)


def test_another_run_cannot_build_the_same_program_at_the_same_time(program, tmp_path):
    target = ensure_executable(program, tmp_path, print)
    target.unlink()

    def take_the_lock(_message):
        with FileLock(f"{target}.lock", timeout=0):
            pass

    with pytest.raises(Timeout):
        ensure_executable(program, tmp_path, take_the_lock)
