"""After Ctrl-C, no command waits for a silent node. The SSH server is behind a link that can stop forwarding."""

import signal
import socket
import threading
import time
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import pytest

from lab.core import signals
from lab.core.model import Interrupted, TransportError
from lab.core.signals import interrupt_on_signal, uninterrupted
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.health.logs import collect_logs
from lab.nodes import page_cache
from lab.nodes.host import Command
from lab.nodes.ssh import SshHost, known_address
from tests.helpers.link import linking
from tests.nodes.sshd import Answer

PROMPT_S = 15
"""Far above the grace period, for a busy machine, and below a single timeout of a connection."""


@pytest.fixture
def link(sshd):
    with linking(sshd.port) as opened:
        yield opened


@pytest.fixture
def host(sshd, link, tmp_path):
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    sshd.answers["sleep"] = Answer(fault="hang")
    host = SshHost(known_address(tmp_path, "127.0.0.1", link.port, sshd.login, sshd.host_key), "droplet")
    yield host
    host.close()
    signal.signal(signal.SIGINT, previous)


@contextmanager
def expect_prompt_interruption():
    started = time.monotonic()
    with pytest.raises(Interrupted), interrupt_on_signal():
        yield
    assert time.monotonic() - started < PROMPT_S


def press_ctrl_c_soon():
    threading.Timer(1, signal.pthread_kill, (threading.get_ident(), signal.SIGINT)).start()


def test_the_grace_period_leaves_time_to_begin_the_deletion_within_five_seconds():
    assert signals.GRACE_S + signals.WAKE_UP_S < 4


@pytest.mark.matrix
@pytest.mark.parametrize("is_connected", [True, False])
def test_all_cleanup_commands_share_one_grace_period(host, link, tmp_path, is_connected):
    cluster = SimpleNamespace(kubectl=Kubectl(host=host, argv=("kubectl",), kubeconfig=""))
    with expect_prompt_interruption():
        try:
            with page_cache.keep_dropping(host, 2304, "/opt/lab"):
                if not is_connected:
                    host.close()
                link.fall_silent()
                press_ctrl_c_soon()
                host.run(Command(argv=("sleep", "25"), repeatable=True))
        finally:
            logs = dict(collect_logs(SimpleNamespace(host=host, folder=tmp_path), cluster))
    assert "interrupted" in logs["pods.json"]


def test_an_upload_that_fills_the_socket_is_interrupted(host, link, monkeypatch):
    open_channel = host.open_channel

    def open_and_fall_silent():
        channel = open_channel()
        exec_command = channel.exec_command
        channel.exec_command = lambda line: (exec_command(line), link.fall_silent(), press_ctrl_c_soon())
        # Loopback's own buffer would hold the whole window of the channel.
        channel.get_transport().sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        return channel

    monkeypatch.setattr(host, "open_channel", open_and_fall_silent)
    with expect_prompt_interruption():
        host.run(Command(argv=("tar",), stdin=bytes(8 << 20), timeout_s=60, repeatable=True))


def test_a_node_that_responds_loses_the_watcher(host, sshd):
    with expect_prompt_interruption(), page_cache.keep_dropping(host, 2304, "/opt/lab"):
        press_ctrl_c_soon()
        host.run(Command(argv=("sleep", "25")))
    assert f"systemctl stop {page_cache.UNIT}" in sshd.received[-1].line


def test_a_hand_over_or_an_uninstallation_outlasts_the_grace_period(host, monkeypatch):
    monkeypatch.setattr(signals, "GRACE_S", 0)
    with interrupt_on_signal():
        with suppress(Interrupted):
            signal.raise_signal(signal.SIGINT)
        with pytest.raises(TransportError, match="interrupted"):
            host.run(Command(argv=("true",)))
        with uninterrupted(print):
            host.run(Command(argv=("true",)))
    host.run(Command(argv=("true",)))
