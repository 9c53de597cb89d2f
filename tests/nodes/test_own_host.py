"""One's own host: a local node plays it, reached as a user's machine is."""

from __future__ import annotations

import shutil
import signal
import socket
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError, UsageError
from lab.core.signals import interrupt_on_signal
from lab.nodes import own_host
from lab.nodes.host import Command, put_texts
from lab.nodes.own_host import HostOptions, OwnHostProvider


@pytest.fixture
def lent(node, tmp_path, monkeypatch):
    """Its provider, with the host's key in the user's known hosts."""
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    shutil.copy(node.host.address.known_hosts, tmp_path / ".ssh" / "known_hosts")
    place = node.host.address
    options = HostOptions(host=f"root@{place.host}:{place.port}", identity=place.identity)
    return OwnHostProvider(tmp_path / "cache", None, options, print)


def borrowed(provider, keep=False):
    return provider.node("mine", expires_s=time.time() - 1, files={}, keep=lambda: keep)


def install(host):
    texts = ("/opt/lab/bin/k3s", "/etc/rancher/k3s/config.yaml", "/var/lib/rancher/k3s/server/token")
    put_texts(host, dict.fromkeys(texts, ("", 0o600)))


def test_what_was_installed_is_removed(lent, node, capsys):
    with borrowed(lent) as mine:
        assert mine.facts["vcpus"] == "2"
        assert mine.facts["memory_mib"] == "1024"
        assert "Debian" in mine.facts["image"]
        assert "can reinstall" in capsys.readouterr().out
        install(mine.host)
    assert node.host.run(Command(argv=("ls", "/opt/lab", "/etc/rancher"), check=False)).exit_status == 2
    assert lent.list_nodes() == []


def test_a_host_with_kubernetes_is_refused_until_the_labs_own_is_collected(lent, node):
    with borrowed(lent, keep=True) as mine:
        install(mine.host)
    with pytest.raises(NodeError, match=r"Kubernetes is already installed .*/etc/rancher"), borrowed(lent):
        pytest.fail("it was not refused")
    assert [(record.id, record.is_left_over) for record in lent.list_nodes()] == [(mine.id, True)]
    lent.delete_node(mine.id)
    with borrowed(lent):
        pass


def test_an_address_that_is_none():
    with pytest.raises(UsageError, match="expected"):
        OwnHostProvider(Path("/nowhere"), None, HostOptions(), print).check()


def test_an_alias_of_ssh_is_no_address(tmp_path, monkeypatch):
    def unknown(*_):
        raise socket.gaierror(-2, "Name or service not known")

    monkeypatch.setattr(socket, "create_connection", unknown)
    provider = OwnHostProvider(tmp_path, None, HostOptions(host="me@lab"), print)
    with pytest.raises(UsageError, match=r"--host lab: .*use its address"), borrowed(provider):
        pytest.fail("there is no node")


def test_a_signal_with_broken_output_does_not_stop_the_cleanup(tmp_path, monkeypatch):
    host, progress = Mock(), Mock()
    host.run.return_value.stdout = ""
    monkeypatch.setattr(own_host, "_connect", lambda _: host)
    monkeypatch.setattr(own_host, "_read_facts", lambda _: {})
    provider = OwnHostProvider(tmp_path, None, HostOptions(host="me@lab"), progress)
    with interrupt_on_signal(), borrowed(provider):
        progress.side_effect = SystemExit(1)
        host.run.side_effect = lambda _: signal.raise_signal(signal.SIGTERM)
    assert provider.list_nodes() == []
