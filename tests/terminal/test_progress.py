"""Progress on a terminal, in a pipe, and in a closed pipe."""

import os
import pty
import subprocess
import sys
from contextlib import suppress
from types import SimpleNamespace

import pytest

from lab.terminal import progress
from tests.conftest import ROOT
from tests.helpers.platforms import simulate

PROGRAM = """
import sys
from lab.terminal import console
from lab.core.children import Child

display, fork = console.progress_display, sys.argv[1] == "linux"

def cell():
    display.update("v1.37.1", "eviction: repetition 2 of 3", 3599)
    display.say("a warning \\x1b[2J")

with display.live(fork=fork):
    with display.build("Kubernetes", 60):
        console.say("building: 40 %")
        console.say("warning: no patch")
    child = Child(cell, fork=fork)
    child.start()
    child.join()
console.print_error("left behind")
sys.exit(6 + child.process.exitcode)
"""


@pytest.fixture(params=["linux", "mac"])
def start(request):
    argv = [sys.executable, "-c", PROGRAM, request.param]
    env = {"TERM": "xterm", **simulate(request.param)}
    return lambda stderr: subprocess.Popen(argv, cwd=ROOT, stderr=stderr, env=env)


@pytest.mark.matrix
def test_a_pipe_gets_plain_lines(start):
    lines = start(subprocess.PIPE).communicate()[1].decode().splitlines()
    assert [line.partition("] ")[2] or line for line in lines] == [
        "building: 40 %",
        "warning: no patch",
        "v1.37.1: eviction: repetition 2 of 3",
        "a warning \\x1b[2J",
        "error: left behind",
    ]


@pytest.mark.matrix
def test_a_terminal_gets_rows_from_child_processes(start):
    reader, terminal = pty.openpty()
    process = start(terminal)
    output = b""
    os.close(terminal)
    with suppress(OSError):
        while chunk := os.read(reader, 4096):
            output += chunk
    os.close(reader)
    assert process.wait() == 6
    lines = output.decode().splitlines()
    assert any("repetition 2 of 3" in line and " left" in line for line in lines)
    assert any("Kubernetes" in line and "40 %" in line for line in lines)
    assert output.count(b"a warning") == 1
    assert b"] warning: no patch" in output


@pytest.mark.matrix
def test_a_closed_pipe_changes_no_exit_code(start):
    reader, writer = os.pipe()
    os.close(reader)
    process = start(writer)
    os.close(writer)
    assert process.wait() == 6


def read_lines(capsys):
    return [line.partition("] ")[2] for line in capsys.readouterr().err.splitlines()]


def test_a_pipe_gets_a_status_only_when_it_changes(capsys):
    display = progress.TerminalDisplay()

    display.update("v1.37.1", "round 1", 60)
    display.update("v1.34.12", "round 1", 60)
    display.update("v1.37.1", "round 1", 30)
    display.update("v1.37.1", "round 2", 0)
    display.update("v1.37.1", "round 1")

    assert read_lines(capsys) == ["v1.37.1: round 1", "v1.34.12: round 1", "v1.37.1: round 2", "v1.37.1: round 1"]


def test_a_pipe_gets_no_status_that_another_line_has_announced(capsys):
    progress.TerminalDisplay().update("run", "class, quota", 60, is_announced=True)

    assert read_lines(capsys) == []


def test_log_lines_wrap_between_words_unless_they_are_commands():
    assert progress.wrap_line("[  0:01] booting v1-37-1-abcdef now", 24).split("\n")[1] == "         v1-37-1-abcdef"
    assert "\n" not in progress.wrap_line("[  0:01] kubectl --kubeconfig=admin get pods", 24)


def test_without_a_terminal_a_count_gets_a_line_every_thirty_seconds(capsys, monkeypatch):
    display = progress.TerminalDisplay()
    for second in range(70):
        monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda second=second: second))
        display.update_count("v1.37.1", f"uploading, {second} of 78 MiB")
    assert [line.split()[-4] for line in capsys.readouterr().err.splitlines()] == ["0", "30", "60"]
