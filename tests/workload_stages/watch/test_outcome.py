"""Outcomes of captured pods under the expectations of their controllers."""

import json
import re
from dataclasses import replace

import pytest

from lab.rules.expected import INIT, SIDECAR
from lab.stages.common.admissions.records import Admission
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.watch.expectations import Expectations, Peers
from lab.workload_stages.watch.outcome import Cause, Outcome, decide
from lab.workload_stages.watch.wording import describe_outcome
from tests.helpers.load import starve
from tests.helpers.raw import read_raw
from tests.workload_stages.watch.captured_pods import JOB, WATCH, read_pod

OUTCOMES = read_raw("tests/data/captures/outcomes/raw")
ACCEPTED = Admission(qos="Burstable", warnings=[], substitutions=[])
OVER_QUOTA = replace(ACCEPTED, replicas={"wanted": 3, "admitted": 1, "rejection": "exceeded quota"})


def list_causes(pod, expected):
    assessment = decide(pod, expected)
    return [indication.cause for indication in (*assessment.indications, *assessment.reservations)]


def answer(pod, expected):
    assessment = decide(pod, expected)
    return assessment.exit_code, describe_outcome(pod, assessment)


def test_an_uncertain_deadline_outranks_a_job_that_has_not_completed():
    assert list_causes(read_pod(OUTCOMES, "used"), replace(JOB, deadline_s=300, turns=99)) == [Cause.NEAR_DEADLINE]


@pytest.mark.parametrize(("restarts", "limit", "fails"), [(1, 0, True), (1, 1, True), (2, 2, True), (1, 2, False)])
def test_a_job_fails_once_its_restarts_reach_the_backoff_limit(restarts, limit, fails):
    fields = {"spec.restartPolicy": "OnFailure", "status.containerStatuses.0.restartCount": restarts}
    causes = list_causes(read_pod(WATCH, "ready", fields), replace(JOB, backoff_limit=limit))
    assert (Cause.JOB_FAILS in causes) == fails


def test_a_pod_with_a_sidecar_completes_only_with_all_its_containers():
    pod = read_pod(OUTCOMES, "migrate")
    (running,) = [container for container in pod.containers.values() if container.is_running]
    finished = {name: container for name, container in pod.containers.items() if container.has_succeeded}
    sidecar = {"sidecar": replace(running, kind=SIDECAR)}

    assert decide(replace(pod, containers=sidecar | finished), JOB).outcome is Outcome.COMPLETED
    assert list_causes(replace(pod, containers=sidecar | pod.containers), JOB) == [Cause.KEPT_RUNNING]


@pytest.mark.parametrize(
    ("pods", "peers", "text"),
    [
        (1, Peers.NONE, "ready for the 33 s watched"),
        (3, Peers.NONE, "ready for the 33 s watched (1 of 3 pods ran)"),
        (
            3,
            Peers.ORDERED,
            "ready for the 33 s watched, but only 1 of 3 pods ran, and the others may behave differently",
        ),
    ],
)
def test_the_line_says_how_many_pods_ran(pods, peers, text):
    assert answer(read_pod(OUTCOMES, "used"), Expectations(pods=pods, peers=peers)) == (0, text)


@pytest.mark.parametrize(
    ("name", "peers", "outcome"),
    [
        ("never-ready", Peers.NAMED, Outcome.UNKNOWN),
        ("never-ready", Peers.DISCOVERED, Outcome.UNKNOWN),
        ("never-ready", Peers.ORDERED, Outcome.NOT_READY),
        ("never-ready", Peers.NONE, Outcome.NOT_READY),
        ("probe", Peers.NAMED, Outcome.UNKNOWN),
        ("crash-loop", Peers.NAMED, Outcome.FAILED),
        ("oom", Peers.NAMED, Outcome.FAILED),
    ],
)
def test_a_pod_that_may_need_its_peers_is_not_blamed(name, peers, outcome):
    pod = read_pod(WATCH, name)
    assessment = decide(pod, Expectations(pods=3, peers=peers))
    assert assessment.outcome is outcome
    assert describe_outcome(pod, assessment).count("1 of 3 pods ran") == 1


def test_an_exit_comes_before_the_doubt_about_peers():
    code, text = answer(read_pod(WATCH, "crash-loop"), Expectations(pods=3, peers=Peers.DISCOVERED))
    assert code == 1
    assert re.fullmatch(
        r"container app exited with code \d+, but only 1 of 3 pods ran, and it may need its peers", text
    )


def read_starting(raw=WATCH):
    probe = {"tcpSocket": {"port": 80}, "periodSeconds": 10, "failureThreshold": 30}
    fields = {"spec.containers.0.startupProbe": probe, "status.containerStatuses.0.started": False}
    return read_pod(raw, "never-ready", fields)


def starve_all(raw):
    return starve(raw, json.loads(raw["controller-1.json"])["snapshots"][0]["wall"], lambda time_s: True)


@pytest.mark.parametrize("raw", [WATCH, starve_all(WATCH)], ids=["idle", "starved"])
def test_a_start_within_its_allowance_is_neither_blamed_nor_doubted(raw):
    code, text = answer(read_starting(raw), Expectations())
    assert code == 3
    assert re.fullmatch(r"container app is still starting after \d+ s; its startup probe allows 300 s", text)


def test_a_running_init_container_comes_before_the_starvation():
    _, text = answer(read_pod(starve_all(WATCH), "init-hangs"), Expectations())
    assert text.startswith("init container setup still runs after ")
    assert text.endswith("but the node was starved, which can cause that")


def test_the_deadline_of_a_job_ends_its_init_container():
    assert list_causes(read_pod(WATCH, "init-hangs"), replace(JOB, deadline_s=5)) == [Cause.DEADLINE]


def test_a_rollout_that_a_quota_stops_is_not_ready():
    pod = replace(read_pod(OUTCOMES, "used"), admission=OVER_QUOTA)
    assert answer(pod, Expectations(pods=3)) == (3, "not ready: its quota admits only 1 of 3 pods")


def test_a_quota_does_not_hide_a_failure_or_stop_a_job():
    killed = replace(read_pod(WATCH, "oom"), admission=OVER_QUOTA)
    completed = replace(read_pod(OUTCOMES, "late"), admission=OVER_QUOTA)
    assert list_causes(killed, Expectations(pods=3)) == [Cause.OOM_KILL, Cause.OVER_QUOTA]
    assert decide(completed, replace(JOB, pods=3)).outcome is Outcome.COMPLETED


@pytest.mark.parametrize(
    ("fields", "cause"),
    [({"is_rollout_stuck": True}, Cause.STUCK_ROLLOUT), ({"owner_rejection": "no selector"}, Cause.PARTIAL_MANIFEST)],
)
def test_the_api_server_qualifies_a_ready_pod(fields, cause):
    pod = replace(read_pod(OUTCOMES, "used"), admission=replace(ACCEPTED, **fields))
    assert list_causes(pod, Expectations()) == [cause]
    assert decide(pod, Expectations()).is_good == (cause is Cause.STUCK_ROLLOUT)


def read_unprobed(**settings):
    events = json.loads(WATCH["events-1.json"])
    events["items"] = [item for item in events["items"] if item["reason"] != "Unhealthy"]
    probe = {"tcpSocket": {"port": 80}, **settings}
    return read_pod(
        WATCH | {"events-1.json": json.dumps(events)}, "never-ready", {"spec.containers.0.readinessProbe": probe}
    )


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"periodSeconds": 600}, "has not run yet, as the lab's kubelet is younger than its period of 600 s"),
        ({"initialDelaySeconds": 600}, "has no result yet, with an initial delay of 600 s and a period of 10 s"),
        ({"periodSeconds": 600, "successThreshold": 2}, "has no result yet, with a period of 600 s"),
    ],
)
def test_a_probe_that_has_not_failed_is_not_blamed(settings, text):
    pod = read_unprobed(**settings)
    assert answer(pod, Expectations()) == (3, f"container app runs, but its readiness probe {text}")
    assert decide(pod).indications[0].needed_s > 600


def test_a_late_first_probe_does_not_miss_a_deadline():
    pod = read_pod(OUTCOMES, "used", {"spec.containers.0.readinessProbe": {"periodSeconds": 60}})
    ready = Event(kind=Kind.READY, time_s=pod.started_s + 20, pod="", uid="")
    started = [event for event in pod.events if event.kind is Kind.STARTED]
    assert list_causes(replace(pod, events=[*started, ready]), Expectations(deadline_s=10)) == [Cause.NEAR_DEADLINE]


def test_a_job_on_a_starved_node_has_not_completed():
    raw = starve(WATCH, json.loads(WATCH["controller-1.json"])["snapshots"][0]["wall"], lambda time_s: True)
    assert list_causes(read_pod(raw, "never-ready"), JOB) == [Cause.UNFINISHED]


def test_a_job_may_complete_before_its_failing_probe_kills_it():
    pod = read_pod(OUTCOMES, "wrong-port")
    assert decide(pod, JOB).outcome is Outcome.UNKNOWN
    assert list_causes(pod, JOB) == [Cause.UNFINISHED, Cause.FAILING_PROBE]


@pytest.mark.parametrize(
    ("raw", "name", "state"),
    [
        (OUTCOMES, "used", "is ready"),
        (OUTCOMES, "late", "has completed all the same"),
        (WATCH, "never-ready", "is not ready"),
    ],
)
def test_an_init_container_that_failed_once_is_described_as_that(raw, name, state):
    pod = read_pod(raw, name)
    (finished,) = read_pod(OUTCOMES, "late").containers.values()
    failure = Event(kind=Kind.TERMINATED, time_s=1, pod="", uid="", exit_code=5)
    setup = replace(finished, kind=INIT, restarts=1, events=[failure, *finished.events])
    pod = replace(pod, containers={"setup": setup, **pod.containers})
    assert answer(pod, Expectations()) == (1, f"init container setup exited with code 5 once; the pod {state}")


@pytest.mark.parametrize(("kind", "is_dropping"), [("Normal", False), ("Warning", True)])
def test_only_warnings_use_up_the_budget_of_probe_failures(kind, is_dropping):
    fields = {"spec.containers.0.livenessProbe": {"periodSeconds": 1, "failureThreshold": 600}}
    events = json.loads(OUTCOMES["events-1.json"])
    pod_event = next(item for item in events["items"] if item["involvedObject"]["name"].startswith("used-"))
    events["items"].append(pod_event | {"reason": "Other", "type": kind, "count": 25})
    pod = read_pod(OUTCOMES | {"events-1.json": json.dumps(events)}, "used", fields)
    assert (Cause.PROBE_UNREPORTED in list_causes(pod, Expectations())) == is_dropping


@pytest.mark.parametrize(("probed", "cause"), [([1], Cause.FAILING_PROBE), ([0, 1], Cause.UNCLEAR_PROBE)])
def test_a_combined_failure_blames_only_the_sole_container_with_that_probe(probed, cause):
    fields = {
        f"spec.containers.{index}.livenessProbe": {"periodSeconds": 600} if index in probed else {} for index in (0, 1)
    }
    names = [container["name"] for container in read_pod(OUTCOMES, "used").spec["containers"]]
    events = json.loads(OUTCOMES["events-1.json"])
    pod_event = next(item for item in events["items"] if item["involvedObject"]["name"].startswith("used-"))
    failure = {
        "involvedObject": pod_event["involvedObject"] | {"fieldPath": f"spec.containers{{{names[0]}}}"},
        "reason": "Unhealthy",
        "message": "(combined from similar events): Liveness probe failed: no",
    }
    events["items"].append(failure)
    (indication,) = decide(read_pod(OUTCOMES | {"events-1.json": json.dumps(events)}, "used", fields)).indications
    assert (indication.cause, indication.container) == (cause, names[probed[0]])
