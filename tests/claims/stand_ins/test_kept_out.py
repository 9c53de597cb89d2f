"""A pod that lacks room inherits the doubts about the pods that have it, and a preemptor those about its victims."""

from dataclasses import replace

import pytest

from lab.claims.stand_ins.planned import plan_stand_ins
from lab.core.reads import Read
from lab.experiment.substitution.pod_state import PodState
from lab.stages import by_name
from lab.stages.common.cluster_state import ClusterState
from tests.helpers.replicated_workloads import build_deployment, build_quota, load

STEPS = """steps = [
    { name = "a", apply = ["first", "other"] },
    { name = "b", apply = ["second"], until = "%s" },
    { name = "c", wait = "1 s" },
]
"""
PHASE = Read(owner="pod", name="phase", pod="second", step="b")
ANSWER = Read(owner="step", name="answer", step="b")
REFUSAL = (
    'pods "second" is forbidden: exceeded quota: team, requested: requests.cpu=%s, used: requests.cpu=1500m, '
    "limited: requests.cpu=2"
)


def build_job(name, **requests):
    container = {"name": "app", "image": "any", "command": ["migrate"], "resources": {"requests": requests}}
    template = {"spec": {"restartPolicy": "Never", "containers": [container]}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": template}}


JOB = build_job("first", cpu="1")
SERVER = build_deployment("first", container={"command": ["serve"]}, cpu="1")
IN_POOL = build_deployment("first", spec={"nodeSelector": {"pool": "gpu"}}, cpu="1")


@pytest.fixture
def doubt(tmp_path):
    """Return the actions that decide a value. ``first`` and ``other`` have taken 1.5 of the node's 2 CPUs."""

    def doubt(read, holder, /, cpu="1", *, cases="", until="settled", message="", **changes):
        objects = [holder, build_deployment("other", cpu="500m"), build_deployment("second", cpu=cpu)]
        experiment = load(tmp_path, [*objects, build_quota({"requests.cpu": "2"})], STEPS % until + cases)
        pods = {name: PodState(spec=experiment.render_spec(name)) for name in experiment.pods}
        before = ClusterState(
            pods={"first": pods["first"], "other": pods["other"]}, allocatable={"cpu": "2", "pods": "110"}
        )
        changed = {name: replace(pods[name], **fields) for name, fields in changes.items()}
        after = replace(before, pods={**before.pods, **changed})
        states = {"a": before, "b": replace(after, is_refused=bool(message), message=message), "c": after}
        planned = plan_stand_ins(by_name["steps"], experiment, has_article_threshold=False)
        doubts = replace(planned, read_states=lambda: states).find_doubts([read])
        return {item.decision.action.format(pods=item.pod) for item in doubts}

    return doubt


PENDING = {"is_on_node": False}
REPLACED = {"replaces the program of first"}


@pytest.mark.parametrize(
    ("first", "cpu", "actions"),
    [
        (JOB, "1", REPLACED),
        (JOB, "1500m", REPLACED),
        (IN_POOL, "1", {"removes the scheduling constraints of first"}),
        (SERVER, "1", set()),
        # The pod does not fit without the Job either.
        (JOB, "1600m", set()),
        # The pod is Pending for another reason, such as a taint.
        (JOB, "500m", set()),
    ],
)
def test_a_pending_pod_inherits_a_doubt_if_it_fits_only_without_that_pod(doubt, first, cpu, actions):
    assert doubt(PHASE, first, cpu, second=PENDING) == actions


def test_nothing_is_inherited_from_a_job_with_a_load_or_by_a_pod_that_runs(doubt):
    assert doubt(PHASE, JOB, second=PENDING, cases="[cases.first]\nbusy = 0\n") == set()
    assert doubt(PHASE, JOB, "500m", second={}) == set()


def test_a_pending_pod_leaves_its_class_and_the_acceptance_of_its_step_certain(doubt):
    assert doubt(replace(PHASE, name="qos"), JOB, second=PENDING) == set()
    assert doubt(ANSWER, JOB, second=PENDING) == set()


@pytest.mark.parametrize(
    ("first", "cpu", "actions"),
    [
        (JOB, "1", REPLACED),
        (JOB, "1600m", set()),
        (SERVER, "1", set()),
        # A quota also counts a pod that is Pending for its selector.
        (IN_POOL, "1", set()),
    ],
)
def test_a_refusal_inherits_the_doubt_about_a_job_that_holds_the_quota(doubt, first, cpu, actions):
    existence = Read(owner="step", name="pods", pod="second", step="c")

    assert doubt(ANSWER, first, cpu, message=REFUSAL % cpu) == actions
    assert doubt(existence, first, cpu, message=REFUSAL % cpu) == actions


def test_another_refusal_inherits_nothing(doubt):
    assert doubt(ANSWER, JOB, message='pods "second" is forbidden: violates PodSecurity "baseline:latest"') == set()


@pytest.mark.parametrize(
    ("value", "until", "is_decided"),
    [
        (Read(owner="step", name="duration_s", step="b"), "pod second Running", True),
        (Read(owner="step", name="duration_s", step="b"), "10 s", False),
        (PHASE, "10 s", True),
        (PHASE, "60 s", False),
        (PHASE, "pod second Running", False),
    ],
)
def test_the_grace_period_of_a_victim_decides_how_long_its_preemptor_waits(doubt, value, until, is_decided):
    victim = {"is_preempted": True, "has_ended": True, "is_stopping": True}

    actions = doubt(value, build_deployment("first", cpu="500m"), until=until, first=victim, second={})

    assert actions == ({"gives first a grace period of 0"} if is_decided else set())
