"""What `lab why` and `lab scan` answer for 1.38, and for versions that are newer than the rules."""

import json

import pytest

from lab.cli.main import main
from labtools.admission.versions import LAST_CHECKED
from labtools.cluster.client import ClusterReader

NEWER = f"1.{LAST_CHECKED + 1}"
ADVICE = f"lab try FILE --versions {NEWER}"
LIMITS = {"cpu": 1, "memory": "1Gi"}
PLAIN = {"containers": [{"name": "app", "resources": {"limits": LIMITS}}]}
LARGE_INIT = {
    **PLAIN,
    "resources": {"requests": LIMITS, "limits": LIMITS},
    "initContainers": [{"name": "setup", "resources": {"requests": LIMITS, "limits": {"cpu": 1, "memory": "2Gi"}}}],
}
ZERO_LIMIT = {
    "resources": {"requests": LIMITS},
    "containers": [{"name": "app", "resources": {"limits": {"cpu": 0, "memory": "1Gi"}}}],
}


def make_pod(spec, stored=None):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "shop"}, "spec": spec}
    if stored:
        pod["metadata"]["uid"] = "web"
        pod["status"] = {"qosClass": stored, "phase": "Running"}
    return pod


@pytest.fixture
def lab(tmp_path, monkeypatch, capsys):
    """Run a command with a pod in pod.json, which is also the only object of a cluster with a newer version."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))

    def request(reader, path):
        if path.startswith("version"):
            return json.dumps({"gitVersion": f"v{NEWER}.0"}).encode()
        has_pods = path.partition("?")[0].endswith("/pods")
        return json.dumps({"items": [make_pod(PLAIN, "Guaranteed")] if has_pods else []}).encode()

    monkeypatch.setattr(ClusterReader, "_require_cluster", lambda reader: None)
    monkeypatch.setattr(ClusterReader, "_request", request)

    def run(command, spec=PLAIN, stored=None):
        (tmp_path / "pod.json").write_text(json.dumps(make_pod(spec, stored)))
        assert main(command.split()) == 0
        out, err = capsys.readouterr()
        return json.loads(out) if "--json" in command else " ".join((out + err).split())

    return run


def test_an_init_container_above_the_limit_of_the_pod_is_rejected_since_1_38(lab):
    assert "is above" not in lab("why pod.json --versions 1.37", LARGE_INIT)
    assert "init container `setup`: the memory limit of 2Gi is above the pod's 1Gi" in lab("why pod.json", LARGE_INIT)


def test_such_a_running_pod_could_not_be_recreated(lab):
    [pod] = lab("why pod.json --versions 1.37,1.38 --json", LARGE_INIT, "Guaranteed")["pods"]
    assert pod["recreated"] == {"1.38": "rejected"}


def test_a_limit_of_zero_gives_no_pod_level_limit_since_1_38(lab):
    text = lab("why pod.json --versions 1.37,1.38", ZERO_LIMIT)
    assert "Guaranteed on 1.37" in text
    assert "Burstable on 1.38" in text
    [finding] = lab("scan pod.json --cluster-version 1.38 --json", ZERO_LIMIT, "Burstable")["findings"]
    assert (finding["affected"], finding["today"]) == ("no", "Burstable")


@pytest.mark.parametrize(
    "command",
    [f"why pod.json --versions 1.37,{NEWER}", "why --live", f"scan pod.json --cluster-version {NEWER}", "scan --live"],
)
def test_an_answer_for_a_newer_version_is_qualified(lab, command):
    text = lab(command)
    assert ADVICE in text
    assert "Not affected:" not in text
    assert lab(f"{command} --json")["unchecked_versions"] == [NEWER]


@pytest.mark.parametrize("output", ["yaml", "markdown", "sarif", "codequality"])
def test_every_format_of_a_scan_is_qualified(lab, output):
    text = lab(f"scan pod.json --cluster-version {NEWER} -o {output}", {**PLAIN, "resources": {}})
    assert f"checked up to Kubernetes 1.{LAST_CHECKED}" in text
    assert f"{NEWER} gives the right class" not in text


@pytest.mark.parametrize("command", ["why pod.json --versions", "scan pod.json --cluster-version"])
def test_an_answer_for_a_checked_version_is_not_qualified(lab, command):
    assert "may differ" not in lab(f"{command} 1.{LAST_CHECKED}")
    assert lab(f"{command} 1.{LAST_CHECKED} --json")["unchecked_versions"] == []
