"""The processes of a node are found by its folder, whoever started them, and end with it."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from lab.nodes.local import processes

PROGRAM = """
import sys
from pathlib import Path
from lab.nodes.local import processes
folder = Path(sys.argv[1])
print(processes.start(["sleep", "600"], folder=folder, log=folder / "log").pid)
"""


def start_elsewhere(folder):
    """A process of a lab that is gone, as after a kill -9; its id."""
    folder.mkdir()
    argv = [sys.executable, "-c", PROGRAM, str(folder)]
    return Path("/proc") / subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()


def is_running(process):
    # In a container nobody may wait for orphans, which then stay as zombies.
    return process.exists() and ") Z " not in (process / "stat").read_text()


def test_what_a_dead_lab_started_ends_with_the_node_and_nothing_else(tmp_path):
    node_pid, neighbour_pid = start_elsewhere(tmp_path / "node"), start_elsewhere(tmp_path / "node-2")
    assert is_running(node_pid)
    processes.kill_all(tmp_path / "node")
    assert not is_running(node_pid)
    assert is_running(neighbour_pid)
    processes.kill_all(tmp_path / "node-2")
    assert not is_running(neighbour_pid)
