"""Outages of the link to a fake SSH server: what waits for them, and what does not."""

import os
import signal
import socket
import threading
import time
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import paramiko
import pytest

from lab.core.children import Child
from lab.core.model import ConnectionLost, Interrupted, LoginRefused, NodeError, TransportError, WaitTimeout
from lab.core.signals import interrupt_on_signal, uninterrupted
from lab.nodes import ssh
from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.remote import connection
from lab.nodes.remote import host as remote
from lab.nodes.ssh import KeyPair, known_address
from tests.helpers.link import linking
from tests.nodes.sshd import Answer, load_key

PROMPT_S = 15
"""Far below the five minutes of an outage, with room for a busy machine."""
LATE_RETRY_S = connection.LATE_RETRY_S
UPTIME = Command(argv=("uptime",), repeatable=True)


@pytest.fixture
def link(sshd):
    with linking(sshd.port) as opened:
        yield opened


@pytest.fixture
def host(sshd, link, tmp_path, monkeypatch):
    monkeypatch.setattr(connection, "PING_S", 0.1)
    monkeypatch.setattr(connection, "LATE_S", 0.3)
    sshd.answers["uptime"] = Answer("up")
    address = known_address(tmp_path, "127.0.0.1", link.port, sshd.login, sshd.host_key)
    with closing(remote.RemoteHost(address, "droplet", advice="The firewall admits one address")) as opened:
        opened.connect()
        yield opened


@pytest.mark.matrix
@pytest.mark.parametrize("silence_s", [1, 20], ids=["the connection is replaced", "TCP recovers"])
def test_a_silent_outage_counts_against_no_deadline(host, link, monkeypatch, silence_s):
    monkeypatch.setattr(connection, "SILENCE_S", silence_s)
    shown = []
    host.on_reconnecting = shown.append
    deadline = Deadline.after(3)
    link.fall_silent(4)
    assert host.run(Command(argv=("uptime",), timeout_s=3, repeatable=True)).stdout == "up"
    assert deadline.remaining_s() > 0
    assert max(host.outages_s) > 2
    assert shown == ([True, False] if silence_s == 1 else [])


def test_an_outage_that_begins_just_before_the_limit_is_no_timeout(host, link, monkeypatch):
    monkeypatch.setattr(connection, "LATE_S", 2)
    execute = host._execute

    def fall_silent_and_execute(channel, command, **options):
        link.fall_silent(1)
        return execute(channel, command, **options)

    monkeypatch.setattr(host, "_execute", fall_silent_and_execute)
    assert host.run(Command(argv=("uptime",), timeout_s=0.5, repeatable=True)).stdout == "up"


def test_a_command_that_hangs_still_times_out(host, sshd, monkeypatch):
    monkeypatch.setattr(connection, "SILENCE_S", 1)
    sshd.answers["sleep"] = Answer(fault="hang")
    with pytest.raises(WaitTimeout):
        host.run(Command(argv=("sleep", "60"), timeout_s=0.5, repeatable=True))
    assert host.run(UPTIME).stdout == "up"


def test_the_connection_returns_while_no_command_runs(host, link):
    shown = []
    host.on_reconnecting = shown.append
    link.reset()
    wait_until("the connection", lambda: (shown == [True, False], str(shown)), Deadline.after(PROMPT_S))


def test_the_lab_waits_once_for_each_outage_and_then_each_command_gets_one_try(host, link, monkeypatch):
    monkeypatch.setattr(connection, "PATIENCE_S", 0.5)
    tries = []

    def refuse():
        tries.append(time.monotonic())
        raise ConnectionRefusedError(111, "Connection refused")

    for _ in range(2):
        with monkeypatch.context() as patch:
            patch.setattr(host, "_open_socket", refuse)
            tries.clear()
            link.reset()
            message = (
                r"^the connection to the node was lost, and had not returned after \d+ s \(Connection refused\)\. "
                "The firewall admits one address$"
            )
            with pytest.raises(ConnectionLost, match=message):
                host.run(UPTIME)
            assert len(tries) > 1
            tries.clear()
            with pytest.raises(ConnectionLost):
                host.run(UPTIME)
            assert len(tries) == 1
        assert host.run(UPTIME).stdout == "up"


@pytest.mark.parametrize(
    ("key", "error", "message"), [("login", LoginRefused, "droplet at"), ("host_key", NodeError, "host key mismatch")]
)
def test_a_refused_login_and_a_changed_host_key_are_not_waited_for(host, link, sshd, key, error, message):
    setattr(sshd, key, KeyPair.make())
    link.reset()
    with pytest.raises(error, match=message):
        host.run(UPTIME)
    assert host.outages_s[-1] < PROMPT_S


def test_a_command_that_always_loses_the_connection_is_given_up(host, sshd, monkeypatch):
    monkeypatch.setattr(remote, "MOST_LATE_LOSSES", 2)
    sshd.answers["cat"] = Answer(fault="drop")
    with pytest.raises(ConnectionLost, match="lost again in each of 2 further tries"):
        host.run(Command(argv=("cat",), timeout_s=1, repeatable=True))


def press_ctrl_c_soon():
    threading.Timer(0.5, signal.pthread_kill, (threading.get_ident(), signal.SIGINT)).start()


@pytest.fixture
def outage(host, link, monkeypatch):
    monkeypatch.setattr(ssh, "CONNECT_S", 1)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    link.fall_silent()
    link.reset()
    started_s = time.monotonic()
    yield
    signal.signal(signal.SIGINT, previous)
    assert time.monotonic() - started_s < PROMPT_S


def test_ctrl_c_ends_the_wait_and_the_cleanup_does_not_begin_another(host, outage):
    with interrupt_on_signal():
        press_ctrl_c_soon()
        with pytest.raises(Interrupted):
            host.run(UPTIME)
        with uninterrupted(print), pytest.raises(TransportError):
            host.run(UPTIME)


def test_ctrl_c_ends_the_wait_of_a_cleanup(host, outage):
    with interrupt_on_signal(), uninterrupted(print):
        press_ctrl_c_soon()
        with pytest.raises(ConnectionLost):
            host.run(UPTIME)


def test_the_tries_of_a_long_outage_stay_below_the_limit_of_ufw(host, link, monkeypatch):
    """`ufw limit ssh` rejects the sixth connection within 30 s. An outage of 5 s is a pause of a stage."""
    monkeypatch.setattr(connection, "RETRY_S", 1.0)
    monkeypatch.setattr(connection, "LATE_RETRY_S", LATE_RETRY_S)
    monkeypatch.setattr(connection, "discount_outage", lambda seconds: None)
    tries_s = []

    def refuse():
        tries_s.append(round(host.outages_s[-1]))
        raise TransportError("refused")

    host.close()
    host._watcher.join()
    host.outages_s.append(0.0)
    monkeypatch.setattr(host, "_closed", SimpleNamespace(is_set=bool, wait=lambda seconds: False, set=bool))
    monkeypatch.setattr(host, "_try_connecting", refuse)
    assert not host._reconnect()
    assert tries_s[:9] == [0, 1, 2, 3, 4, 5, 12, 19, 26]
    assert min(sixth - first for first, sixth in zip(tries_s[5:], tries_s[10:], strict=False)) > 30


def test_small_packets_are_sent_at_once(host):
    assert host._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


def test_a_timeout_after_a_refused_key_is_no_refusal_of_the_login(sshd, link, tmp_path, monkeypatch):
    monkeypatch.setattr(ssh, "CONNECT_S", 2)
    pinned = known_address(tmp_path, "127.0.0.1", link.port, sshd.login, sshd.host_key)
    (tmp_path / "other").write_text(KeyPair.make().private)
    keys = [str(tmp_path / "other"), str(pinned.identity)]
    address = ssh.Address(
        host="127.0.0.1", port=link.port, other_identities=keys, other_known_hosts=[str(pinned.known_hosts)]
    )

    def fall_silent_at_the_right_key(username, key):
        if key == load_key(sshd.login):
            link.fall_silent()
        return paramiko.AUTH_FAILED

    sshd.check_auth_publickey = fall_silent_at_the_right_key
    with pytest.raises(TransportError) as raised:
        ssh.SshHost(address, "host").connect()
    assert not isinstance(raised.value, LoginRefused)


def read_uptime(address):
    with closing(ssh.SshHost(address, "host")) as host:
        return host.run(Command(argv=("uptime",), timeout_s=4)).stdout


def test_the_time_in_which_the_lab_is_stopped_is_no_timeout(sshd, tmp_path):
    address = known_address(tmp_path, "127.0.0.1", sshd.port, sshd.login, sshd.host_key)
    child = Child(partial(read_uptime, address), fork=False)

    def stop_the_lab_and_answer(program, default):
        os.kill(child.process.pid, signal.SIGSTOP)
        time.sleep(4.5)
        os.kill(child.process.pid, signal.SIGCONT)
        time.sleep(0.2)
        return Answer("up")

    sshd.answers = SimpleNamespace(get=stop_the_lab_and_answer)
    child.start()
    assert child.join() == "up"
