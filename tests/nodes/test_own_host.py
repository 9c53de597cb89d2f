"""The provider for a user's own SSH host, simulated by a local node."""

import shutil
import signal
import socket
import subprocess
import time
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError, ProviderRefusal, UsageError
from lab.core.signals import interrupt_on_signal
from lab.nodes import own_host
from lab.nodes.host import Command, put_texts
from lab.nodes.own_host import HostOptions, OwnHostProvider


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


@pytest.fixture
def host_provider(node, tmp_path):
    """The provider of the host, with its key in the user's known_hosts."""
    (tmp_path / ".ssh").mkdir()
    shutil.copy(node.host.address.known_hosts, tmp_path / ".ssh" / "known_hosts")
    place = node.host.address
    options = HostOptions(host=f"root@{place.host}:{place.port}", identity=place.identity)
    return OwnHostProvider(tmp_path / "cache", None, options, print)


def open_node(provider, keep=False):
    return provider.node("mine", expires_s=time.time() - 1, files={}, keep=lambda: keep)


def install(host):
    texts = ("/opt/lab/bin/k3s", "/etc/rancher/k3s/config.yaml", "/var/lib/rancher/k3s/server/token")
    put_texts(host, dict.fromkeys(texts, ("", 0o600)))


@pytest.mark.exhaustive
def test_the_size_comes_from_the_host(host_provider: OwnHostProvider) -> None:
    size = host_provider.find_largest_size()
    assert size.vcpus == 2
    assert 900 < size.memory_mib < 1024
    assert 7000 < size.disk_mib < 10000


@pytest.mark.exhaustive
def test_installed_files_are_removed(host_provider, node, capsys):
    with open_node(host_provider) as ssh_node:
        assert ssh_node.facts["vcpus"] == "2"
        assert ssh_node.facts["memory_mib"] == "1024"
        assert "Debian" in ssh_node.facts["image"]
        assert "can reinstall" in capsys.readouterr().out
        install(ssh_node.host)
    assert node.host.run(Command(argv=("ls", "/opt/lab", "/etc/rancher"), check=False)).exit_status == 2
    assert host_provider.list_nodes() == []


@pytest.mark.exhaustive
def test_a_host_with_kubernetes_is_rejected_until_the_labs_installation_is_removed(host_provider, node):
    with open_node(host_provider, keep=True) as ssh_node:
        install(ssh_node.host)
    with pytest.raises(NodeError, match=r"Kubernetes is already installed .*/etc/rancher"), open_node(host_provider):
        pytest.fail("the host must be rejected")
    assert [(record.id, record.is_left_over) for record in host_provider.list_nodes()] == [(ssh_node.id, True)]
    host_provider.delete_node(ssh_node.id)
    with open_node(host_provider):
        pass


def run_script(host, script):
    return host.run(Command(argv=("sh", "-ec", script), timeout_s=120)).stdout


OTHER_WORK = """
mkdir -p /var/log/containers /var/log/pods/empty
iptables -N DOCKER-USER
iptables -N ufw-user-input
iptables -A ufw-user-input -p tcp --dport 5432 -j DROP
"""
ENDANGERED = """
echo mine >/var/log/containers/my-service.log
iptables -t nat -N CNI-DN-mine
iptables -A INPUT -p tcp --dport 5432 -j DROP -m comment --comment "only kube-prod may connect"
ip link add cni0 type bridge
"""
SHOW = "iptables -S; iptables -t nat -S; ls /sys/class/net; cat /var/log/containers/* 2>/dev/null || true"


@pytest.mark.exhaustive
def test_a_host_is_refused_only_while_the_cleanup_would_delete_something(host_provider, node):
    run_script(node.host, OTHER_WORK)
    with_other_work = run_script(node.host, SHOW)
    with open_node(host_provider, keep=True) as accepted:
        run_script(node.host, ENDANGERED)
    before = run_script(node.host, SHOW)

    with pytest.raises(ProviderRefusal) as refusal, open_node(host_provider):
        pytest.fail("the host must be rejected")

    _, *listed = str(refusal.value).split("\n  ")
    assert sorted(listed) == [
        "/var/log/containers",
        'iptables: -A INPUT -p tcp -m tcp --dport 5432 -m comment --comment "only kube-prod may connect" -j DROP',
        "iptables: :CNI-DN-mine - [0:0]",
        "network interface: cni0",
    ]
    assert host_provider.checks()[0].fix == str(refusal.value)
    assert run_script(node.host, SHOW) == before
    host_provider.delete_node(accepted.id)
    assert run_script(node.host, SHOW) == with_other_work
    host_provider.require_ready()
    with open_node(host_provider):
        pass


@pytest.mark.exhaustive
@pytest.mark.skipif(not shutil.which("ssh-agent"), reason="OpenSSH is not installed")
def test_an_alias_of_a_local_vm_logs_in_with_the_agent(node, tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    config = f"Host vm\nHostName 127.0.0.1\nPort {node.host.address.port}\n"
    (tmp_path / ".ssh/config").write_text(config)
    provider = OwnHostProvider(tmp_path, None, HostOptions(host="vm"), print)
    assert "host key" in provider.checks()[0].fix
    (tmp_path / ".ssh/config").write_text(f"{config}StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n")
    assert "ssh-add" in provider.checks()[0].fix
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SSH_AUTH_SOCK", "agent")
    with subprocess.Popen(["ssh-agent", "-D", "-a", "agent"], stdout=subprocess.PIPE) as agent:
        try:
            agent.stdout.readline()
            subprocess.run(["ssh-add", node.host.address.identity], check=True)
            assert provider.architecture() == "amd64"
            with open_node(provider) as ssh_node:
                subprocess.run([*provider.ssh_argv(ssh_node.id), "true"], check=True)
        finally:
            agent.terminate()


@pytest.mark.parametrize(("system", "result"), [("Linux aarch64", "(arm64)"), ("Darwin arm64", "use Linux")])
def test_the_architecture_comes_from_the_host(tmp_path, monkeypatch, system, result):
    monkeypatch.setattr(own_host, "_connect", lambda address: nullcontext(Mock(run=lambda command: Mock(stdout=""))))
    monkeypatch.setattr(own_host, "_read_output", lambda _, *argv: system if argv[0] == "uname" else "")
    monkeypatch.setattr(own_host.disk, "explain_shortage", lambda host, needed_mib: "")
    assert result in str(OwnHostProvider(tmp_path, None, HostOptions(host="vm"), print).checks())


def test_an_invalid_address_is_rejected():
    with pytest.raises(UsageError, match="expected"):
        OwnHostProvider(Path("/nowhere"), None, HostOptions(), print).require_ready()


def test_an_unknown_name_is_a_usage_error(tmp_path, monkeypatch):
    def unknown(*_):
        raise socket.gaierror(-2, "Name or service not known")

    monkeypatch.setattr(socket, "create_connection", unknown)
    provider = OwnHostProvider(tmp_path, None, HostOptions(host="me@lab"), print)
    with pytest.raises(UsageError, match="cannot resolve lab"), open_node(provider):
        pytest.fail("the node must not start")


def test_a_signal_with_broken_output_does_not_stop_the_cleanup(tmp_path, monkeypatch):
    host = Mock()
    progress = Mock()
    host.run.return_value.stdout = ""
    monkeypatch.setattr(own_host, "_connect", lambda *_: nullcontext(host))
    monkeypatch.setattr(own_host, "_read_facts", lambda _: {})
    provider = OwnHostProvider(tmp_path, None, HostOptions(host="me@lab"), progress)
    with interrupt_on_signal(), open_node(provider):
        progress.side_effect = SystemExit(1)
        host.run.side_effect = lambda _: signal.raise_signal(signal.SIGTERM)
    assert provider.list_nodes() == []
