"""Real captures of pods that fail, as they read if their node was starved, and if it was not."""

import json

import pytest

from lab.core.model import Verdict
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.outcome import decide as decide_outcome
from tests.helpers.raw import decide, edit_pod
from tests.workload_stages.watch.captured_pods import LIFE, WATCH, starve_watch


def read_pod(raw, name):
    return stage.parse(raw).runs[0][name]


def read_outcome(raw, name):
    pod = read_pod(raw, name)
    return stage.describe_outcome(pod), decide_outcome(pod).exit_code


@pytest.mark.parametrize(
    ("name", "seen"), [("probe-5", "was killed after its liveness probe failed"), ("never-ready-7", "is not ready")]
)
def test_a_probe_or_a_slow_start_on_a_starved_node_is_not_blamed(name, seen):
    raw = starve_watch(WATCH)

    assert read_outcome(raw, name) == (f"container app {seen}, but the node was starved, which can cause that", 3)
    remark = stage.list_remarks(read_pod(raw, name))[0]
    assert "25% of its speed" in remark
    assert "measure again when this machine is quieter" in remark


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ready-1", "restarted-2", "crash-loop-3", "oom-4", "init-fails-9"])
def test_oom_kills_and_a_programs_own_exits_stand(name):
    assert read_outcome(starve_watch(WATCH), name) == read_outcome(WATCH, name)


def test_a_quiet_machine_changes_nothing():
    quiet = starve_watch(WATCH, lambda time_s: False)
    assert stage.parse(quiet) == stage.parse(WATCH)


def test_a_probe_that_still_kills_after_the_disturbance_is_named():
    start_s, _ = find_last_kill()

    assert read_outcome(starve_watch(WATCH, lambda time_s: time_s < start_s), "probe-5") == read_outcome(
        WATCH, "probe-5"
    )
    assert read_outcome(starve_watch(WATCH, lambda time_s: time_s > start_s), "probe-5")[1] == 3


@pytest.mark.matrix
@pytest.mark.parametrize(
    "expression",
    [
        "pods['probe-5'].containers.app.restarts > 0",
        "pods['probe-5'].restarts > 0",
        "pods['probe-5'].containers.app.exit_code == 137",
        "not pods['never-ready-7'].ready",
        "pods['oom-4'].containers.app.run_s > 1",
    ],
)
def test_a_claim_about_what_the_node_may_have_decided_is_unknown(expression):
    assert decide(stage.STAGE, WATCH, expression)[0].verdict is Verdict.HELD
    (judgement,) = decide(stage.STAGE, starve_watch(WATCH), expression)
    assert judgement.verdict is Verdict.UNKNOWN
    assert "is not known, because the node was starved" in judgement.reason


def test_claims_about_classes_memory_and_oom_kills_stand():
    expression = (
        "pods['probe-5'].qos != '' and pods['oom-4'].containers.app.oom_kills == 2 and pods['oom-4'].peak_mib == 32 "
        "and pods['oom-4'].containers.app.reason == 'OOMKilled' and pods['ready-1'].ready"
    )
    assert decide(stage.STAGE, starve_watch(WATCH), expression)[0].verdict is Verdict.HELD


def test_an_unknown_value_is_not_exported():
    values = stage.STAGE.values(stage.parse(starve_watch(WATCH)))
    assert {value.value for value in values if value.pod == "probe-5" and value.name == "restarts"} == {None}


def test_the_watch_has_its_real_duration():
    first, *_, last = json.loads(LIFE["controller-1.json"])["snapshots"]
    watched = stage.parse(LIFE)
    assert watched.watched_s == last["wall"] - first["wall"] > watched.duration_s


def make_unready(name):
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", name, {"status.containerStatuses.0.ready": False})
    return raw


def find_last_kill():
    """Return when the instance that a probe killed last was started, and when it was killed."""
    events = read_pod(WATCH, "probe-5").containers["app"].events
    kill_s = max(event.time_s for event in events if event.kind is Kind.PROBE_KILL)
    return max(event.time_s for event in events if event.kind is Kind.RESTARTED and event.time_s < kill_s), kill_s


def test_starvation_after_a_kill_does_not_excuse_it():
    _, kill_s = find_last_kill()
    assert read_outcome(starve_watch(make_unready("probe-5"), lambda time_s: time_s > kill_s + 2), "probe-5")[1] == 1


def test_a_starved_start_is_not_blamed_although_the_node_recovered():
    start_s, kill_s = find_last_kill()
    raw = starve_watch(WATCH, lambda time_s: time_s < (start_s + kill_s) / 2 - 2)
    assert read_outcome(raw, "probe-5")[1] == 3


def test_the_own_exit_of_a_container_that_is_late_stands():
    expression = "pods['restarted-2'].containers.app.exit_code == 0"
    assert decide(stage.STAGE, starve_watch(make_unready("restarted-2")), expression)[0].verdict is Verdict.HELD


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("message", "is_late"),
    [
        ("failed to sync configmap cache: timed out waiting for the condition", True),
        ("context deadline exceeded", True),
        ('failed to reserve container name "app_web_lab_0": name is reserved', True),
        ('configmap "settings" not found', False),
    ],
)
def test_a_container_that_a_starved_kubelet_had_no_time_to_create_is_late(message, is_late):
    waiting = {"reason": "CreateContainerConfigError", "message": message}
    status = {"name": "app", "ready": False, "restartCount": 0, "state": {"waiting": waiting}}
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", "ready-1", {"status.phase": "Pending", "status.containerStatuses": [status]})

    assert read_outcome(raw, "ready-1")[0].startswith("never started")
    assert ("the node was starved" in read_outcome(starve_watch(raw), "ready-1")[0]) == is_late


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("error", "exit_code"), [("context deadline exceeded", 3), ("context canceled", 3), ("no such file", 1)]
)
def test_a_container_that_a_starved_runtime_had_no_time_to_start_is_late(error, exit_code):
    identifier = f"containerd://{read_pod(WATCH, 'ready-1').containers['app'].status.id}"
    message = f"failed to create containerd task: {error}"
    ended = {"reason": "StartError", "exitCode": 128, "message": message, "containerID": identifier}
    raw = make_unready("ready-1")
    edit_pod(raw, "pods-1.json", "ready-1", {"status.containerStatuses.0.state": {"terminated": ended}})

    assert read_outcome(starve_watch(raw), "ready-1")[1] == exit_code
    (judgement,) = decide(stage.STAGE, starve_watch(raw), "pods['ready-1'].containers.app.exit_code == 128")
    assert (judgement.verdict is Verdict.UNKNOWN) == (exit_code == 3)
