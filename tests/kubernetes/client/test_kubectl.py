"""Run kubectl and interpret its output."""

import pytest

from lab.core.model import CommandError
from lab.kubernetes.client.kubectl import Kubectl, require_response
from lab.nodes.host import Completed, LocalHost


def failed(stderr):
    return Completed(exit_status=1, stdout="", stderr=stderr, seconds=0)


@pytest.mark.parametrize(
    "text",
    [
        'Warning: x\nThe Pod "a" is invalid: y',
        "Error from server (Forbidden): no",
        "Error from server (RequestEntityTooLarge): limit is 3145728",
    ],
)
def test_a_rejection_is_a_response(text):
    assert require_response(failed(text)).stderr == text


@pytest.mark.parametrize(
    "text",
    [
        "The connection to the server was refused",
        "Error from server (Timeout): slow",
        "Error from server (NotFound): no namespace",
        "Error from server (Conflict): the object has been modified",
        "Error from server: etcdserver: request timed out",
    ],
)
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
