"""Waiting with a deadline, and commands on this machine."""

import os
from pathlib import Path

import pytest

from lab.core.model import CommandError, WaitTimeout
from lab.nodes.host import Command, Deadline, LocalHost, find_free_ports, wait_until


def sh(script, **options):
    return LocalHost().run(Command(argv=("sh", "-c", script), **options))


def test_a_wait_returns_its_value():
    answers = iter([(None, "starting"), (None, "starting"), ("up", "")])
    assert wait_until("it", lambda: next(answers), Deadline.after(60), interval_s=0) == "up"


def test_a_timeout_reports_the_last_state():
    with pytest.raises(WaitTimeout, match=r"the node.*last state: NotReady"):
        wait_until("the node", lambda: (None, "NotReady"), Deadline.after(0.05), interval_s=0.01)


def test_a_command_reads_stdin_and_returns_stdout_and_stderr():
    result = sh("cat; echo error >&2", stdin="text")
    assert (result.stdout, result.stderr, result.exit_status) == ("text", "error\n", 0)


@pytest.mark.parametrize(("script", "status"), [("exit 3", 3), ("kill -9 $$", 137), ("no-such-program", 127)])
def test_exit_status_is_that_of_a_shell(script, status):
    assert sh(script, check=False).exit_status == status


def test_a_failed_command_reports_its_stderr():
    with pytest.raises(CommandError, match=r"(?s)exit 1: sh -c .*stderr: no space left"):
        sh("echo no space left >&2; exit 1")


def test_a_timeout_kills_the_command_and_its_children():
    seconds = f"600.{os.getpid()}"
    with pytest.raises(WaitTimeout):
        sh(f"sleep {seconds} & wait", timeout_s=1)

    def probe():
        lines = [file.read_bytes() for file in Path("/proc").glob("[0-9]*/cmdline") if file.exists()]
        is_running = any(seconds.encode() in line for line in lines)
        return not is_running, "it still sleeps"

    wait_until("its end", probe, Deadline.after(20), interval_s=0.05)


def test_a_command_does_not_finish_after_its_timeout(tmp_path):
    with pytest.raises(WaitTimeout):
        sh(f"sleep 15; touch {tmp_path}/finished", timeout_s=0.05)
    assert not (tmp_path / "finished").exists()


def test_allocated_ports_are_distinct():
    assert len(set(find_free_ports(50))) == 50
