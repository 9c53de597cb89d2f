"""The checks and the cleanup of a user's own host, against a fake SSH server."""

import time

import pytest

from lab.core.model import CleanupError, LabError, NodeError, ProviderRefusal, UsageError
from lab.nodes import own_host
from lab.nodes.host import find_free_ports
from lab.nodes.own_host import HostOptions, OwnHostProvider
from lab.nodes.ssh import KeyPair
from tests.nodes.sshd import Answer

HEALTHY = {
    "id": Answer("0\n"),
    "uname": Answer("Linux x86_64\n"),
    "stat": Answer("4096 10000000 9000000\n"),
    "sed": Answer("4005000\n"),
    "getconf": Answer("2\n"),
}


@pytest.fixture
def provider(sshd, tmp_path):
    (tmp_path / ".ssh" / "known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {sshd.host_key.public}\n")
    (tmp_path / ".ssh" / "id_ed25519").write_text(sshd.login.private)
    sshd.answers = dict(HEALTHY)
    return OwnHostProvider(tmp_path / "cache", None, HostOptions(host=f"me@127.0.0.1:{sshd.port}"), print)


def open_node(provider, keep=False):
    return provider.node("mine", expires_s=time.time() + 3600, files={}, keep=lambda: keep)


def is_uninstalled(sshd):
    script = own_host.UNINSTALL_SCRIPT.read_bytes()
    return any(command.stdin == script and "--dry-run" not in command.line for command in sshd.received)


def test_a_healthy_host_is_inspected_through_sudo_and_left_alone(provider, sshd):
    provider.require_ready()
    assert provider.describe_node()["memory_class"] == "4096 MiB"
    assert all(command.line.startswith("sudo -n -- ") for command in sshd.received)
    sshd.wait_disconnected()


@pytest.mark.parametrize(
    ("program", "stdout", "message"),
    [
        ("id", "", "needs passwordless sudo"),
        ("uname", "Darwin arm64", "use Linux"),
        ("sh", "curl\ntar\n", "install curl, tar"),
        ("ls", "/etc/kubernetes", "already installed"),
        ("stat", "4096 10000000 1000", "3 MiB free"),
    ],
    ids=["sudo", "system", "tools", "kubernetes", "disk"],
)
def test_an_unsuitable_host_is_rejected(provider, sshd, program, stdout, message):
    sshd.answers[program] = Answer(stdout)
    with pytest.raises(LabError, match=message):
        provider.require_ready()
    sshd.wait_disconnected()


def test_kubernetes_that_was_installed_after_the_preflight_is_not_touched(provider, sshd):
    sshd.answers["ls"] = Answer("/etc/kubernetes")
    with pytest.raises(ProviderRefusal, match="already installed"), open_node(provider):
        pytest.fail("the host must be rejected")
    assert not is_uninstalled(sshd)
    sshd.wait_disconnected()


def test_a_host_is_refused_with_the_start_of_what_the_cleanup_would_delete(provider, sshd):
    sshd.answers["sh"] = Answer("".join(f"iptables: rule {number}\n" for number in range(1, 14)))
    with pytest.raises(ProviderRefusal, match=r"\n  iptables: rule 10\n  and 3 more$"), open_node(provider):
        pytest.fail("the host must be rejected")
    assert not is_uninstalled(sshd)
    assert provider.list_nodes() == []
    sshd.wait_disconnected()


def test_a_host_that_cannot_be_searched_is_not_used(provider, sshd):
    sshd.answers["sh"] = Answer(status=2)
    with pytest.raises(NodeError, match="--dry-run"), open_node(provider):
        pytest.fail("the host must be rejected")
    assert not is_uninstalled(sshd)
    sshd.wait_disconnected()


def test_the_connection_is_closed_if_the_node_cannot_be_recorded(provider, sshd, tmp_path):
    (tmp_path / "cache").write_text("not a folder")
    with pytest.raises(NotADirectoryError), open_node(provider):
        pytest.fail("the node must not start")
    sshd.wait_disconnected()


def test_the_host_is_cleaned_up_after_an_error(provider, sshd):
    with pytest.raises(RuntimeError), open_node(provider) as node:
        raise RuntimeError
    assert is_uninstalled(sshd)
    assert not node.folder.exists()
    sshd.wait_disconnected()


def test_a_kept_host_is_cleaned_up_when_it_is_deleted(provider, sshd):
    with open_node(provider, keep=True) as node:
        pass
    assert not is_uninstalled(sshd)
    assert [record.is_left_over for record in provider.list_nodes()] == [False]
    provider.delete_node(node.id)
    assert is_uninstalled(sshd)


def test_a_failed_cleanup_is_reported_and_can_be_repeated(provider, sshd):
    with pytest.raises(CleanupError, match=r"could not remove.*lab down mine-"), open_node(provider):
        sshd.answers["sh"] = Answer("could not remove: /opt/lab", status=1)
    assert [record.is_left_over for record in provider.list_nodes()] == [True]


def test_a_failed_cleanup_does_not_hide_the_error_of_the_run(provider, sshd):
    def fail():
        sshd.answers["sh"] = Answer(status=1)
        raise NodeError("the cause")

    with pytest.raises(CleanupError, match=r"^the cause\n.*cleanup failed"), open_node(provider):
        fail()


def test_only_a_refused_login_gets_advice_on_keys(provider, sshd, tmp_path):
    sshd.login = KeyPair.make()
    assert "ssh-add" in provider.checks()[0].fix
    (port,) = find_free_ports(1)
    unreachable = OwnHostProvider(tmp_path, None, HostOptions(host=f"me@127.0.0.1:{port}"), print)
    assert unreachable.checks()[0].fix.endswith("Connection refused")


def test_the_commands_of_an_experiment_need_consent(provider):
    with pytest.raises(UsageError, match="--allow-node-commands"):
        provider.check_commands_allowed(["reboot"])
