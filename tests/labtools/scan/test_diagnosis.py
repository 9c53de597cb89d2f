import re

import pytest

from lab.core.model import ParseError
from labtools.scan.facts import COMPLETED_BLOCK, EMPTY_BLOCK, NO_EFFECT, POSTED_CLASS, STORED_CLASS
from tests.labtools.scan.helper import findings

RESOURCES = {"requests": {"cpu": "500m", "memory": "256Mi"}}
SPEC = {"resources": {}, "containers": [{"name": "app", "image": "x", "resources": RESOURCES}]}


def pod(spec, **more):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "n"}, "spec": spec, **more}


def workload(kind, api_version, spec):
    template = {"metadata": {"labels": {"a": "b"}}, "spec": spec}
    body = {"template": template}
    if kind == "CronJob":
        body = {"jobTemplate": {"spec": body}}
    if kind == "PodTemplate":
        return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "w"}, "template": template}
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "w"}, "spec": body}


BUILT_IN = [
    ("Deployment", "apps/v1"),
    ("StatefulSet", "apps/v1"),
    ("DaemonSet", "apps/v1"),
    ("ReplicaSet", "apps/v1"),
    ("Job", "batch/v1"),
    ("CronJob", "batch/v1"),
    ("ReplicationController", "v1"),
    ("PodTemplate", "v1"),
    ("Deployment", "extensions/v1beta1"),
]

CUSTOM = {
    "spec.template.spec": {"spec": {"template": {"spec": SPEC}}},
    "spec.podTemplate.spec": {"spec": {"podTemplate": {"spec": SPEC}}},
    "spec.groups[1].template.spec": {"spec": {"groups": [{}, {"template": {"spec": SPEC}}]}},
    "spec.leaderTemplate.spec": {"spec": {"leaderTemplate": {"spec": SPEC}}},
    "spec.templates[0].spec": {"spec": {"templates": [{"spec": SPEC}]}},
    "spec.jobs[0].template.spec.template.spec": {
        "spec": {"jobs": [{"template": {"spec": {"template": {"spec": SPEC}}}}]}
    },
    "spec.manifests[0].spec.template.spec": {"spec": {"manifests": [workload("Deployment", "apps/v1", SPEC)]}},
    "spec.predictor": {"spec": {"predictor": {**SPEC, "minReplicas": 1}}},
    "spec.worker": {"spec": {"worker": SPEC}},
    "spec.object.spec": {"spec": {"object": pod(SPEC)}},
}


# --- locating pod specs -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("kind", "api_version"), BUILT_IN)
def test_every_workload_kind_has_its_pod_spec(kind, api_version):
    [finding] = findings(workload(kind, api_version, SPEC))

    assert (finding.kind, finding.affected, finding.reason) == (kind, True, EMPTY_BLOCK)
    assert finding.path.endswith("template.spec")
    assert finding.note == ""


@pytest.mark.parametrize("path", CUSTOM)
def test_custom_resources_with_a_pod_template(path):
    [finding] = findings({"apiVersion": "example.com/v1", "kind": "Thing", **CUSTOM[path]})

    assert (finding.path, finding.affected) == (path, True)
    assert re.search(r"controller .*may change", finding.note)


def test_an_object_inside_another_keeps_its_name():
    deployment = workload("Deployment", "apps/v1", SPEC)
    inner = [
        {**deployment, "metadata": {"name": "os", "namespace": "n", "labels": {"helm.sh/chart": "c-1"}}},
        {**workload("DeploymentConfig", "apps.openshift.io/v1", SPEC), "metadata": {"name": "dc"}},
        {"apiVersion": "v1", "kind": "List", "items": [pod(SPEC, status={"qosClass": "Burstable"})]},
        {**workload("DaemonSet", "apps/v1", SPEC), "metadata": {"generateName": "ds-"}},
    ]
    outer = {"apiVersion": "template.openshift.io/v1", "kind": "Template", "metadata": {"name": "t"}, "objects": inner}
    results = findings(outer)

    assert [(finding.kind, finding.namespace, finding.name, finding.path) for finding in results] == [
        ("Deployment", "n", "os", "objects[0].spec.template.spec"),
        ("DeploymentConfig", None, "dc", "objects[1].spec.template.spec"),
        ("Pod", "n", "p", "objects[2].items[0].spec"),
        ("DaemonSet", None, "ds-", "objects[3].spec.template.spec"),
    ]
    assert str(results[0].producer) == "Helm c-1"
    assert [finding.affected for finding in results] == [True, True, False, True]
    assert [any(text.startswith("memory pressure") for text in finding.effects) for finding in results] == [
        True,
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    "value",
    [
        # A Prometheus object: spec.resources are those of the prometheus container.
        {"apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "spec": SPEC},
        {"apiVersion": "metrics.k8s.io/v1beta1", "kind": "PodMetrics", "containers": [{"name": "a"}]},
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "spec": {"template": {"spec": {"containers": {"items": {}}, "resources": {}}}},
        },
        {
            "apiVersion": "example.com/v1",
            "kind": "Thing",
            "spec": {"template": {"spec": {"resources": {}, "containers": ["a"]}}},
        },
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {"x": "resources: {}"}},
        {"apiVersion": "v1", "kind": "Pod"},
        {"apiVersion": "v1", "kind": "Pod", "spec": None},
        [],
        None,
        "Pod",
        3,
        {"kind": ["Pod"], "spec": {"kind": {"a": 1}, "template": {"kind": [1], "spec": {"containers": 1}}}},
    ],
)
def test_objects_without_a_pod_spec_give_no_finding(value):
    assert findings(value) == []


def test_a_pod_in_a_pod_list_has_its_kind_from_the_list():
    [finding] = findings(
        {"metadata": {"name": "p"}, "spec": SPEC, "status": {"qosClass": "BestEffort"}}, kind="Pod", live=True
    )

    assert (finding.kind, finding.stored, finding.stored_wrong) == ("Pod", "BestEffort", True)


# --- affected pods ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "block", [{}, {"requests": {}}, {"limits": {}}, {"requests": {}, "limits": {}}, {"claims": []}, {"requests": None}]
)
def test_every_shape_of_an_empty_block_is_affected(block):
    [finding] = findings(pod({**SPEC, "resources": block}))

    assert finding.affected is True
    assert finding.classes == {
        "<= 1.33": "Burstable",
        "1.34-1.36": "BestEffort",
        "1.37+": "Burstable",
        "1.37+ with the fix off": "BestEffort",
    }


def test_no_block_and_null_give_no_finding():
    assert findings(pod({"containers": SPEC["containers"]})) == []
    assert findings(pod({**SPEC, "resources": None})) == []


def test_an_empty_block_without_container_resources_is_unaffected_and_has_a_note():
    [finding] = findings(pod({"resources": {}, "containers": [{"name": "a", "resources": {}}]}))

    assert finding.affected is False
    assert "LimitRange" in finding.note
    assert (finding.fixes, finding.effects) == ((), ())


@pytest.mark.parametrize(
    ("block", "containers", "reason", "affected"),
    [
        ({"limits": {"nvidia.com/gpu": 1}}, {"limits": {"memory": 1}}, NO_EFFECT, False),
        ({"requests": {"ephemeral-storage": "1Gi"}}, RESOURCES, COMPLETED_BLOCK, True),
        ({"requests": {"nvidia.com/gpu": 1}}, {}, NO_EFFECT, False),
        ({"limits": {"cpu": 1, "nvidia.com/gpu": 1}}, {}, NO_EFFECT, False),
        ({"claims": [{"name": "x"}]}, RESOURCES, EMPTY_BLOCK, True),
        ({"claims": []}, RESOURCES, EMPTY_BLOCK, True),
    ],
)
def test_a_block_that_api_servers_reject_is_reported_as_invalid(block, containers, reason, affected):
    [finding] = findings(pod({"resources": block, "containers": [{"name": "a", "resources": containers}]}))

    assert (finding.reason, finding.affected, finding.effects) == (reason, affected, ())
    assert "1.34 or later rejects" in finding.note
    assert ("nvidia.com/gpu" in finding.note) == ("nvidia.com/gpu" in str(block))
    assert not any("upgrade" in text for text in finding.fixes)


def test_a_block_with_values_is_not_affected():
    block = {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "2", "memory": "1Gi"}}
    [finding] = findings(pod({**SPEC, "resources": block}))

    assert (finding.affected, finding.reason) == (False, NO_EFFECT)


def test_a_block_that_1_37_defaults():
    both = {"cpu": "1", "memory": "1Gi"}
    spec = {"resources": {"requests": both}, "containers": [{"name": "a", "resources": {"limits": both}}]}
    [finding] = findings(pod(spec))

    assert (finding.affected, finding.reason) == (True, COMPLETED_BLOCK)
    assert (finding.classes["1.34-1.36"], finding.classes["1.37+"]) == ("Burstable", "Guaranteed")
    assert not any("remove the key" in text for text in finding.fixes)
    # A pod with pod-level values gets no exclusive CPUs on any version.
    assert not any("manager" in text for text in finding.effects)


def test_a_partial_object_is_possibly_affected():
    [finding] = findings(workload("Deployment", "apps/v1", {"resources": {}}))

    assert finding.affected is None
    assert "partial" in finding.note


def test_a_limit_range_makes_a_template_affected_and_leaves_a_live_pod_as_it_is():
    spec = {"resources": {}, "containers": [{"name": "a"}]}
    ranges = [{"spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "100m"}}]}}]

    [template] = findings(workload("Job", "batch/v1", spec), limit_ranges=ranges)
    [live] = findings(pod(spec, status={"qosClass": "BestEffort"}), limit_ranges=ranges, live=True)
    assert (template.affected, live.affected) == (True, False)


def test_on_other_versions_only_a_pod_with_a_wrong_stored_class_is_affected():
    affected = {minor: findings(pod(SPEC), minor=minor)[0].affected for minor in (33, 34, 36, 37, 38)}
    assert affected == {33: False, 34: True, 36: True, 37: False, 38: False}
    live = [findings(pod(SPEC, status={"qosClass": stored}), minor=37, live=True)[0] for stored in CLASSES]
    assert [(finding.affected, finding.reason) for finding in live] == [(True, STORED_CLASS), (False, EMPTY_BLOCK)]


def test_a_future_upgrade_is_distinguished_from_a_past_one():
    after = {minor: findings(pod(SPEC), minor=minor)[0].after_upgrade for minor in (33, 35, 37)}

    assert after == {33: True, 35: False, 37: False}
    assert findings(pod(SPEC), minor=33)[0].fixes


def test_with_the_admission_policy_only_existing_pods_are_affected():
    def find(value):
        return findings(value, minor=36, live=True, cured=True)[0]

    old, new = (find(pod(SPEC, status={"qosClass": stored})) for stored in CLASSES)
    assert (old.affected, old.reason, new.affected) == (True, STORED_CLASS, False)
    assert find(workload("Deployment", "apps/v1", SPEC)).affected is False
    # The policy leaves pod-level values unchanged, and 1.37 defaults the missing ones.
    both = {"cpu": "1", "memory": "1Gi"}
    spec = {"resources": {"requests": both}, "containers": [{"name": "a", "resources": {"limits": both}}]}
    assert find(workload("Deployment", "apps/v1", spec)).affected is True


@pytest.mark.parametrize(("stored", "wrong"), [("BestEffort", True), ("Burstable", False), (None, False)])
def test_the_stored_class_of_a_live_pod(stored, wrong):
    status = {} if stored is None else {"qosClass": stored}
    [finding] = findings(pod(SPEC, status=status), live=True)

    assert (finding.stored, finding.stored_wrong) == (stored, wrong)


CLASSES = ("BestEffort", "Burstable")
BARE = {"containers": SPEC["containers"]}


def test_a_live_pod_without_a_block_is_compared_with_its_stored_class():
    [finding] = findings(pod(BARE, status={"qosClass": "BestEffort"}), live=True)

    assert (finding.affected, finding.reason, finding.stored_wrong) == (True, STORED_CLASS, True)
    assert "recreate" in finding.fixes[0]
    assert any("1000 instead of 3" in text for text in finding.effects)
    assert findings(pod(BARE, status={"qosClass": "Burstable"}), live=True) == []


@pytest.mark.parametrize("posted", ["BestEffort", "nonsense"])
def test_an_exported_pod_keeps_its_posted_class_up_to_1_36(posted):
    [finding] = findings(pod(BARE, status={"qosClass": posted}), minor=36)

    assert (finding.affected, finding.reason, finding.stored) == (True, POSTED_CLASS, None)
    assert finding.classes == {
        "<= 1.33": posted,
        "1.34-1.36": posted,
        "1.37+": "Burstable",
        "1.37+ with the fix off": "Burstable",
    }
    assert finding.fixes[0].startswith("delete `status`")
    assert bool(finding.effects) == (posted == "BestEffort")


def test_an_exported_pod_with_a_block_needs_both_fixed():
    [finding] = findings(pod(SPEC, status={"qosClass": "BestEffort"}))

    assert (finding.affected, finding.reason) == (True, EMPTY_BLOCK)
    assert finding.fixes[0].startswith("delete `status`")
    assert "and remove the empty `resources`" in finding.fixes[0]


def test_a_posted_class_can_hide_the_block():
    [finding] = findings(pod(SPEC, status={"qosClass": "Burstable"}))

    assert (finding.affected, finding.classes["1.34-1.36"]) == (False, "Burstable")
    assert "would give BestEffort" in finding.note


def test_a_status_with_a_missing_or_correct_class_gives_no_finding():
    assert findings(pod(BARE, status={"phase": "Running"})) == []
    assert findings(pod(BARE, status={"qosClass": "Burstable"})) == []


@pytest.mark.parametrize(
    "spec",
    [
        {**SPEC, "resources": []},
        {**SPEC, "resources": "x"},
        {**SPEC, "resources": {"requests": {"cpu": "much"}}},
        {**SPEC, "containers": {"a": 1}},
        {"resources": {}, "containers": [{"name": "a", "resources": {"limits": [1]}}]},
    ],
)
def test_a_spec_that_no_version_accepts_is_an_error(spec):
    with pytest.raises(ParseError):
        findings(pod(spec))


# --- producers --------------------------------------------------------------------------------------------------------


def test_gitlab_runner_job_pods_are_recognised_with_their_version():
    build = {**SPEC["containers"][0], "env": [{"name": "CI_RUNNER_VERSION", "value": "18.11.2"}]}
    value = pod({**SPEC, "containers": [build, {"name": "helper", "image": "gitlab-runner-helper:x86_64-v17.0.0"}]})
    value["metadata"]["annotations"] = {"job.runner.gitlab.com/id": "7"}
    [finding] = findings(value)

    assert str(finding.producer) == "GitLab Runner 18.11.2"
    assert any("lab cure --for runner" in fix for fix in finding.fixes)


@pytest.mark.parametrize(
    ("labels", "source", "producer"),
    [
        ({"job.runner.gitlab.com/pod": "x"}, None, "GitLab Runner"),
        ({"helm.sh/chart": "c-1"}, None, "Helm c-1"),
        ({"helm.sh/chart": "c-1"}, "c/templates/x.yaml", "Helm c/templates/x.yaml"),
        ({"helm.sh/chart": "c-1", "argocd.argoproj.io/instance": "app"}, None, "Argo CD app"),
        ({"app.kubernetes.io/managed-by": "some-operator"}, None, "some-operator"),
        ({}, "c/templates/x.yaml", "Helm c/templates/x.yaml"),
    ],
)
def test_producers_by_label(labels, source, producer):
    value = workload("Deployment", "apps/v1", SPEC)
    value["spec"]["template"]["metadata"]["labels"] = labels

    assert str(findings(value, source=source)[0].producer) == producer


def test_a_pod_without_known_labels_has_no_producer():
    assert findings(pod(SPEC))[0].producer is None


def test_owners_come_from_the_controller():
    value = pod(SPEC)
    value["metadata"]["ownerReferences"] = [
        {"kind": "X", "name": "x"},
        {"kind": "ReplicaSet", "name": "r", "controller": True},
    ]

    assert findings(value)[0].owners == ("ReplicaSet/r",)
