"""Keys, timeouts and connections of the SSH client, against a fake server."""

import socket
import threading
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import paramiko
import pytest

from lab.core.model import NodeError, TransportError, WaitTimeout, mask_secrets
from lab.nodes import ssh
from lab.nodes.host import Command
from lab.nodes.ssh import KeyPair, SshHost, known_address
from tests.nodes.sshd import Answer, load_key


@pytest.fixture
def address(sshd, tmp_path):
    return known_address(tmp_path, "127.0.0.1", sshd.port, sshd.login, sshd.host_key)


@pytest.fixture
def host(address):
    with closing(SshHost(address, "node")) as host:
        yield host


def test_a_private_key_is_masked_and_only_its_owner_can_read_it(sshd, address):
    assert mask_secrets(sshd.login.private) == "***"
    assert address.identity.stat().st_mode & 0o777 == 0o600


def test_the_command_line_of_ssh_uses_only_the_nodes_keys(address):
    argv = address.argv()
    assert "StrictHostKeyChecking=yes" in argv
    assert "IdentitiesOnly=yes" in argv
    assert f'UserKnownHostsFile="{address.known_hosts}"' in argv


@pytest.mark.parametrize("source", ["pinned", "configured", "default"])
def test_a_changed_host_key_is_rejected(sshd, address, tmp_path, source):
    file = tmp_path / ".ssh" / "known_hosts"
    file.write_text(f"{address.known_as} {KeyPair.make().public}\n")
    addresses = {
        "pinned": replace(address, known_hosts=file),
        "configured": replace(address, known_hosts=None, other_known_hosts=[str(file)]),
        "default": replace(address, known_hosts=None),
    }
    with pytest.raises(NodeError, match="host key mismatch"):
        SshHost(addresses[source], "node").connect()
    sshd.wait_disconnected()


def test_an_unknown_host_key_is_rejected(address, host):
    address.known_hosts.write_text("")
    with pytest.raises(NodeError, match=r"host key of .* is unknown"):
        host.connect()


@pytest.mark.parametrize(
    "line",
    [
        b"@cert-authority *.corp.example KEY",
        b"@revoked * KEY",
        b"other ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI",
        b"other ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAA",
        b"other ssh-rsa AAAAB3NzaC1yc2EAAAADAQAB",
        b"other ecdsa-sha2-nistp256 AAAA",
        b"|1|cut|off KEY",
        b"\xff\xfe is no text",
    ],
)
def test_an_unrelated_line_of_known_hosts_is_skipped(sshd, address, host, line):
    other = line.replace(b"KEY", KeyPair.make().public.encode())
    address.known_hosts.write_bytes(other + b"\n" + address.known_hosts.read_bytes())
    assert host.run(Command(argv=("true",))).exit_status == 0


def test_a_hashed_name_is_known(sshd, address, host):
    address.known_hosts.write_text(f"{paramiko.HostKeys.hash_host(address.known_as)} {sshd.host_key.public}\n")
    assert host.run(Command(argv=("true",))).exit_status == 0


def test_a_revoked_key_is_refused_although_another_file_lists_it(sshd, address, tmp_path):
    revoked = tmp_path / "revoked"
    revoked.write_text(f"@revoked * {sshd.host_key.public}\n")
    configured = replace(address, other_known_hosts=[str(address.known_hosts), str(revoked)])
    with pytest.raises(NodeError, match="as @revoked"):
        SshHost(configured, "node").connect()
    assert not sshd.received


def test_the_users_own_keys_are_not_offered_to_a_node(sshd, host, tmp_path, monkeypatch):
    sshd.login = KeyPair.make()
    (tmp_path / ".ssh" / "id_ed25519").write_text(sshd.login.private)
    agent = SimpleNamespace(get_keys=lambda: [load_key(sshd.login)], close=lambda: None)
    monkeypatch.setattr("paramiko.client.Agent", lambda: agent)
    with pytest.raises(TransportError):
        host.connect()


def test_no_connection_stays_open(sshd, host):
    host.connect()
    host.connect()
    host.close()
    sshd.wait_disconnected()


def test_the_boot_is_awaited_before_the_first_connection(sshd, address):
    def fail():
        raise NodeError("exited during boot")

    with pytest.raises(NodeError, match="exited during boot"):
        SshHost(address, "node", wait_booted=fail).connect()
    assert sshd.transports == []


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="needs Linux")
def test_a_dead_link_times_out(host):
    with host.open_channel() as channel:
        transport = channel.get_transport()
    timeout_ms = transport.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
    assert timeout_ms == ssh.TCP_TIMEOUT_S * 1000
    # The timeout applies only to unacknowledged data, so an idle connection must send some.
    assert transport.packetizer._Packetizer__keepalive_interval > 0


def test_a_finished_command_closes_its_channel(host, monkeypatch):
    channel = host.open_channel()
    monkeypatch.setattr(host, "open_channel", lambda: channel)
    host.run(Command(argv=("true",)))
    assert channel.closed


def test_the_node_ends_a_command_after_its_timeout(sshd, host):
    host.run(Command(argv=("sleep", "60"), timeout_s=20))
    assert sshd.received[0].line.startswith("timeout -k 5 25 sleep 60")


def test_the_timer_of_a_finished_command_cannot_close_the_connection(host):
    earlier = set(threading.enumerate())
    host.run(Command(argv=("true",), timeout_s=20))
    timers = [thread for thread in set(threading.enumerate()) - earlier if isinstance(thread, threading.Timer)]
    assert all(timer.finished.is_set() for timer in timers)


def test_a_command_that_hangs_times_out(sshd, host):
    sshd.answers["sleep"] = Answer(fault="hang")
    host.connect()
    with pytest.raises(WaitTimeout, match="timed out"):
        host.run(Command(argv=("sleep", "60"), timeout_s=0.1))


@pytest.mark.parametrize(("repeatable", "runs"), [(False, 1), (True, 2)])
def test_incomplete_output_is_an_error_and_only_a_repeatable_command_runs_again(
    sshd, host, monkeypatch, repeatable, runs
):
    monkeypatch.setattr(ssh, "SSH_RETRY_DELAYS_S", (0,))
    sshd.answers["cat"] = Answer("the first half", fault="drop")
    with pytest.raises(TransportError, match="connection lost"):
        host.run(Command(argv=("cat",), repeatable=repeatable))
    assert len(sshd.received) == runs


def test_a_damaged_upload_is_an_error(sshd, host, tmp_path):
    (tmp_path / "kubelet").write_text("the binary")
    sshd.answers["sha256sum"] = Answer(f"{'0' * 64}  /opt/kubelet\n")
    with pytest.raises(NodeError, match="checksum mismatch after uploading /opt/kubelet"):
        host.put({"/opt/kubelet": tmp_path / "kubelet"})


def test_an_upload_is_not_copied_for_each_packet(sshd, host, monkeypatch):
    """With a copy of the rest after each packet, k3s took 48 CPU seconds."""
    upload = bytes(range(256)) * 4096
    send = paramiko.Channel.send
    buffers = []

    def record_buffer(channel, rest):
        buffers.append(memoryview(rest).obj)
        return send(channel, rest)

    monkeypatch.setattr(paramiko.Channel, "send", record_buffer)
    host.run(Command(argv=("tar",), stdin=upload))

    assert sshd.received[-1].stdin == upload
    assert len(buffers) > 1
    assert all(buffer is upload for buffer in buffers)
