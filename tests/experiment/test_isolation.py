"""Pods that are rejected with real images, and the warning without KVM."""

import json

import pytest

from lab.cli.main import main
from lab.cli.setup import warn_about_real_images
from lab.core.model import UsageError
from lab.experiment import isolation
from lab.nodes.local import image
from tests.experiment.isolated_pods import WARNING, build_container, write_experiment


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        *(({key: True}, key) for key in ("hostNetwork", "hostPID", "hostIPC")),
        ({"volumes": [{"name": "logs", "hostPath": {"path": "/var/log"}}]}, "hostPath volume logs"),
        (build_container("initContainers", securityContext={"privileged": True}), "privileged"),
        (build_container(securityContext={"procMount": "Unmasked"}), "procMount"),
        (build_container(securityContext={"capabilities": {"add": ["KILL", "NET_ADMIN"]}}), "capability NET_ADMIN"),
        (build_container(startupProbe={"tcpSocket": {"host": "localhost"}}), "startupProbe.tcpSocket.host"),
        (build_container(lifecycle={"preStop": {"httpGet": {"host": "localhost"}}}), "preStop.httpGet.host"),
    ],
)
def test_node_access_is_rejected_only_with_real_images(tmp_path, spec, field):
    isolation.validate(write_experiment(tmp_path, spec, real_images="false"))
    with pytest.raises(UsageError, match=rf"Pod web \(.*web.yaml:1\) .*: remove {field}, or"):
        isolation.validate(write_experiment(tmp_path, spec))


@pytest.mark.parametrize(
    ("cases", "files", "message"),
    [
        ("[cases.web]\nstatic = true", {}, "remove static = true"),
        ("[cases.busy]\nbusy = 1", {}, "case busy uses the template"),
        ("", {"pod.yaml.j2": "kind: Pod"}, "uses the template pod.yaml.j2"),
        *(
            ("", {"other.yaml": f"apiVersion: v1\nkind: {kind}\nmetadata: {{name: other}}"}, f"{kind} other could")
            for kind in ("RoleBinding", "MutatingAdmissionPolicy", "ValidatingWebhookConfiguration")
        ),
    ],
)
def test_indirect_access_is_rejected(tmp_path, cases, files, message):
    with pytest.raises(UsageError, match=message):
        isolation.validate(write_experiment(tmp_path, cases=cases, files=files))


def test_an_accepted_pod_stays_isolated_after_substitution(tmp_path):
    context = {"privileged": False, "capabilities": {"add": ["IPC_LOCK", "CAP_CHOWN"], "drop": ["ALL"]}}
    spec = build_container(securityContext=context, imagePullPolicy="Always", readinessProbe={"httpGet": {"port": 80}})
    spec["volumes"] = [{"name": kind.lower(), kind: {}} for kind in ("emptyDir", "nfs", "image", "gitRepo")]
    experiment = write_experiment(tmp_path, spec | {"hostNetwork": False})
    isolation.validate(experiment)
    applied = experiment.render_spec("web")
    assert not list(isolation.find_node_access(applied))
    assert [volume["name"] for volume in applied["volumes"] if "emptyDir" not in volume] == ["image"]
    assert applied["volumes"][2]["image"] == {"pullPolicy": "Never"}
    assert applied["containers"][0]["imagePullPolicy"] == "Never"


def test_the_warning_ends_once_kvm_can_be_probed(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LAB_ACCEL", "kvm")
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    warn_about_real_images(None)
    assert WARNING in capsys.readouterr().err
    image.cached(tmp_path).folder.mkdir(parents=True)
    warn_about_real_images(None)
    assert not capsys.readouterr().err


CLAIM = """\
```yaml
id: succeeds
stage: watch
title: The pod runs
when: "True"
predict: "True"
falsify: "False"
```
"""
TRUSTED = """\
program = "agent"
kernel_parameters = ["cgroup_favordynmods=on"]
[kubelet]
staticPodURL = "http://localhost/pods"
[stages.watch]
[[steps]]
name = "start"
apply = "web"
[[steps]]
name = "inside"
exec = { pod = "web", command = "echo inside" }
[[steps]]
name = "outside"
exec = { node = true, command = "echo one\\necho two" }
[[steps]]
name = "debug"
patch = { pod = "web", body = { metadata = { labels = { value = "hidden" } } } }
[[steps]]
name = "tune"
kubelet = { maxPods = 50 }
"""


@pytest.fixture
def show_plan(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    (tmp_path / "agent").write_text("#!/bin/sh\n")
    (tmp_path / "agent").chmod(0o755)
    (tmp_path / "CLAIM.md").write_text(CLAIM)

    def show(*flags, cases=TRUSTED, real_images="true"):
        container = {"name": "app", "image": "lab.local/busybox:1", "command": ["sleep", "9"]}
        write_experiment(tmp_path, {"containers": [container]}, cases, real_images=real_images)
        assert main(["plan", str(tmp_path), "--versions", "1.37", "--provider", "local", *flags]) == 0
        return capsys.readouterr().out

    return show


def test_the_plan_lists_everything_that_is_exempt_from_the_isolation(show_plan):
    lines = show_plan("--stages", "steps").splitlines()
    start = lines.index("  agent") - 1
    assert lines[start : start + 8] == [
        "Commands that run as root on the node, and can reach this machine and its network:",
        "  agent",
        "  echo one\\necho two",
        "Not checked by the isolation of real images, and able to undo it:",
        "  [kubelet]: staticPodURL",
        "  [node] kernel_parameters: cgroup_favordynmods=on",
        "  step debug: a patch of pod/web",
        "  step tune: kubelet settings maxPods",
    ]


def test_the_plan_lists_commands_on_the_node_without_real_images(show_plan):
    output = show_plan("--stages", "steps", real_images="false")
    assert "echo one" in output
    assert "isolation" not in output


@pytest.mark.parametrize(("stage", "commands"), [("steps", ["agent", "echo one\necho two"]), ("watch", ["agent"])])
def test_the_plan_has_only_the_commands_of_its_stages(show_plan, stage, commands):
    assert json.loads(show_plan("--stages", stage, "--json"))["node_commands"] == commands


def test_a_plan_without_exemptions_mentions_none(show_plan):
    output = show_plan("--stages", "watch", cases="[stages.watch]")
    assert "on the node" not in output
    assert "isolation" not in output
