"""Outcomes and the screen, on real output. tests/data/captures/outcomes/pods.yaml has the workloads."""

import json
import logging
import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.manifest.pods import make_pod_name
from lab.terminal import console
from lab.workload_stages.pod_history.timeline import Event, Kind, Limit
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import Expectations, read_expectations
from lab.workload_stages.watch.observation import Usage
from lab.workload_stages.watch.outcome import Assessment, Cause, Outcome, decide
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout.limits.trials import Target, read_trial
from labtools.tryout.memory import Sample
from labtools.tryout.output import advice, all_pods, images
from labtools.tryout.report import choose_titles
from labtools.tryout.rounds import parse_round
from tests.helpers.load import starve
from tests.helpers.raw import edit_pod
from tests.labtools.tryout.captured_outcomes import RAW, WATCH, WORKLOADS, read_pod


def judge(name, raw=None, **expected):
    return decide(read_pod(name, raw), replace(read_expectations(WORKLOADS[name]), **expected))


def list_causes(assessment):
    return [indication.cause for indication in (*assessment.indications, *assessment.reservations)]


def edit(name, fields):
    raw = dict(RAW)
    edit_pod(raw, "pods-1.json", make_pod_name(WORKLOADS[name]), fields)
    return raw


@pytest.fixture
def show(capsys, monkeypatch):
    """Return a function that returns the exit code and the screen of 80 columns for some workloads."""
    monkeypatch.setattr(console, "PIPED_COLUMNS", 80)

    def run(*names, raws=(RAW,)):
        workloads = [WORKLOADS[name] for name in names]
        readings = [
            SimpleNamespace(raw=raw.copy, observation=stage.parse(raw), cell=SimpleNamespace(version=f"v1.3{number}.0"))
            for number, raw in enumerate(raws, start=1)
        ]
        titles = {make_pod_name(workload): workload.title for workload in workloads}
        code = images.show(workloads, titles, {"watch": readings})
        return code, capsys.readouterr().out

    return run


def test_the_default_is_that_the_lab_cannot_tell():
    assert (Assessment().outcome, Assessment().exit_code) == (Outcome.UNKNOWN, 3)


@pytest.mark.parametrize(
    ("name", "outcome", "causes"),
    [
        ("wrong-port", Outcome.NOT_READY, [Cause.FAILING_PROBE]),
        ("unused", Outcome.READY, [Cause.PROBE_NOT_SEEN]),
        ("used", Outcome.READY, []),
        ("late", Outcome.FAILED, [Cause.DEADLINE]),
        ("migrate", Outcome.NOT_READY, [Cause.KEPT_RUNNING]),
        ("preloaded", Outcome.FAILED, [Cause.OOM_KILL]),
        ("database", Outcome.FAILED, [Cause.PROBE_KILL, Cause.JOB_COMPLETES]),
        ("tools", Outcome.FAILED, [Cause.ERROR_EXIT, Cause.IGNORED_SUB_PATH]),
    ],
)
def test_the_outcome_and_its_evidence(name, outcome, causes):
    assessment = judge(name)
    assert (assessment.outcome, list_causes(assessment)) == (outcome, causes)


@pytest.mark.parametrize("status", ["False", "Unknown"])
def test_ready_containers_do_not_make_a_pod_ready(status):
    raw = edit("used", {"status.conditions": [{"type": "Ready", "status": status}]})
    assert judge("used", raw).outcome is Outcome.UNKNOWN


def test_a_readiness_gate_is_named():
    raw = edit("used", {"status.conditions": [], "spec.readinessGates": [{"conditionType": "example.com/a"}]})
    assert list_causes(judge("used", raw)) == [Cause.READINESS_GATE]


def test_a_job_that_only_runs_has_not_completed():
    assessment = judge("used", is_job=True)
    assert (assessment.exit_code, list_causes(assessment)) == (3, [Cause.UNFINISHED])


@pytest.mark.parametrize(
    ("deadline_s", "turns", "outcome"),
    [(5, 1, Outcome.FAILED), (17, 1, Outcome.UNKNOWN), (120, 1, Outcome.COMPLETED), (120, 10, Outcome.UNKNOWN)],
)
def test_a_job_is_judged_by_its_deadline(deadline_s, turns, outcome):
    assert judge("late", deadline_s=deadline_s, turns=turns).outcome is outcome


@pytest.mark.matrix
@pytest.mark.parametrize("is_job", [False, True])
@pytest.mark.parametrize(
    ("phase", "reason", "exit_code"),
    [
        ("Running", "PodCompleted", 0),
        ("Pending", "PodCompleted", 0),
        ("Running", "ContainersNotReady", 3),
        ("Failed", "PodCompleted", 3),
    ],
)
def test_the_ready_condition_shows_a_completion_before_the_phase_does(is_job, phase, reason, exit_code):
    ready = {"type": "Ready", "status": "False", "reason": reason}
    raw = edit("late", {"status.phase": phase, "status.conditions": [ready]})
    assert judge("late", raw, is_job=is_job, deadline_s=None).exit_code == exit_code


def test_a_container_that_always_restarts_has_not_completed():
    raw = edit("late", {"spec.restartPolicy": "Always", "status.phase": "Running", "status.conditions": []})
    assessment = decide(read_pod("late", raw), Expectations())
    assert (assessment.exit_code, list_causes(assessment)) == (1, [Cause.COMING_RESTART])


@pytest.mark.parametrize("name", ["wrong-port", "late"])
def test_a_starved_node_is_not_blamed_on_a_probe_or_a_deadline(name):
    raw = starve(RAW, json.loads(RAW["controller-1.json"])["snapshots"][0]["wall"], lambda time_s: True)
    assert judge(name, raw).outcome is Outcome.UNKNOWN


def test_a_container_that_got_its_stop_signal_is_not_ready_although_the_event_was_dropped():
    pod = read_pod("used")
    container = pod.containers["httpd"]
    signal = Event(kind=Kind.SIGNALLED, time_s=pod.end_s, pod="", uid="", container_id=container.status.id)
    assessment = decide(replace(pod, containers={**pod.containers, "httpd": replace(container, events=[signal])}))
    assert (assessment.exit_code, list_causes(assessment)) == (1, [Cause.BEING_KILLED])


@pytest.mark.parametrize("phase", ["Succeeded", "Running"])
@pytest.mark.parametrize(("deadline_s", "cause"), [(5, Cause.DEADLINE), (None, Cause.JOB_COMPLETES)])
def test_a_job_completes_after_a_restart_only_within_its_deadline(deadline_s, cause, phase):
    raw = edit(
        "late", {"spec.restartPolicy": "OnFailure", "status.containerStatuses.0.restartCount": 1, "status.phase": phase}
    )
    assert list_causes(judge("late", raw, deadline_s=deadline_s))[-1] is cause


def test_a_pod_on_the_nodes_network_shows_no_load():
    watch = parse_round(edit("used", {"spec.hostNetwork": True}))
    assert not watch.list_idle(make_pod_name(WORKLOADS["used"]))["httpd"].is_counted


def test_a_pod_that_is_ready_for_less_than_its_minimum_says_so():
    assert Cause.NOT_YET_AVAILABLE in list_causes(judge("used", min_ready_s=600))
    assert list_causes(judge("used", min_ready_s=5)) == []


@pytest.mark.parametrize(
    ("fields", "unapplied"),
    [
        ({}, ()),
        ({"completions": 1, "suspend": False}, ()),
        ({"activeDeadlineSeconds": "5"}, ("activeDeadlineSeconds",)),
        ({"completions": 4, "parallelism": 2}, ("completions", "parallelism")),
        ({"suspend": True, "podFailurePolicy": {"rules": []}}, ("suspend", "podFailurePolicy")),
    ],
)
def test_fields_that_could_change_the_outcome_are_named(fields, unapplied):
    job = WORKLOADS["migrate"]
    expected = read_expectations(replace(job, owner={**job.owner, "spec": {**job.owner["spec"], **fields}}))
    assert expected.unapplied == unapplied
    assert all(field in describe_outcome(read_pod("late"), decide(read_pod("late"), expected)) for field in unapplied)


def test_an_oom_kill_names_the_pods_limit_and_the_volume(show):
    assert judge("preloaded").indications[0].limit is Limit.POD
    text = " ".join(show("preloaded")[1].split())
    assert "was OOM-killed at the pod's limit" in text
    assert "Memory-backed volume files held 60 MiB" in text


def test_a_probe_comes_with_a_duration_that_outlasts_it(show):
    for name, kill_s in {"wrong-port": 12 * 8, "unused": 120 + 3 * 10}.items():
        assert int(re.search(r"--duration (\d+) watches", " ".join(show(name)[1].split()))[1]) > kill_s


def test_a_watch_that_could_go_on_advises_only_a_duration_beyond_its_limit(show):
    raw = {**RAW, "extension.json": json.dumps({"seconds": 0, "limit_s": 300})}
    assert "--duration 310 watches" in " ".join(show("unused", raws=(raw,))[1].split())


def test_only_a_server_that_served_nothing_but_probes_is_idle():
    idle = {name: list(WATCH.list_idle(make_pod_name(workload))) for name, workload in WORKLOADS.items()}
    assert {name: containers for name, containers in idle.items() if containers} == {"unused": ["httpd"]}


def test_a_low_request_and_a_variable_of_the_nodes_size_are_named(show):
    text = " ".join(show("used", "unused")[1].split())
    assert re.search(r"Container client uses 4\d MiB but requests 8Mi", text)
    assert "$GOMAXPROCS (limits.cpu) gets the node's allocatable amount" in text


def describe_memory(*, peak_mib, used_mib, cache_mib, oom_kills=0, versions=("v1.37.1",)):
    """Return the paragraph about a container with a limit of 128 MiB."""
    name = make_pod_name(WORKLOADS["used"])
    pod = WATCH.pods[name]
    usage = Usage(limit_mib=128, peak_mib=peak_mib, oom_kills=oom_kills, is_exact=True)
    pod = replace(pod, containers={**pod.containers, "client": replace(pod.containers["client"], usage=usage)})
    answers = {}
    for index, version in enumerate(versions):
        sample = Sample(time_s=0, instance="a", used_mib=used_mib + index, cache_mib=cache_mib)
        samples = [replace(sample, time_s=second) for second in range(10)]
        watch = replace(WATCH, pods={name: pod}, samples={(WATCH.stored[name].uid, "client"): samples})
        answers[version] = advice.PodAnswer.from_round(watch, name, read_expectations(WORKLOADS["used"]))
    return advice.describe("Pod used", answers)


def test_a_peak_at_the_limit_that_was_mostly_cache_is_also_given_without_it():
    text = describe_memory(peak_mib=128, used_mib=30, cache_mib=98, versions=("v1.36.5", "v1.37.1"))
    assert re.findall(r"container (\w+) was mostly .*? without caches, it was (\d+) MiB", text) == [("client", "31")]


@pytest.mark.parametrize(
    "memory",
    [
        {"peak_mib": 80, "used_mib": 10, "cache_mib": 70},
        {"peak_mib": 128, "used_mib": 100, "cache_mib": 28},
        {"peak_mib": 128, "used_mib": 10, "cache_mib": 5},
        {"peak_mib": 128, "used_mib": 30, "cache_mib": 98, "oom_kills": 1},
    ],
    ids=["far from the limit", "little cache", "a spike between samples", "killed"],
)
def test_other_peaks_are_not_put_down_to_caches(memory):
    assert "caches" not in describe_memory(**memory)


def test_a_long_log_gets_the_rest_of_the_screen(show):
    identifier = read_pod("preloaded").containers["app"].status.id
    *records, end = RAW["watch-1.jsonl"].splitlines(keepends=True)
    log = [{"kind": "log", "t": 0, "id": identifier, "text": f"line {number}", "tail": True} for number in range(45)]
    raw = {**RAW, "watch-1.jsonl": "".join([*records, *(json.dumps(line) + "\n" for line in log), end])}

    _, screen = show("preloaded", "used", raws=[raw])

    assert 35 <= len(screen.splitlines()) <= 40
    assert "line 44" in screen


def test_a_healthy_pod_has_details_only_with_verbose(show, caplog):
    assert "throttled periods" not in show("used")[1]
    caplog.set_level(logging.DEBUG, "lab")
    assert "throttled periods" in show("used")[1]


def test_a_backoff_limit_of_zero_in_a_custom_workload_is_named():
    job = WORKLOADS["database"]
    custom = replace(job, owner={**job.owner, "apiVersion": "example.com/v1"})
    assert read_expectations(custom).unapplied == ("backoffLimit",)


def test_the_templates_of_one_object_have_distinct_titles():
    twins = [WORKLOADS["used"], replace(WORKLOADS["used"], number=99)]
    assert len(set(choose_titles(twins).values())) == 2


def test_a_job_that_is_kept_running_says_so_although_its_deadline_is_uncertain():
    assert list_causes(judge("migrate", deadline_s=300, turns=99)) == [Cause.KEPT_RUNNING]


def test_a_failing_probe_is_no_survival_beside_a_failed_container():
    name = make_pod_name(WORKLOADS["wrong-port"])
    pod = read_pod("wrong-port")
    both = replace(pod, containers={"other": read_pod("tools").containers["app"], **pod.containers})
    trial = read_trial(replace(WATCH, pods={name: both}), Target(name, "app"), has_pod_limit=False)
    assert not trial.outcome.is_survival


def test_a_peak_is_never_below_a_sample():
    pod = make_pod_name(WORKLOADS["used"])
    key = (WATCH.stored[pod].uid, "client")
    late = replace(WATCH.samples[key][-1], used_mib=300.04)
    assert replace(WATCH, samples={key: [late]}).read_usage(pod, "client").peak_mib == 300.1


def test_only_a_pod_that_may_need_its_peers_gets_the_commands_for_all_pods(capsys):
    alone = WORKLOADS["wrong-port"]
    spec = {"replicas": 3, "podManagementPolicy": "Parallel"}
    member = replace(alone, kind="StatefulSet", owner={**alone.owner, "spec": spec})

    all_pods.show([alone], [WATCH])
    assert capsys.readouterr().out == ""
    all_pods.show([member], [WATCH])
    assert f"{all_pods.DELETE_MEASURED} && kubectl apply -f " in capsys.readouterr().out
