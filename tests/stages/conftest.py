"""Fixtures that run the node scripts on this machine."""

import subprocess

import pytest

from tests.stages.node_programs import cgroup_mount, imported


@pytest.fixture
def scripts(monkeypatch):
    """The imported modules of node-scripts/."""
    with imported(monkeypatch) as programs:
        yield programs


@pytest.fixture
def tree(scripts, tmp_path, monkeypatch):
    """A function that creates a cgroup where the scripts look for it: see :func:`cgroup_mount`."""
    return cgroup_mount(scripts, tmp_path, monkeypatch)


@pytest.fixture
def child():
    """A process that sleeps."""
    process = subprocess.Popen(["sleep", "600"], stdin=subprocess.DEVNULL)
    yield process
    process.kill()
    process.wait()
