"""Without --duration, the watch goes on until every pod has settled. The pods are those of a real watch."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from lab.core import signals
from lab.core.model import Interrupted
from lab.parsers.events import EVENT_BURST, Probe
from lab.parsers.starvation import LOAD_FILE
from lab.workload_stages.pod_history.timeline import Event, Kind, parse_time
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import Expectations, Peers, read_expectations
from lab.workload_stages.watch.history import History
from lab.workload_stages.watch.outcome import BARE_POD, Outcome, decide
from lab.workload_stages.watch.parser import build_preview
from lab.workload_stages.watch.probes import Life, OpenProbe, ProbeState, find_open_probes
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout import extension, memory, rounds, storage
from labtools.tryout.output import advice
from labtools.tryout.output.cells import build_row
from labtools.tryout.traffic import parse_ports
from tests.helpers.load import starve
from tests.helpers.raw import edit_pod, read_raw
from tests.labtools.manifests import load_workloads

WATCH = read_raw("tests/data/captures/watch/raw")
WATCHED = stage.parse(WATCH).runs[0]
END_S = WATCHED["ready-1"].end_s
READY_S = WATCHED["ready-1"].find_first_s(Kind.READY)
JOB = Expectations(is_job=True)
QUIET = json.dumps({"kind": "start", "asks_for_contention": False})
SAMPLES_START = {"kind": "start", "program": "pod-memory", "version": 1}


def find_pod(name, fields=None):
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", name, fields or {})
    return next(pod for pod in json.loads(raw["pods-1.json"])["items"] if pod["metadata"]["name"] == name)


def write_samples(*records):
    return "".join(json.dumps(record) + "\n" for record in (SAMPLES_START, *records))


def preview(item, events=WATCH["events-1.json"], samples=()):
    raw = WATCH | build_preview([item], events, History(), END_S, 30)
    return rounds.parse_round(raw | {rounds.SAMPLES_FILE: write_samples(*samples, {"kind": "end"})})


def look_at(name, fields=None):
    return preview(find_pod(name, fields)).pods[name]


def is_awaited(pod, expected=BARE_POD):
    watch = rounds.Round(pods={"web": pod}, stored={}, samples={}, duration_s=30, was_cut=False)
    return not extension.has_settled(watch, "web", expected, 270)


def add_event(item, reason, message, **fields):
    """Return the events of the watch with one more warning, about the first container of a pod."""
    events = json.loads(WATCH["events-1.json"])["items"]
    involved = {"kind": "Pod", **{key: item["metadata"][key] for key in ("name", "namespace", "uid")}}
    involved["fieldPath"] = "spec.containers{app}"
    time = datetime.fromtimestamp(END_S - 1, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    event = {"involvedObject": involved, "type": "Warning", "reason": reason, "message": message, "lastTimestamp": time}
    others = [
        other for other in events if other["involvedObject"]["uid"] != involved["uid"] or other["type"] == "Normal"
    ]
    return json.dumps({"items": [*others, event | fields]})


@pytest.mark.parametrize(
    ("reason", "message", "sentence"),
    [
        (
            "FailedPostStartHook",
            "PostStartHook failed",
            "container app was killed after its postStart hook failed; the pod has completed all the same",
        ),
        (
            "Killing",
            "Container app failed liveness probe",
            "container app was killed after its liveness probe failed; the pod has completed all the same",
        ),
        ("Evicted", "Its volume is full.", "Evicted: Its volume is full."),
    ],
)
def test_a_killed_task_that_exits_with_code_0_has_failed(reason, message, sentence):
    item = find_pod("sidecar-11")
    pod = preview(item, add_event(item, reason, message)).pods["sidecar-11"]
    assert (decide(pod).outcome, describe_outcome(pod)) == (Outcome.FAILED, sentence)


@pytest.mark.parametrize("name", [name for name, pod in WATCHED.items() if pod.status])
def test_a_look_during_the_watch_agrees_with_its_end(name):
    during, after = ((decide(pod).is_good, is_awaited(pod)) for pod in (look_at(name), WATCHED[name]))
    assert during == after


@pytest.mark.parametrize(
    ("name", "expected", "is_unsettled"),
    [
        ("ready-1", Expectations(), False),
        ("ready-1", JOB, True),
        ("ready-1", Expectations(is_one_off=True), True),
        ("ready-1", replace(JOB, deadline_s=5), False),
        ("ready-1", replace(JOB, deadline_s=300, turns=99), True),
        ("crash-loop-3", Expectations(), False),
        ("oom-4", JOB, False),
        ("never-ready-7", Expectations(), True),
        ("was-ready-8", Expectations(), True),
        ("init-hangs-10", Expectations(), True),
        ("sidecar-11", JOB, False),
    ],
)
def test_only_a_pod_that_has_not_settled_is_awaited(name, expected, is_unsettled):
    assert is_awaited(look_at(name), expected) == is_unsettled


@pytest.mark.parametrize(
    ("policy", "own_policy", "must_complete"),
    [
        ("Never", None, True),
        ("OnFailure", None, True),
        ("Always", None, False),
        (None, None, False),
        ("Never", "Always", False),
    ],
)
def test_a_pod_that_never_restarts_by_itself_is_meant_to_complete(tmp_path, policy, own_policy, must_complete):
    spec = {"restartPolicy": policy, "containers": [{"name": "app", "image": "app", "restartPolicy": own_policy}]}
    file = tmp_path / "pod.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "batch"}, "spec": spec}))
    (workload,) = load_workloads(str(file))
    assert read_expectations(workload).must_complete == must_complete


@pytest.mark.parametrize(
    ("reason", "message", "is_unsettled"),
    [
        ("CreateContainerConfigError", 'secret "database" not found', False),
        ("CreateContainerError", "context deadline exceeded", True),
        ("ContainerCreating", "", True),
    ],
)
def test_a_container_that_the_kubelet_refuses_to_create_is_not_awaited(reason, message, is_unsettled):
    status = {
        "name": "app",
        "ready": False,
        "restartCount": 0,
        "state": {"waiting": {"reason": reason, "message": message}},
    }
    pod = look_at("never-ready-7", {"status.phase": "Pending", "status.containerStatuses": [status]})
    assert is_awaited(pod) == is_unsettled


def test_the_event_of_a_failed_hook_decides_before_the_status_does():
    status = {"name": "app", "ready": False, "restartCount": 0, "state": {"waiting": {"reason": "ContainerCreating"}}}
    item = find_pod("never-ready-7", {"status.phase": "Pending", "status.containerStatuses": [status]})
    pod = preview(item, add_event(item, "FailedPostStartHook", "PostStartHook failed")).pods["never-ready-7"]

    assert decide(pod).outcome is Outcome.FAILED
    assert describe_outcome(pod) == "container app was killed after its postStart hook failed"
    assert is_awaited(pod), "only the status has the output"


def test_the_output_of_a_failed_hook_outlasts_the_status_that_had_it():
    waiting = {"reason": "PostStartHookError", "message": "Exec lifecycle hook failed: no registry"}
    status = {"name": "app", "ready": False, "restartCount": 0, "state": {"waiting": waiting}}
    history = History()
    history.add([find_pod("never-ready-7", {"status.containerStatuses": [status]})])
    events = add_event(find_pod("never-ready-7"), "FailedPostStartHook", "PostStartHook failed")
    pod = stage.parse(WATCH | {"history-1.json": history.format(), "events-1.json": events}).runs[0]["never-ready-7"]

    assert "app: Exec lifecycle hook failed: no registry" in stage.list_remarks(pod)
    assert not is_awaited(pod)


@pytest.mark.parametrize(
    ("find_mib", "is_leak"),
    [
        (lambda second: 10 + 20 * (second // 15), True),
        (lambda second: 20 + second + 5 * (second % 7), True),
        (lambda second: 20 + 10 * (second % 5), False),
        (lambda second: min(100, 20 * second), False),
    ],
    ids=["steps", "a leak under a sawtooth", "a sawtooth", "a start"],
)
def test_the_trend_of_a_leak_reaches_the_limit_at_every_look(find_mib, is_leak):
    samples = [
        memory.Sample(time_s=second, instance="a", used_mib=find_mib(second), cache_mib=0) for second in range(80)
    ]
    assert {bool(memory.find_exhausting(samples[:end], 128, 300 - end)) for end in range(31, 80)} == {is_leak}


@pytest.mark.parametrize(
    ("find_mib", "limit_mib", "is_reached"),
    [
        (lambda second: 5 + second, 300, True),
        (lambda second: 5 + second, 310, False),
        (lambda second: 5 + second + (50 if second % 5 == 4 else 0), 300, True),
        (lambda second: 5 + 8 * max(0, second - 26), 128, True),
    ],
    ids=["just in time", "just too late", "under peaks", "a late rise"],
)
def test_a_leak_is_extrapolated_at_its_real_rate(find_mib, limit_mib, is_reached):
    samples = [
        memory.Sample(time_s=second, instance="a", used_mib=find_mib(second), cache_mib=0) for second in range(30)
    ]
    assert bool(memory.find_exhausting(samples, limit_mib, 270)) == is_reached


@pytest.mark.parametrize(("loaded_s", "has_settled"), [(0, True), (4, False)])
def test_what_a_server_loads_before_it_is_ready_is_no_leak(loaded_s, has_settled):
    item = find_pod("ready-1", {"spec.containers.0.resources": {"limits": {"memory": "128Mi"}}})
    sample = {"kind": "sample", "cache": 0, "uid": item["metadata"]["uid"], "container": "app", "id": "app"}
    levels_mib = {second: 62 if second > loaded_s else 2 for second in range(-40, 32)}
    samples = [sample | {"t": READY_S + second, "used": mib << 20} for second, mib in levels_mib.items()]

    assert extension.has_settled(preview(item, samples=samples), "ready-1", BARE_POD, 228) == has_settled


@pytest.mark.parametrize("ready_s", [27, 30, 32])
def test_too_few_samples_since_readiness_do_not_hide_a_leak(ready_s):
    samples = [
        memory.Sample(time_s=second, instance="a", used_mib=10 + 20 * (second // 18), cache_mib=0)
        for second in range(32)
    ]
    assert memory.find_exhausting(samples, 128, 268, ready_s)


def test_the_answer_after_an_interrupted_wait_names_the_leak_that_was_awaited():
    item = find_pod("ready-1", {"spec.containers.0.resources": {"limits": {"memory": "128Mi"}}})
    sample = {"kind": "sample", "cache": 0, "uid": item["metadata"]["uid"], "container": "app", "id": "app"}
    levels_mib = [20 + second + 5 * (second % 7) for second in range(37)]
    samples = [sample | {"t": READY_S + second, "used": mib << 20} for second, mib in enumerate(levels_mib)]
    watch = replace(preview(item, samples=samples), extended_s=7)

    assert not extension.has_settled(watch, "ready-1", BARE_POD, 260)
    (caveat,) = advice._iter_memory_caveats(watch, "ready-1", decide(watch.pods["ready-1"]))
    assert caveat.startswith("its memory is rising towards its limit")


@pytest.mark.parametrize(("age_s", "count", "is_unsettled"), [(1, 1, True), (10, 1, False), (15, EVENT_BURST, True)])
def test_a_liveness_probe_that_cannot_run_yet_has_not_been_judged(age_s, count, is_unsettled):
    probe = {"exec": {"command": ["/tmp/check"]}, "periodSeconds": 3}
    item = find_pod("ready-1", {"spec.containers.0.livenessProbe": probe})
    message = "Liveness probe errored and resulted in unknown state: stat /tmp/check: no such file or directory"
    moment = datetime.fromtimestamp(END_S - age_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    pod = preview(item, add_event(item, "Unhealthy", message, lastTimestamp=moment, count=count)).pods["ready-1"]

    assert is_awaited(pod) == is_unsettled
    assert describe_outcome(pod).endswith(
        "watched, but a probe of container app could not run, and the kubelet ignored that"
    )
    assert decide(pod).awaited == [], "no duration is advised"


@pytest.mark.parametrize(
    ("probe", "after_ready_s", "is_plain"), [("Startup", -2, True), ("Readiness", -2, True), ("Readiness", 5, False)]
)
def test_the_error_of_a_probe_that_has_since_passed_is_no_reservation(probe, after_ready_s, is_plain):
    item = find_pod("ready-1")
    time_s = READY_S + after_ready_s
    moment = datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    message = f"{probe} probe errored and resulted in unknown state: stat /tmp/check: no such file or directory"
    pod = preview(item, add_event(item, "Unhealthy", message, lastTimestamp=moment)).pods["ready-1"]

    assert pod.containers["app"].find(Kind.PROBE_ERROR)
    assert decide(pod).is_plain == is_plain


def test_a_starved_node_does_not_hide_a_failed_hook():
    events = add_event(find_pod("never-ready-7"), "FailedPostStartHook", "PostStartHook failed")
    pod = stage.parse(starve(WATCH | {"events-1.json": events}, END_S)).runs[0]["never-ready-7"]
    assert describe_outcome(pod) == "container app was killed after its postStart hook failed"


def test_a_readiness_gate_and_a_kill_that_missing_peers_may_excuse_are_not_awaited():
    gated = {"spec.readinessGates": [{"conditionType": "example.com/a"}], "status.conditions": []}
    assert not is_awaited(look_at("ready-1", gated))
    assert not is_awaited(look_at("probe-5"), Expectations(pods=3, peers=Peers.NAMED))


@pytest.mark.parametrize(
    ("owner", "limit", "mib_per_s", "is_unsettled"),
    [
        ("spec.containers.0", "64Mi", 1, True),
        ("spec", "64Mi", 1, True),
        ("spec.containers.0", "1Gi", 1, False),
        ("spec.containers.0", "64Mi", 0, False),
        ("spec.containers.0", "0", 1, False),
    ],
)
def test_memory_is_awaited_if_its_trend_reaches_the_limit_within_the_watch(owner, limit, mib_per_s, is_unsettled):
    item = find_pod("ready-1", {"spec.containers.0.resources": {}, f"{owner}.resources": {"limits": {"memory": limit}}})
    samples = []
    for second in range(30):
        usage = {"kind": "sample", "t": READY_S + second, "used": (5 + second * mib_per_s) << 20, "cache": 0}
        samples += [usage | {"uid": item["metadata"]["uid"], "container": name, "id": name} for name in ("app", "")]
    watch = preview(item, samples=samples)

    assert extension.has_settled(watch, "ready-1", Expectations(), 270) != is_unsettled
    state = extension.describe_wait(watch, "ready-1", decide(watch.pods["ready-1"]), 270)
    assert (state == "its memory is rising towards its limit: 24 to 34 MiB in the last 10 s") == is_unsettled


def test_a_failing_liveness_probe_is_awaited_after_the_loss_of_readiness():
    pod = WATCHED["was-ready-8"]
    probe = OpenProbe(probe=Probe.LIVENESS, state=ProbeState.FAILING, since_s=END_S, decided_s=END_S + 40)
    hung = replace(pod, containers={"app": replace(pod.containers["app"], open_probes=[probe])})

    assert is_awaited(hung)
    assert "the liveness probe of container app is failing" in describe_outcome(hung)


def test_a_failing_liveness_probe_is_awaited_although_its_kill_would_come_after_the_limit():
    """A high failureThreshold often stands in for a startup probe, so the next result may be a pass."""
    pod = WATCHED["ready-1"]
    spec = {"livenessProbe": {"tcpSocket": {"port": 80}, "failureThreshold": 30}}
    failure = Event(kind=Kind.PROBE_FAILED, time_s=END_S - 1, pod="", uid="", probe=Probe.LIVENESS)
    life = Life(started_s=pod.started_s, ready_s=pod.started_s, end_s=END_S, has_dropped_events=False)
    container = replace(pod.containers["app"], open_probes=find_open_probes(spec, [failure], life))
    failing = replace(pod, containers={"app": container})

    assert decide(failing).indications[0].needed_s > extension.LIMIT_S
    assert is_awaited(failing)


def write_rounds(*starts_s, end="no resources are starved"):
    """Return the log of the eviction manager's rounds, the newest first."""
    line = '{:.6f} node kubelet[1]: I0101 00:00:00.0 1 eviction_manager.go:1] "Eviction manager: {}"\n'
    return "".join(
        line.format(time_s + 1, end) + line.format(time_s, "synchronize housekeeping") for time_s in starts_s
    )


def extend(monkeypatch, find_at, checked_s=-2, is_last=True, load=QUIET, history=None):
    """Return the seconds that the extension waits, and its lines. ``find_at`` gives the pod after so many seconds."""
    sleeps = []
    lines = []
    monkeypatch.setattr("time.sleep", sleeps.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(sleeps))
    monkeypatch.setattr(extension, "make_pod_name", lambda workload: workload.name)
    monkeypatch.setattr(extension, "read_expectations", lambda workload: Expectations())
    monkeypatch.setattr(storage, "read_log", lambda ctx: write_rounds(END_S + checked_s))
    monkeypatch.setattr(rounds.SampleReader, "read", lambda self, ctx: write_samples({"kind": "end"}))
    name = find_at(0)["metadata"]["name"]
    context = SimpleNamespace(
        experiment=SimpleNamespace(get_settings=lambda _: SimpleNamespace(duration_s=30)),
        kubectl=SimpleNamespace(raw=lambda _: WATCH["events-1.json"]),
        cluster=SimpleNamespace(check_processes=lambda: None, texts=WATCH),
        host=SimpleNamespace(run=lambda command: SimpleNamespace(stdout=str(END_S + sum(sleeps)))),
        find_pods=lambda _: {name: find_at(sum(sleeps))},
        load=SimpleNamespace(format=lambda: load),
        progress=lines.append,
    )
    waiting = extension.Extension([SimpleNamespace(name=name, title="Pod web")])
    waiting(context, [name], history or History(), is_last)
    assert waiting.seconds == sum(sleeps)
    return waiting.seconds, lines


def test_a_healthy_pod_is_not_watched_longer(monkeypatch):
    assert extend(monkeypatch, lambda seconds: find_pod("ready-1")) == (0, [])


@pytest.mark.parametrize("is_last", [False, True])
def test_the_phase_of_a_completed_pod_is_awaited(monkeypatch, is_last):
    """Until then, the pod counts against a quota that the pods after a Helm hook may need."""

    def find_completed(seconds):
        without_sidecar = {"spec.initContainers": [], "status.initContainerStatuses": []}
        return find_pod("sidecar-11", {**without_sidecar, "status.phase": "Running" if seconds < 6 else "Succeeded"})

    seconds, (line,) = extend(monkeypatch, find_completed, is_last=is_last)
    assert seconds == 6
    assert line.startswith("Pod web: it has completed, and the kubelet has not set its phase yet; waiting")


@pytest.mark.exhaustive
def test_the_wait_is_announced_once_and_ends_at_the_limit(monkeypatch):
    seconds, (line,) = extend(monkeypatch, lambda seconds: find_pod("init-hangs-10"))
    assert seconds == extension.LIMIT_S
    assert line.startswith("Pod web: init container setup still runs")


def test_the_wait_sees_the_starvation_that_the_answer_will(monkeypatch):
    """Otherwise, it would stop at a kill that the answer then excuses."""
    monkeypatch.setattr(extension, "LIMIT_S", 20)
    assert extend(monkeypatch, lambda seconds: find_pod("probe-5")) == (0, [])
    seconds, (line,) = extend(monkeypatch, lambda seconds: find_pod("probe-5"), load=starve(WATCH, END_S)[LOAD_FILE])
    assert seconds == extension.LIMIT_S
    assert "the node was starved" in line


def test_an_interruption_ends_the_wait_and_leaves_time_for_the_answer(monkeypatch):
    def find_at(seconds):
        if seconds >= 10:
            raise Interrupted("stopped by SIGINT")
        return find_pod("init-hangs-10")

    monkeypatch.setattr(signals, "_grace", signals._Grace())
    seconds, _ = extend(monkeypatch, find_at)
    assert (seconds, signals.compute_grace_s()) == (10, extension.ANSWER_S)


def test_samples_are_read_once_and_only_as_whole_lines():
    written = write_samples({"kind": "ports", "uid": "uid", "ports": [80]})
    lengths = iter([len(written) - 5, len(written)])

    def run(command):
        start = int(command.argv[1].removeprefix("--bytes=+")) - 1
        return SimpleNamespace(stdout=written[start : next(lengths)])

    reader = rounds.SampleReader()
    context = SimpleNamespace(host=SimpleNamespace(run=run))
    assert parse_ports(reader.read(context)) == {}
    assert parse_ports(reader.read(context))["uid"].all == [80]


def test_a_pod_that_is_ready_late_is_then_watched_for_the_usual_time(monkeypatch):
    moment = datetime.fromtimestamp(END_S + 20, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    ready = {
        "status.containerStatuses.0.ready": True,
        "status.conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": moment}],
    }
    seconds, _ = extend(monkeypatch, lambda seconds: find_pod("never-ready-7", ready if seconds >= 20 else {}))
    assert 30 <= END_S + seconds - parse_time(moment) <= 30 + extension.INTERVAL_S


def test_a_pod_that_has_only_just_become_ready_again_is_watched_for_the_usual_time(monkeypatch):
    def write_status(is_ready, seconds):
        moment = datetime.fromtimestamp(END_S + seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": moment}
        return {"status.containerStatuses.0.ready": is_ready, "status.conditions": [condition]}

    def find_at(seconds):
        since_s = max(change_s for change_s in (0, 4, 20) if change_s <= seconds)
        return find_pod("ready-1", write_status(since_s != 4, since_s))

    history = History()
    history.add([find_pod("ready-1", write_status(False, -5))])
    seconds, _ = extend(monkeypatch, find_at, history=history)
    assert 49 <= seconds <= 50 + extension.INTERVAL_S


def delay_liveness(delay_s, failures=3):
    probe = {"tcpSocket": {"port": 80}, "initialDelaySeconds": delay_s, "failureThreshold": failures}
    return lambda seconds: find_pod("ready-1", {"spec.containers.0.livenessProbe": probe})


@pytest.mark.matrix
@pytest.mark.parametrize("failures", [3, 30])
def test_a_ready_pod_is_watched_until_its_delayed_liveness_probe_has_run(monkeypatch, failures):
    """After 30 failures, the kill would come beyond the limit of the watch."""
    seconds, (line,) = extend(monkeypatch, delay_liveness(120, failures))
    assert 130 < END_S + seconds - WATCHED["ready-1"].started_s < 140
    assert "the liveness probe of container app may not have run yet; waiting" in line


@pytest.mark.parametrize(("delay_s", "is_last"), [(600, True), (120, False)])
def test_a_liveness_probe_beyond_the_limit_or_before_a_hook_is_not_awaited(monkeypatch, delay_s, is_last):
    assert extend(monkeypatch, delay_liveness(delay_s), is_last=is_last) == (0, [])


LIMITED = {"spec.volumes": [{"name": "data", "emptyDir": {"sizeLimit": "5Mi"}}]}


def test_a_pod_without_a_limit_does_not_wait_for_the_check_of_its_disk_usage(monkeypatch):
    assert extend(monkeypatch, lambda seconds: find_pod("ready-1"), checked_s=40) == (0, [])


def test_the_watch_lasts_until_the_kubelet_has_checked_the_disk_usage(monkeypatch):
    seconds, (line,) = extend(monkeypatch, lambda seconds: find_pod("ready-1", LIMITED), checked_s=40)
    assert 41 <= seconds <= 41 + extension.INTERVAL_S
    assert "the kubelet has not checked its disk usage yet; waiting" in line


@pytest.mark.parametrize(
    ("start_s", "end", "is_checked"),
    [
        (20, "no resources are starved", True),
        (20, "attempting to reclaim", True),
        (5, "no resources are starved", False),
        (20, "pods evicted, waiting for pod to be cleaned up", False),
    ],
)
def test_only_a_whole_round_after_a_measurement_is_a_check(start_s, end, is_checked):
    pod = look_at("ready-1", LIMITED)
    raw = WATCH | {storage.FILE: write_rounds(pod.started_s + start_s, end=end)}
    assert (storage.find_due_s(pod, raw) is None) == is_checked


@pytest.mark.parametrize(
    ("fields", "is_awaited"),
    [
        ({"spec.containers.0.resources": {"limits": {"ephemeral-storage": "5Mi"}}}, True),
        ({"spec.containers.0.resources": {"requests": {"ephemeral-storage": "5Mi"}}}, False),
        ({"spec.volumes": [{"name": "ephemeral-storage", "emptyDir": {}}]}, False),
    ],
)
def test_only_a_limit_needs_a_check_of_disk_usage(fields, is_awaited):
    pod = look_at("ready-1", fields)
    assert (storage.find_due_s(pod, WATCH | {storage.FILE: ""}) is not None) == is_awaited


def test_an_eviction_that_has_begun_ends_the_wait():
    item = find_pod("ready-1")
    pod = preview(item, add_event(item, "Evicted", "Too much. ")).pods["ready-1"]

    assert (decide(pod).outcome, describe_outcome(pod)) == (Outcome.FAILED, "Evicted: Too much.")


@pytest.mark.parametrize("probe", [Probe.STARTUP, Probe.READINESS])
@pytest.mark.parametrize(
    ("result", "is_broken"),
    [
        ("errored and resulted in unknown state: stat /tmp/check: no such file or directory", True),
        ("errored and resulted in unknown state: rpc error: code = DeadlineExceeded", False),
        ("failed: not yet", False),
    ],
)
def test_a_probe_that_cannot_run_yet_is_named_and_awaited(probe, result, is_broken):
    fields = {
        f"spec.containers.0.{probe}Probe": {"exec": {"command": ["/tmp/check"]}},
        "status.containerStatuses.0.started": probe is Probe.READINESS,
    }
    item = find_pod("never-ready-7", fields)
    events = add_event(item, "Unhealthy", f"{probe.capitalize()} probe {result}", count=5)
    pod = preview(item, events).pods["never-ready-7"]

    assert is_awaited(pod)
    assert (f"the {probe} probe of container app has not been able to run so far" in describe_outcome(pod)) == is_broken
    watch = rounds.Round(pods={"web": pod}, stored={}, samples={}, duration_s=30, was_cut=False)
    assert (build_row(watch, "web", "app", decide(pod))[0].text == "probe error") == is_broken


@pytest.mark.parametrize(
    ("listening", "outcome"), [([80], Outcome.FAILED), ([8080], Outcome.UNKNOWN), ([], Outcome.UNKNOWN)]
)
def test_a_starved_node_does_not_excuse_a_probe_of_the_wrong_port(listening, outcome):
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", "probe-5", {"spec.containers.0.livenessProbe": {"httpGet": {"port": 8080}}})
    records = [
        {"kind": "start", "program": "pod-memory", "version": 1},
        {"kind": "ports", "uid": find_pod("probe-5")["metadata"]["uid"], "ports": listening},
        {"kind": "end"},
    ]
    raw[rounds.SAMPLES_FILE] = "\n".join(map(json.dumps, records))
    assert decide(rounds.parse_round(starve(raw, END_S)).pods["probe-5"]).outcome is outcome


@pytest.mark.parametrize(("listening", "is_named"), [([80], True), ([80, 8080], False), ([], False)])
def test_a_probed_port_on_which_the_pod_never_listened_is_named(listening, is_named):
    raw = dict(WATCH)
    fields = {
        "spec.containers.0.ports": [{"name": "http", "containerPort": 8080}],
        "spec.containers.0.livenessProbe": {"httpGet": {"port": "http"}},
    }
    edit_pod(raw, "pods-1.json", "probe-5", fields)
    records = [{"kind": "start", "program": "pod-memory", "version": 1}]
    records += [{"kind": "ports", "uid": "uid", "ports": [port]} for port in listening]
    ports = parse_ports("\n".join(map(json.dumps, [*records, {"kind": "end"}])))
    pod = replace(stage.parse(raw).runs[0]["probe-5"], ports=ports["uid"].all if ports else ())

    assert ("app is probed on port 8080, but the pod listened only on 80" in stage.list_remarks(pod)) == is_named


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("result", "is_excused"),
    [
        ("failed: HTTP probe failed with statuscode: 404", False),
        ("errored and resulted in unknown state: stat /tmp/check: no such file or directory", False),
        ('failed: Get "https://10.0.0.2:80/": http: server gave HTTP response to HTTPS client', False),
        ('failed: Get "http://10.0.0.2:80/": net/http: malformed HTTP response "-ERR"', False),
        ("failed: sh: curl: not found", False),
        ("failed: HTTP probe failed with statuscode: 503", True),
        ('failed: Get "http://10.0.0.2:80/": context deadline exceeded', True),
        ("failed: dial tcp 10.0.0.2:80: connect: connection refused", True),
    ],
)
def test_a_starved_node_and_missing_peers_excuse_only_what_they_can_cause(result, is_excused):
    events = add_event(find_pod("never-ready-7"), "Unhealthy", f"Readiness probe {result}")
    raw = WATCH | {"events-1.json": events}
    starved = stage.parse(starve(raw, END_S)).runs[0]["never-ready-7"]
    member = stage.parse(raw).runs[0]["never-ready-7"]
    outcome = Outcome.UNKNOWN if is_excused else Outcome.NOT_READY

    assert decide(starved).outcome is outcome
    assert decide(member, Expectations(pods=3, peers=Peers.NAMED)).outcome is outcome


@pytest.mark.parametrize(
    ("result", "outcome"),
    [("connect: connection refused", Outcome.NOT_READY), ("i/o timeout", Outcome.UNKNOWN)],
)
def test_ten_starved_seconds_excuse_a_timeout_but_not_minutes_of_a_closed_port(result, outcome):
    item = find_pod("never-ready-7")
    events = add_event(item, "Unhealthy", f"Readiness probe failed: dial tcp 10.0.0.2:8080: {result}")
    end_s = END_S + 180
    raw = starve(WATCH, end_s, lambda time_s: end_s - 10 < time_s)
    files = build_preview([item], events, History(), end_s, 30)
    files[rounds.SAMPLES_FILE] = write_samples({"kind": "end"})

    assert decide(rounds.parse_round(raw | files).pods["never-ready-7"]).outcome is outcome


@pytest.mark.parametrize(("later_s", "outcome"), [(0, Outcome.UNKNOWN), (200, Outcome.NOT_READY)])
def test_a_readiness_probe_has_failed_although_the_startup_probe_has_used_up_the_events(later_s, outcome):
    startup = {"tcpSocket": {"port": 80}, "periodSeconds": 1, "failureThreshold": 120}
    item = find_pod("never-ready-7", {"spec.containers.0.startupProbe": startup})
    events = add_event(item, "Unhealthy", "Startup probe failed: connection refused", count=EVENT_BURST)
    pod = preview(item, events).pods["never-ready-7"]

    assert decide(replace(pod, end_s=END_S + later_s)).outcome is outcome


@pytest.mark.parametrize(("loopback", "is_named"), [([[8080], [8080]], True), ([[8080], []], False)])
def test_a_probed_port_that_is_open_only_on_the_loopback_address_is_named(loopback, is_named):
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", "probe-5", {"spec.containers.0.livenessProbe": {"httpGet": {"port": 8080}}})
    uid = find_pod("probe-5")["metadata"]["uid"]
    records = [{"kind": "ports", "uid": uid, "ports": [8080], "loopback": ports} for ports in loopback]
    raw[rounds.SAMPLES_FILE] = write_samples(*records, {"kind": "end"})
    pod = rounds.parse_round(starve(raw, END_S)).pods["probe-5"]

    assert (f"app is probed on port 8080, {stage.ONLY_LOOPBACK}" in stage.list_remarks(pod)) == is_named
    assert decide(pod).outcome is (Outcome.FAILED if is_named else Outcome.UNKNOWN)


def test_the_404_of_another_probe_does_not_blame_a_kill_on_a_starved_node():
    item = find_pod("probe-5")
    added = json.loads(add_event(item, "Unhealthy", "Readiness probe failed: HTTP probe failed with statuscode: 404"))
    events = json.dumps({"items": [*json.loads(WATCH["events-1.json"])["items"], added["items"][-1]]})
    pod = stage.parse(starve(WATCH | {"events-1.json": events}, END_S)).runs[0]["probe-5"]
    assert decide(pod).outcome is Outcome.UNKNOWN
