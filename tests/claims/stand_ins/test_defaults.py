"""What the `restartPolicy: Never` and the `hostNetwork` that the lab adds to a pod decide."""

import pytest

from tests.claims.stand_ins.measured import build_object, explain, format_steps

LEAK = (
    format_steps('apply = "web"', 'wait = "30 s"', 'delete = "web"', 'wait = "5 s"') + "[cases.web]\nmemory_mib = 99\n"
)
KILLS = "steps.b.pods.web.containers.app.oom_kills"
LABEL = 'patch = { object = "namespace/lab", body = {} }'
HEADING = 'Warning: existing pods in namespace "lab" violate the new PodSecurity enforce level "baseline:latest"'


def build_pod(name="web", **spec):
    container = {"name": "app", "image": "any", "resources": {"limits": {"memory": "48Mi"}}}
    return build_object("Pod", name, spec={"containers": [container], "terminationGracePeriodSeconds": 1, **spec})


@pytest.mark.parametrize(
    ("expression", "is_decided"),
    [
        ("'web' in steps.a.killed", False),
        ("'web' in steps.b.killed", True),
        ("'web/app' not in steps.b.killed_containers", True),
        ("steps.b.killed == []", True),
        ("'other' not in steps.b.killed", False),
        ("steps.c.killed == [] and steps.d.killed == []", False),
        (f"{KILLS} >= 2", True),
        (f"{KILLS} == 1", True),
        (f"{KILLS} >= 1", False),
    ],
)
def test_never_decides_further_kills_until_the_pod_is_deleted(tmp_path, expression, is_decided):
    assert ("restartPolicy: Never" in explain(tmp_path, expression, [build_pod()], LEAK)) == is_decided
    assert explain(tmp_path, expression, [build_pod(restartPolicy="Never")], LEAK) == ""


@pytest.mark.parametrize(
    ("line", "spec", "is_decided"),
    [
        ("web: host namespaces", {}, True),
        ("agent (and 1 other pod): host namespaces", {}, True),
        ("web: host namespaces Warning: agent: privileged", {}, True),
        ("agent: host namespaces", {}, False),
        ("web: host namespaces, privileged", {}, False),
        ("web: host namespaces", {"hostPID": True}, False),
        ("web: privileged", {}, False),
    ],
)
def test_the_host_network_decides_a_warning_that_lists_nothing_else(tmp_path, line, spec, is_decided):
    objects = [build_pod(**spec), build_pod("agent", hostNetwork=True)]
    cases = format_steps('apply = ["web", "agent"]', LABEL)
    message = f"namespace/lab patched {HEADING} Warning: {line}"

    reason = explain(tmp_path, "'violate' in steps.b.message", objects, cases, message=message)

    assert "gives web the node's network" in reason if is_decided else reason == ""
    assert explain(tmp_path, "steps.b.answer == 'accepted'", objects, cases, message=message) == ""


@pytest.mark.parametrize(
    ("expression", "is_decided"),
    [
        ("'host namespaces' not in steps.b.message", True),
        ("'web: privileged' in steps.b.message", True),
        ("len(steps.b.message) > 9", True),
        ("'privileged' in steps.b.message and steps.b.message != ''", True),
        ("all('host' not in steps[name].message for name in ['a', 'b'])", True),
        ("'privileged' in steps.b.message and 'hostPath' not in steps.b.message", False),
    ],
)
def test_the_host_network_decides_only_its_part_of_a_longer_warning(tmp_path, expression, is_decided):
    cases = format_steps('apply = "web"', LABEL)
    message = f"namespace/lab patched {HEADING} Warning: web: host namespaces, privileged"

    reason = explain(tmp_path, expression, [build_pod()], cases, message=message)

    assert ("gives web the node's network" in reason) == is_decided


@pytest.mark.parametrize(
    ("level", "text", "is_decided"),
    [
        ("baseline", "hostPath", True),
        ("baseline", "violate", True),
        ("restricted", "restricted volume types", True),
        ("baseline", "privileged", False),
        ("privileged", "hostPath", False),
    ],
)
def test_a_removed_host_path_decides_what_the_warning_lacks(tmp_path, level, text, is_decided):
    pod = build_pod(volumes=[{"name": "logs", "hostPath": {"path": "/var/log"}}])
    labels = f'{{ metadata = {{ labels = {{ "pod-security.kubernetes.io/enforce" = "{level}" }} }} }}'
    cases = format_steps('apply = "web"', LABEL.replace("{}", labels))

    reason = explain(tmp_path, f"'{text}' in steps.b.message", [pod], cases, message="namespace/lab patched")

    assert ("removes the host paths or host ports of web" in reason) == is_decided
