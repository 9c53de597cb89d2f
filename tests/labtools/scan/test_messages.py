"""A message in SARIF and Code Quality names the cause and the consequence, for every kind of finding."""

import json

import pytest

from labtools.scan.cure import render_runner_patch
from labtools.scan.formats import render_codequality, render_sarif
from tests.labtools.scan.gitlab.runners import GUARANTEED, OVERRIDE, RUNNER, patch
from tests.labtools.scan.scanned_texts import POD, TEMPLATE, scan, values

LIMITS = {"cpu": "1", "memory": "1Gi"}
EMPTY = "an empty pod-level `resources`"
PARTIAL = "an incomplete pod-level `resources`"


def pod(block=None, status=None, **metadata):
    spec = {"resources": block, "containers": [{"name": "a", "resources": {"limits": LIMITS}}]}
    value = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", **metadata}, "spec": spec}
    if status:
        value["status"] = {"qosClass": status}
    return json.dumps(value)


KINDS = {
    "empty": (POD, "empty-pod-level-block", f"{EMPTY} gives the pod the QoS class BestEffort instead of Burstable"),
    "patch": (
        "{apiVersion: apps/v1, kind: Deployment, spec: {template: {spec: {resources: {}}}}}",
        "empty-pod-level-block",
        f"{EMPTY} may give the pod the QoS class BestEffort",
    ),
    "running": (
        pod({}, "BestEffort", uid="1"),
        "empty-pod-level-block",
        f"has {EMPTY} and runs with the QoS class BestEffort instead of Guaranteed",
    ),
    "partial": (
        pod({"requests": LIMITS}),
        "pod-level-block-that-1.37-completes",
        f"{PARTIAL} gives the pod the QoS class Burstable instead of Guaranteed",
    ),
    "posted": (
        pod(status="Burstable"),
        "class-posted-with-the-pod",
        "`status.qosClass` in the manifest gives the pod the QoS class Burstable instead of Guaranteed",
    ),
    "stored": (
        pod(status="BestEffort", uid="1"),
        "stored-class-that-is-not-the-pods",
        "runs with the QoS class BestEffort instead of Guaranteed",
    ),
    "template": (
        TEMPLATE,
        "template-that-may-render-an-empty-pod-level-block",
        f"{EMPTY} may give the pod the QoS class BestEffort",
    ),
    "runner": (values(RUNNER), "gitlab-runner-configuration", f"{EMPTY} gives its job pods the QoS class BestEffort"),
    "possible runner": (
        RUNNER,
        "gitlab-runner-configuration",
        f"{EMPTY} may give its job pods the QoS class BestEffort",
    ),
    "runner with values": (
        values(GUARANTEED + 'pod_memory_request = "2Gi"'),
        "gitlab-runner-configuration",
        f"{PARTIAL} gives its job pods the QoS class Burstable instead of Guaranteed",
    ),
}


@pytest.mark.parametrize("kind", KINDS)
def test_a_message_names_the_problem_before_the_fix(kind):
    text, rule_id, problem = KINDS[kind]
    report = scan(text)
    [issue] = render_codequality(report)
    [run] = render_sarif(report, "1")["runs"]
    [rule] = run["tool"]["driver"]["rules"]

    assert problem in issue["description"][: issue["description"].index("Fix: ")]
    assert run["results"][0]["message"]["text"] == issue["description"]
    assert issue["check_name"] == rule["id"] == rule_id
    assert any(word in rule["shortDescription"]["text"] for word in ("QoS class", "BestEffort"))


def test_a_warning_does_not_hide_a_finding():
    [issue] = render_codequality(scan(values(RUNNER + OVERRIDE + render_runner_patch() + patch("resources: {}"))))

    assert "BestEffort" in issue["description"]
    assert "deletes the pod-level requests" in issue["description"]


def test_a_fingerprint_is_that_of_release_0_4():
    """Code scanning would otherwise close each alert and open a new one."""
    [issue] = render_codequality(scan(values(RUNNER)))

    assert issue["fingerprint"] == "3f6227c5aead7064710ea9ca5ece287b2e09d98f232f6f5bd333b746a1e91ca8"
