"""Run kubectl and interpret its output."""

import json

import pytest

from lab.core.model import Cell, CommandError
from lab.kubernetes.kubectl import Kubectl, require_response
from lab.nodes.host import Completed, LocalHost
from tests.conftest import NEWEST

KUBERC = """\
apiVersion: kubectl.config.k8s.io/v1beta1
kind: Preference
defaults:
  - command: delete
    options: [{name: interactive, default: "true"}]
"""


def failed(stderr):
    return Completed(exit_status=1, stdout="", stderr=stderr, seconds=0)


@pytest.mark.parametrize("text", ['Warning: x\nThe Pod "a" is invalid: y', "Error from server (Forbidden): no"])
def test_a_rejection_is_a_response(text):
    assert require_response(failed(text)).stderr == text


@pytest.mark.parametrize("text", ["The connection to the server was refused", "Error from server (Timeout): slow"])
def test_a_failed_request_is_not_a_rejection(text):
    with pytest.raises(CommandError):
        require_response(failed(text))


def test_kubectl_inherits_no_variables(tmp_path, monkeypatch):
    program = tmp_path / "a=b"
    program.write_text('#!/bin/sh\necho "$KUBERC,$HOME,$KUBECONFIG,$HTTPS_PROXY,$2"\n')
    program.chmod(0o755)
    for name in ("KUBERC", "HOME", "KUBECONFIG", "HTTPS_PROXY"):
        monkeypatch.setenv(name, "user")
    kubectl = Kubectl(host=LocalHost(), argv=(str(program), "two words", "kubectl"), kubeconfig="")
    assert kubectl.call().stdout == "off,,,,kubectl\n"


@pytest.mark.exhaustive
def test_the_users_settings_do_not_affect_the_cluster(kubernetes, node_with, tmp_path, monkeypatch):
    cell = Cell(distro="upstream", version=NEWEST)
    (tmp_path / "kuberc").write_text(KUBERC)
    monkeypatch.setenv("KUBERC", str(tmp_path / "kuberc"))
    monkeypatch.setenv("ETCD_NAME", "production")
    config_map = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "lab"}})
    with node_with(kubernetes.prepare(cell, "local")) as node:
        kubectl = kubernetes.install(node, cell, {}).kubectl
        kubectl.create(config_map)
        kubectl.call("delete", "configmap/a", "-n", "lab")
        assert "NotFound" in kubectl.call("get", "configmap/a", "-n", "lab", check=False).stderr
