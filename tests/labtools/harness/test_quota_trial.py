"""Rollouts under a quota. The verdicts are those of `kubectl rollout restart` on v1.37.1."""

import pytest

from lab.preparation.submission import quota_usage
from lab.stages.common.admissions.quota_records import read_quota_namespaces
from lab.stages.common.admissions.records import read_admissions
from tests.labtools.quota import INVALID, QUOTA_NAMESPACE, Server, make_workload, roll, submit

FITS = "a rollout's surge of 1 pod fits"


def list_rollouts(server, objects, folder):
    _, raw = submit(server, objects, folder)
    return [admission.rollout for admission in read_admissions(raw).values()]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("hard", "spec", "remark"),
    [
        (
            1200,
            {"replicas": 2},
            "stuck, because no surge pod fits and maxUnavailable is 0 (25% of 2, rounded down): ex",
        ),
        (2000, {"replicas": 4, "strategy": roll(maxUnavailable=0)}, "maxUnavailable is 0: exceeded quota: budget"),
        (1500, {"replicas": 2}, FITS),
        (1000, {"replicas": None, "strategy": None}, FITS),
        (2000, {"replicas": 2, "strategy": roll(maxSurge=9)}, "surge of 2 pods fits"),
        (2000, {"replicas": 4}, "more slowly, because no surge pod fits; maxUnavailable lets it replace 1 pod at"),
        (1500, {"replicas": 2, "strategy": roll(maxSurge="100%")}, "more slowly, because only 1 of 2 surge pods fit"),
        (1000, {"replicas": 2, "strategy": roll(maxSurge=0)}, "needs no surge, because maxSurge is 0"),
        (1000, {"replicas": 2, "strategy": {"type": "Recreate"}}, "needs no surge, because the strategy is Recreate"),
        (1000, {"replicas": 0}, "creates no pods"),
        (1000, {"replicas": 3}, "cannot complete, because not all replicas fit"),
        (1000, {"strategy": roll(maxSurge=0, maxUnavailable=0)}, f"rejects the Deployment: {INVALID}"),
        (10**6, {"replicas": 201}, "cannot tell whether a rollout fits: only 200 replicas of Deployment web"),
    ],
)
def test_the_remarks_say_how_a_rollout_fares(tmp_path, hard, spec, remark):
    _, raw = submit(Server(hard), [make_workload("web", 500, **spec)], tmp_path)
    assert remark in read_admissions(raw)["web-1"].remarks[-1]


def test_the_replicas_of_later_workloads_come_before_a_surge(tmp_path):
    objects = [make_workload("web", 500), make_workload("db", 500, "StatefulSet")]
    web, database = list_rollouts(Server(1000), objects, tmp_path)
    assert web.startswith("a rollout is stuck")
    assert database == ""


@pytest.mark.parametrize("stale", [0, 1])
def test_a_surge_is_released_before_the_next(tmp_path, stale):
    server = Server(1500, stale=stale)
    assert list_rollouts(server, [make_workload("a", 500), make_workload("b", 500)], tmp_path) == [FITS, FITS]
    assert list(server.pods) == ["a-1-1", "b-2-1"]


def test_a_quota_that_is_not_released_leaves_the_question_open(tmp_path, monkeypatch):
    monkeypatch.setattr(quota_usage, "RELEASE_S", 0)
    remarks = list_rollouts(
        Server(1500, frees_after=None), [make_workload("a", 500), make_workload("b", 500)], tmp_path
    )
    assert remarks[1].startswith("cannot tell whether a rollout fits: timed out")


def test_a_later_stage_does_not_repeat_the_trial(tmp_path):
    server = Server(1500)
    _, first = submit(server, [make_workload("web", 500)], tmp_path)
    _, second = submit(server, [make_workload("web", 500)], tmp_path)
    assert list(read_quota_namespaces(first)) == [QUOTA_NAMESPACE]
    assert read_quota_namespaces(second) == {}


def test_a_pod_that_is_created_again_keeps_its_remarks(tmp_path):
    server = Server(1500)
    objects = [make_workload("web", 500, replicas=2)]
    _, first = submit(server, objects, tmp_path)
    _, second = submit(server, objects, tmp_path)
    raw = first | {"admission-003.json": second["admission-001.json"]}
    assert read_admissions(raw)["web-1"].remarks == ["2 of 2 replicas fit", FITS]


@pytest.mark.parametrize("has_replica_set", [True, False])
def test_the_pods_of_a_deployment_in_the_input_count_once(tmp_path, has_replica_set):
    deployment = make_workload("web", 500)
    replica_set = make_workload("web-5d9c", 500, "ReplicaSet")
    replica_set["metadata"]["ownerReferences"] = [{"kind": "Deployment", "name": "web"}]
    metadata = {
        "name": "web-5d9c-abcde",
        "namespace": "shop",
        "labels": {"pod-template-hash": "5d9c"},
        "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d9c"}],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": deployment["spec"]["template"]["spec"]}
    objects = [pod, replica_set, deployment] if has_replica_set else [pod, deployment]
    assert list_rollouts(Server(1000), objects, tmp_path)[-1] == FITS


def test_a_damaged_record_gives_no_result(tmp_path):
    _, raw = submit(Server(1000), [make_workload("web", 500)], tmp_path)
    raw["quotas-002.json"] = raw["quotas-002.json"][:-20]
    assert read_admissions(raw)["web-1"].remarks == []
