"""A node's processes are found by its folder, whichever process started them, and are killed with it."""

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
    """Start an orphaned process, as left by kill -9 of the lab. Return its PID."""
    folder.mkdir()
    argv = [sys.executable, "-c", PROGRAM, str(folder)]
    return Path("/proc") / subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()


def is_running(process):
    # A container may have no init process that reaps orphans, so they remain zombies.
    return process.exists() and ") Z " not in (process / "stat").read_text()


def test_only_the_nodes_orphaned_processes_are_killed_with_it(tmp_path):
    node_pid = start_elsewhere(tmp_path / "node")
    neighbour_pid = start_elsewhere(tmp_path / "node-2")
    assert is_running(node_pid)
    processes.kill_all(tmp_path / "node")
    assert not is_running(node_pid)
    assert is_running(neighbour_pid)
    processes.kill_all(tmp_path / "node-2")
    assert not is_running(neighbour_pid)
