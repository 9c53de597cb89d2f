"""What never reaches the node: further replicas, webhooks, and the memory that the article's threshold withholds."""

import json
from dataclasses import replace

import pytest
from msgspec import to_builtins

from lab.claims.language import Claim
from lab.claims.stand_ins.planned import plan_stand_ins
from lab.claims.stand_ins.written import read_written
from lab.core.reads import Read
from lab.runner.claim_check import list_warnings
from lab.stages import by_name
from lab.stages.common.cluster_state import ClusterState
from lab.stages.quota import has_default_quota
from tests.helpers.replicated_workloads import build_deployment, build_quota, load

STEPS = 'steps = [{ name = "a", apply = ["first"] }, { name = "b", apply = ["second"] }%s]\n'
PRESS = ', { name = "short", press = { available = "1Gi", once = true }, until = "60 s" }'


def build_webhook(kind, resources=("pods",), group="", operation="CREATE", **fields):
    rule = {"apiGroups": [group], "apiVersions": ["*"], "operations": [operation], "resources": list(resources)}
    service = {"service": {"name": "judge", "namespace": "judges"}}
    webhook = {"name": "judge.example.com", "clientConfig": service, "rules": [rule], **fields}
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": f"{kind}WebhookConfiguration",
        "metadata": {"name": "judge"},
        "webhooks": [webhook],
    }


@pytest.fixture
def warn(tmp_path):
    def warn(expression, *objects, stage="steps", cases=STEPS % "", has_article_threshold=False):
        claim = Claim(id="c", stage=stage, title="T", when="True", predict=expression, falsify="False", line=1)
        experiment = load(tmp_path, objects, cases)
        return "".join(list_warnings([claim], experiment, has_article_threshold=has_article_threshold))

    return warn


@pytest.mark.parametrize(
    ("replicas", "cpu", "decided"),
    [
        (3, "100m", []),
        (3, "600m", ["second"]),
        (3, "900m", ["first", "second"]),
        (1, "1500m", []),
        # A replica that stays Pending leaves its room to the second pod.
        (3, "700m", ["first"]),
        (2, "1100m", ["first"]),
    ],
)
def test_replicas_decide_the_scheduling_only_of_pods_that_would_not_fit(warn, replicas, cpu, decided):
    objects = build_deployment("first", replicas, cpu=cpu), build_deployment("second", cpu="400m")
    assert [name for name in ("first", "second") if warn(f"steps.b.pods.{name}.phase", *objects)] == decided
    assert warn("steps.b.pods.first.status_class", *objects) == ""


@pytest.mark.parametrize(
    ("hard", "decided"),
    [
        ({"pods": "4"}, []),
        ({"pods": "3"}, ["second"]),
        ({"pods": "2"}, ["first", "second"]),
        # The quota refuses the second pod beside one replica too.
        ({"requests.cpu": "350m"}, []),
        ({"count/deployments.apps": "1"}, ["second"]),
    ],
)
def test_replicas_decide_the_admission_only_of_pods_that_would_exceed_a_quota(warn, hard, decided):
    objects = build_deployment("first", 3, cpu="100m"), build_deployment("second", cpu="400m"), build_quota(hard)
    names = [name for name in ("first", "second") if warn(f"pods.{name}.answer", *objects, stage="quota", cases="")]
    assert names == decided


@pytest.mark.parametrize(("pods", "decided"), [("4", []), ("3", ["second"]), ("2", ["second"])])
def test_replicas_decide_all_values_of_a_pod_for_which_they_leave_no_quota(warn, pods, decided):
    objects = build_deployment("first", 3), build_deployment("second"), build_quota({"pods": pods})
    names = ("first", "second")
    assert [name for name in names if warn(f"pods.{name}.status_class", *objects, stage="class", cases="")] == decided


def test_a_stored_record_keeps_the_order_of_the_pods(tmp_path):
    objects = build_deployment("web", 2), build_deployment("db"), build_quota({"pods": "2"})
    planned = plan_stand_ins(by_name["quota"], load(tmp_path, objects, ""), has_article_threshold=False)
    record = json.dumps(to_builtins(planned.written), sort_keys=True)
    stored = replace(planned, written=read_written(json.loads(record)))

    assert [name for name in ("web", "db") if stored.find_doubts([Read(owner="pod", name="answer", pod=name)])] == [
        "db"
    ]


def test_under_pressure_replicas_decide_an_eviction_but_no_order(warn):
    objects = build_deployment("first", 2), build_deployment("second")
    cases = STEPS % PRESS
    assert "one pod of first, not 2" in warn("'second' not in steps.short.evicted", *objects, cases=cases)
    assert warn("steps.short.evicted[0] == 'first'", *objects, cases=cases) == ""
    assert warn("steps.b.pods.second.phase", *objects, cases=cases) == ""


def test_a_removed_host_port_decides_only_beside_another(warn):
    def listen(name, port):
        return build_deployment(name, container={"ports": [{"containerPort": 80, "hostPort": port}]})

    assert "host ports" in warn("steps.b.pods.second.phase", listen("first", 80), listen("second", 80))
    assert warn("steps.b.pods.second.phase", listen("first", 80), listen("second", 81)) == ""


def avoid(app):
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def spread(**fields):
    constraint = {"topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule", "maxSkew": 1}
    return {"topologySpreadConstraints": [constraint | {"labelSelector": {"matchLabels": {"app": "second"}}} | fields]}


@pytest.mark.parametrize(
    ("spec", "replicas", "is_decided"),
    [
        (avoid("second"), 1, False),
        (avoid("second"), 2, True),
        (avoid("first"), 1, True),
        (avoid("absent"), 2, False),
        (spread(), 1, False),
        (spread(), 2, False),
        (spread(minDomains=2), 1, False),
        (spread(minDomains=2), 2, True),
        (spread(topologyKey="topology.kubernetes.io/zone"), 1, True),
    ],
)
def test_a_constraint_between_pods_decides_only_beside_one_that_it_selects(warn, spec, replicas, is_decided):
    objects = build_deployment("first"), build_deployment("second", replicas, spec=spec)
    assert ("scheduling constraints" in warn("steps.b.pods.second.phase", *objects)) == is_decided


@pytest.mark.parametrize(
    ("webhook", "decided"),
    [
        (build_webhook("Validating"), ["answer", "phase"]),
        (build_webhook("Validating", ["deployments"], "apps"), ["answer", "phase"]),
        (build_webhook("Mutating"), ["answer", "phase", "status_class"]),
        (build_webhook("Mutating", ["services"]), []),
        (build_webhook("Mutating", operation="DELETE"), []),
        (build_webhook("Mutating", objectSelector={"matchLabels": {"app": "first"}}), []),
        (build_webhook("Mutating", namespaceSelector={"matchLabels": {"injection": "enabled"}}), []),
    ],
)
def test_an_omitted_webhook_decides_only_what_it_would_judge(warn, webhook, decided):
    objects = build_deployment("first"), build_deployment("second"), webhook
    owners = {"answer": "steps.b", "phase": "steps.b.pods.second", "status_class": "steps.b.pods.second"}
    warnings = {name: warn(f"{owner}.{name}", *objects) for name, owner in owners.items()}
    assert [name for name, warning in warnings.items() if "webhook judge.example.com" in warning] == decided


@pytest.mark.parametrize(("memory", "is_decided"), [("1Gi", False), ("2500Mi", True), ("8Gi", False)])
def test_the_threshold_of_the_article_decides_a_pod_that_would_fit_with_the_default(warn, memory, is_decided):
    objects = build_deployment("first", memory=memory), build_deployment("second")
    assert ("2Gi" in warn("steps.a.pods.first.phase", *objects, has_article_threshold=True)) == is_decided
    assert warn("steps.a.pods.first.phase", *objects) == ""


@pytest.mark.parametrize(
    ("quota", "cases", "is_added"),
    [
        ((), "", True),
        ([build_quota({"pods": "5"})], "", False),
        ([build_quota({"pods": "5"}, "elsewhere")], 'namespace = "lab"\n', True),
        ([build_quota({"pods": "5"})], "stages.quota.default_quota = true\n", True),
        ((), "stages.quota.default_quota = false\n", False),
    ],
)
def test_the_quota_of_the_article_gives_way_to_one_that_reaches_the_pods(tmp_path, quota, cases, is_added):
    assert has_default_quota(load(tmp_path, [build_deployment("first"), *quota], cases)) == is_added


@pytest.mark.parametrize(
    ("kind", "applied", "is_refused", "is_decided"),
    [
        ("PersistentVolumeClaim", '"preview", "site"', True, True),
        ("PersistentVolumeClaim", '"preview", "site"', False, False),
        ("PersistentVolumeClaim", '"site"', True, False),
        ("ConfigMap", '"preview", "site"', True, False),
    ],
)
def test_a_claim_that_holds_a_deleted_namespace_decides_a_refusal(tmp_path, kind, applied, is_refused, is_decided):
    site = build_deployment("site")
    site["metadata"]["namespace"] = "preview"
    objects = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "preview"}},
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": "data", "namespace": "preview"}},
        site,
    ]
    cases = f"""steps = [
        {{ name = "a", apply = ["preview", "data"] }},
        {{ name = "b", delete = "preview" }},
        {{ name = "c", apply = [{applied}] }},
    ]"""
    planned = plan_stand_ins(by_name["steps"], load(tmp_path, objects, cases), has_article_threshold=False)
    measured = replace(planned, read_states=lambda: {"c": ClusterState(pods={}, is_refused=is_refused)})

    assert bool(measured.find_doubts([Read(owner="step", name="answer", step="c")])) is is_decided
