"""What differs between the answers of two clusters, and what that does to a pod."""

import json
from functools import cache

import pytest

from lab.responses.differences import Direction, Impact, compare_answers
from lab.responses.documents import read_answers
from lab.results.store import Store
from tests.conftest import ROOT

APP = {"name": "app", "restartCount": 0, "state": {}}
RUNNING = {
    "phase": "Running",
    "conditions": [{"type": "Ready", "status": "True"}],
    "containerStatuses": [APP],
}
EVICTED = {"phase": "Failed", "reason": "Evicted", "containerStatuses": [APP]}
FORBIDDEN = {"phase": "Failed", "reason": "SysctlForbidden"}
INVALID = 'The Pod "web" is invalid: \n* spec.a: Required\n* spec.b: Required\n'


def compare(old, new):
    found = compare_answers(read_answers(old), read_answers(new))
    return [(entry.path, entry.a, entry.b, entry.impact, entry.is_timed) for entry in found]


def submit(spec=None, stderr=""):
    stdout = "" if spec is None else json.dumps({"spec": spec})
    response = {"exit_status": int(spec is None), "stdout": stdout, "stderr": stderr}
    return {"admission-001.json": json.dumps({"pod": "web", "original": response})}


def list_pod(status):
    return {"pods.json": json.dumps({"items": [{"metadata": {"name": "web", "namespace": "lab"}, "status": status}]})}


def list_events(*events):
    subject = {"kind": "Pod", "name": "web", "namespace": "lab"}
    items = [dict(zip(("type", "reason", "message"), event, strict=True), involvedObject=subject) for event in events]
    return {"1-events.json": json.dumps({"items": items})}


def test_a_rejection_is_one_difference():
    assert compare(submit({"a": 1}), submit(stderr=INVALID)) == [
        ("response", "accepted", "rejected: spec.a: Required; spec.b: Required", Impact.REJECTION, False)
    ]


def test_the_order_of_the_reasons_for_a_rejection_is_noise():
    reversed_reasons = 'The Pod "web" is invalid: \n* spec.b: Required\n* spec.a: Required\n'
    assert compare(submit(stderr=INVALID), submit(stderr=reversed_reasons)) == []


def test_a_generated_name_is_noise_wherever_it_is_repeated():
    def submit_job(name):
        job = {"metadata": {"generateName": "hook-", "name": name}, "spec": {"labels": {"job-name": name}}}
        response = {"exit_status": 0, "stdout": json.dumps(job), "stderr": ""}
        return {"admission-001.json": json.dumps({"pod": "hook", "original": response, "owner": response})}

    assert compare(submit_job("hook-x7k2p"), submit_job("hook-b4d9q")) == []


def test_fewer_admitted_replicas_are_a_rejection():
    record = json.loads(submit({})["admission-001.json"])
    old, new = ({"admission-001.json": json.dumps(record | {"replicas": {"admitted": number}})} for number in (3, 1))

    [found] = compare_answers(read_answers(old), read_answers(new))
    assert (found.a, found.b, found.impact, found.is_breaking) == ("3", "1", Impact.REJECTION, True)


def test_a_dropped_field_comes_before_a_warning():
    assert compare(submit({"a": 1}), submit({}, "Warning: a is gone\n")) == [
        ("spec.a", "1", "absent", Impact.FIELD, False),
        ("warnings", "absent", "a is gone", Impact.REPORT, False),
    ]


@pytest.mark.parametrize(
    ("status", "outcome", "impact", "is_timed"),
    [
        (FORBIDDEN, "rejected by the kubelet (SysctlForbidden)", Impact.REJECTION, False),
        (EVICTED, "evicted", Impact.FAILURE, True),
        ({"phase": "Pending"}, "Pending", Impact.FAILURE, True),
    ],
)
def test_another_outcome_stands_for_the_whole_status(status, outcome, impact, is_timed):
    assert compare(list_pod(RUNNING), list_pod(status)) == [("outcome", "Running", outcome, impact, is_timed)]


@pytest.mark.parametrize(("last_state", "is_timed"), [({}, False), ({"terminated": {"reason": "Error"}}, True)])
def test_only_the_status_of_an_undisturbed_pod_is_certain(last_state, is_timed):
    old = RUNNING | {"containerStatuses": [APP | {"lastState": last_state}]}
    assert compare(list_pod(old), list_pod(old | {"new": 1})) == [
        ("status.new", "absent", "1", Impact.REPORT, is_timed)
    ]


def test_a_value_in_a_status_is_never_certain():
    """Two runs of 1.37 reported these CPU requests for the same pod."""
    old, new = (list_pod(RUNNING | {"resources": {"cpu": cpu}}) for cpu in ("120m", "104m"))
    assert compare(old, new) == [("status.resources.cpu", "120m", "104m", Impact.REPORT, True)]


def test_new_wording_is_certain_and_a_new_event_is_not():
    old = list_events(("Normal", "Pulled", "took 1.5s"), ("Normal", "Started", "Started container"))
    new = list_events(
        ("Normal", "Pulled", "took 20s"), ("Normal", "Started", "Container started"), ("Warning", "A", "b")
    )

    assert compare(old, new) == [
        ("Started", "Started container", "Container started", Impact.REPORT, False),
        ("A", "absent", "b", Impact.REPORT, True),
    ]


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"items": [1]}'])
def test_a_file_that_cannot_be_read_is_named(text):
    assert read_answers({"pods.json": text}).unreadable == ("pods.json",)


def list_pods(**statuses):
    items = [{"metadata": {"name": name, "namespace": "lab"}, "status": status} for name, status in statuses.items()]
    return {"pods.json": json.dumps({"items": items})}


def with_container(**fields):
    return RUNNING | {"containerStatuses": [APP | fields]}


@pytest.mark.parametrize(
    "status",
    [
        None,
        EVICTED,
        {"phase": "Pending"},
        RUNNING | {"phase": "Failed"},
        with_container(state={"waiting": {"reason": "CreateContainerError"}}),
        with_container(state={"terminated": {"reason": "OOMKilled", "exitCode": 137}}),
        with_container(state={"running": {}}, lastState={"terminated": {"reason": "Error", "exitCode": 1}}),
    ],
)
def test_a_pod_that_stops_for_any_reason_is_a_failure_that_repetitions_decide(status):
    running = read_answers(list_pods(web=RUNNING, db=RUNNING))
    stopped = read_answers(list_pods(db=RUNNING, **({"web": status} if status else {})))

    for answers, direction in (((running, stopped), Direction.WORSE), ((stopped, running), Direction.BETTER)):
        [found] = compare_answers(*answers)
        assert (found.request.pod, found.impact, found.timing.name) == ("web", Impact.FAILURE, "RACE")
        assert found.direction is direction


def test_a_pod_that_is_no_longer_ready_has_another_outcome():
    unready = RUNNING | {"conditions": [{"type": "Ready", "status": "False"}]}
    assert compare(list_pod(RUNNING), list_pod(unready)) == [
        ("outcome", "Running", "Running, not ready", Impact.FAILURE, True)
    ]


def test_a_pod_that_one_attempt_was_not_given_is_not_gone():
    assert compare_answers(read_answers(list_pods(web=RUNNING)), read_answers(list_pods()), pods={"db"}) == []


def test_a_pod_that_only_the_old_kubelet_rejects_is_not_newly_rejected():
    [found] = compare_answers(read_answers(list_pod(FORBIDDEN)), read_answers(list_pod(EVICTED)))
    assert not found.is_breaking


UNKNOWN_FIELD = 'Warning: unknown field "spec.a"\n'


@pytest.mark.parametrize(
    ("old", "new", "directions"),
    [
        (submit({}, UNKNOWN_FIELD), submit(stderr=INVALID), set()),
        (submit(stderr=INVALID), submit({}, UNKNOWN_FIELD), set()),
        (submit({}, UNKNOWN_FIELD), submit({"a": 1}), set()),
        (submit({"a": 1}), submit({}, UNKNOWN_FIELD), {Direction.WORSE}),
    ],
)
def test_an_unknown_field_is_a_rejection_for_kubectl(old, new, directions):
    found = compare_answers(read_answers(old), read_answers(new))
    assert found
    assert {entry.direction for entry in found} - {Direction.NEITHER} == directions


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"ports": [{"hostIP": "127.0.0.1"}]}, {"ports": [{}]}),
        ({"resourceClaims": [{"name": "a", "resourceClaimName": "b"}]}, {"resourceClaims": [{"name": "a"}]}),
        ({"nodeName": "a"}, {}),
        ({"image": f"app@sha256:{'a' * 64}"}, {"image": f"app@sha256:{'b' * 64}"}),
        ({"value": "2026-01-01T00:00:00Z"}, {"value": "2027-01-01T00:00:00Z"}),
        ({"value": "1"}, {"value": "1000m"}),
        ({"message": "1"}, {"message": "2"}),
    ],
)
def test_nothing_in_a_spec_is_noise(old, new):
    assert len(compare(submit(old), submit(new))) == 1


def test_equal_quantities_in_other_units_are_equal():
    old, new = ({"resources": {"limits": {"memory": amount}}} for amount in ("8154588Ki", "8350298112"))
    assert compare(submit(old), submit(new)) == []


def test_the_machine_is_no_change_of_kubernetes():
    def list_node(pages, kernel):
        status = {"capacity": pages, "allocatable": pages, "nodeInfo": {"kernelVersion": kernel}}
        return {"node.json": json.dumps({"metadata": {}, "status": status})}

    assert compare(list_node({}, "6.8"), list_node({"hugepages-1Gi": "0"}, "7.2")) == []


@cache
def read_reference(folder):
    attempts = Store(ROOT / folder / "results").attempts()
    return {(attempt.cell.label, attempt.stage): attempt for attempt in attempts if attempt.is_reference}


def compare_reference(folder, stage, *versions):
    old, new = (read_answers(read_reference(folder)[version, stage].raw()) for version in versions)
    assert old.by_request
    assert not old.unreadable
    return compare_answers(old, new)


def test_two_real_runs_of_a_crashing_pod_have_no_certain_difference():
    found = compare_reference("experiments/more-memory", "steps", "v1.37.1", "v1.37.2")
    assert [entry for entry in found if not entry.is_timed] == []


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("experiment", "stage", "old", "new", "path", "value"),
    [
        ("survey", "kernel", "v1.34.12", "v1.35.12", "failCgroupV1", "true"),
        ("survey", "dry-run", "v1.34.12", "v1.35.12", "spec.hostnameOverride", "web.example"),
        ("resize", "steps", "v1.34.12", "v1.35.12", "Started", "Container started"),
        ("survey", "kernel", "v1.36.5", "v1.37.1", "memoryThrottlingFactor", "absent"),
        ("survey", "kernel", "v1.36.5", "v1.37.1", "status.qosClass", "Guaranteed"),
        ("ephemeral-storage", "steps", "v1.36.5", "v1.37.1", "outcome", "evicted"),
        ("survey", "dry-run", "v1.37.1", "v1.38.0-rc.0", "response", "rejected: spec.initContainers"),
    ],
)
def test_the_reference_shows_changes_that_no_stage_declares(experiment, stage, old, new, path, value):
    found = compare_reference(f"experiments/{experiment}", stage, old, new)
    assert any(entry.path == path and entry.b.startswith(value) for entry in found)
