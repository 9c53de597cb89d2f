"""No subcommand lets kubectl fall back to localhost:8080."""

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_NODE, EXIT_USAGE, UsageError
from labtools.cluster import client
from labtools.cluster.client import ClusterReader, KubectlError

KUBECTL = """#!/bin/sh
case "$*" in *"config view"*) eval "$CONFIG"; exit;; esac
echo "$*" >>requests
echo "$RESPONSE"
"""
NO_CONTEXT = "echo 'error: current-context must exist in order to minify' >&2; exit 1"


@pytest.fixture(autouse=True)
def requests(tmp_path, monkeypatch):
    """The requests of a fake kubectl that has no kubeconfig."""
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    (tmp_path / "pod.yaml").write_text("{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, image: b}]}}")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
    monkeypatch.setenv("CONFIG", NO_CONTEXT)
    monkeypatch.setenv("RESPONSE", '{"gitVersion": "v1.36.5"}')
    monkeypatch.delenv("KUBERNETES_MASTER", raising=False)
    monkeypatch.setattr(client, "TOKEN_FILE", str(tmp_path / "token"))
    return tmp_path / "requests"


@pytest.mark.parametrize("config", [NO_CONTEXT, "true"], ids=["no context", "no server"])
@pytest.mark.parametrize("command", ["scan --live", "why --live", "try --live pod.yaml", "cure"])
def test_no_request_is_sent_without_a_kubeconfig(command, config, requests, monkeypatch, capsys):
    monkeypatch.setenv("CONFIG", config)

    assert main(command.split()) == (EXIT_NODE if command.startswith("try") else EXIT_USAGE)
    assert "no usable kubeconfig" in capsys.readouterr().err
    assert not requests.exists()


def test_a_server_in_the_environment_needs_no_kubeconfig(monkeypatch):
    monkeypatch.setenv("KUBERNETES_MASTER", "https://api.invalid")
    assert ClusterReader(None, None).get_version() == "v1.36.5"


def test_in_cluster_configuration_needs_a_token_and_no_overrides(requests, tmp_path, monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "api.invalid")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    with pytest.raises(UsageError):
        ClusterReader(None, None)
    (tmp_path / "token").touch()
    with pytest.raises(UsageError):
        ClusterReader(None, None, flags=["--as=viewer"])

    assert main(["cure"]) == 0
    assert requests.read_text() == "get --raw /version\n"


@pytest.mark.parametrize("response", ["<html>Sign in</html>", "[]", "{}"])
def test_an_unexpected_response_is_an_error(response, monkeypatch):
    monkeypatch.setenv("CONFIG", "echo https://api.invalid")
    monkeypatch.setenv("RESPONSE", response)
    with pytest.raises(KubectlError):
        ClusterReader(None, None).get_node("a")


@pytest.mark.parametrize(
    ("script", "code", "expected"),
    [
        ("""echo '{"spec": {"containers": [{"name": "a"}]}, "status": {"qosClass": "BestEffort"}}'""", 0, "BestEffort"),
        ("echo 'Error from server (Forbidden): exceeded quota' >&2; exit 1", 0, "exceeded quota"),
        ("echo 'connection refused' >&2; exit 1", EXIT_NODE, "connection refused"),
    ],
)
def test_a_dry_run_distinguishes_a_class_a_rejection_and_a_failure(
    script, code, expected, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("CONFIG", "echo https://api.invalid")
    (tmp_path / "kubectl").write_text(KUBECTL.replace('echo "$RESPONSE"', script))

    assert main(["try", "--live", "pod.yaml"]) == code
    assert expected in "".join(capsys.readouterr())
    assert "--dry-run=server" in (tmp_path / "requests").read_text()
