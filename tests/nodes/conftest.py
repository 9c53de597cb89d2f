"""A node that the tests of a file share, and a fake SSH server for tests that need no node."""

import threading
import time

import pytest

from lab.nodes.contract import NodeOptions
from lab.nodes.local.provider import LocalProvider
from tests.helpers.own_core import confine
from tests.nodes.sshd import serving


@pytest.fixture(scope="session")
def provider(cache, artifacts):
    return LocalProvider(cache, artifacts, NodeOptions(memory_mib=1024, swap_mib=64), print)


@pytest.fixture(scope="module")
def node(provider, turn):
    with (
        provider.node("shared", expires_s=time.time() + 3600, files={}, keep=lambda: False) as shared_node,
        confine(shared_node.machine_pid),
    ):
        shared_node.set_up()
        yield shared_node


@pytest.fixture
def sshd(tmp_path, monkeypatch):
    """A fake SSH server. The user has an empty ~/.ssh in ``tmp_path``, and no agent.

    A watched connection must be closed when the test ends. It would reconnect for minutes, and meanwhile postpone the
    deadlines of all later tests in the process.
    """
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    with serving() as server:
        yield server
    for thread in threading.enumerate():
        if thread.name == "ssh watcher":
            thread.join(15)
            assert not thread.is_alive(), "a connection was left open"
