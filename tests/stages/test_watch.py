"""The watch stage: its parser, reports, wait and node script."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.cli.try_images import choose_exit_code
from lab.experiment.secrets import Masker
from lab.stages.watch import collect, stage
from lab.stages.watch.observation import parse, view
from tests.captures_helper import read_tables

RUNNING = {"running": {}}
WAITING = {"waiting": {"reason": "PodInitializing"}}


def terminated(code=0, reason="Completed"):
    return {"terminated": {"exitCode": code, "reason": reason, "containerID": "containerd://a"}}


def build_status(state, instance="a", **fields):
    status = {"name": "app", "state": state, "ready": state == RUNNING, "restartCount": 0}
    return status | ({"containerID": f"containerd://{instance}"} if instance else {}) | fields


def build_pod(status, name="web", **fields):
    return {
        "metadata": {"name": name, "namespace": "lab", "uid": name},
        "spec": {"containers": [{"name": "app"}]},
        "status": {"containerStatuses": [status], **fields},
    }


def build_records(instance="a", mib=10, text="n=1", **fields):
    counters = {"peak": mib << 20, "nr_throttled": 2, "nr_periods": 5, "oom_kill": 0, "final": True}
    return [
        {"kind": "cgroup", "uid": "web", "container": "app", "id": instance, **counters, **fields},
        {"kind": "instance", "id": instance, "started_ns": 10**9, "finished_ns": 1_250_000_000},
        {"kind": "log", "id": instance, "text": text, "tail": True},
    ]


def observe(*runs, neighbour=None, other_ticks=0, events=()):
    windows = [{"repetition": index + 1, "pods": ["web"]} for index in range(len(runs))]
    plan = {"windows": windows, "containers": {"web": ["app"]}, "duration_s": 5, "engine": "user-mode"}
    raw = {"plan.json": json.dumps(plan | {"neighbour": neighbour and "busy"})}
    snapshots = [
        {"wall": wall, "control_plane_s": {}, "node_s": 0, "stat": f"cpu {wall * other_ticks} 0 0 0 0 0 0 0"}
        for wall in (0, 1)
    ]
    for number, (status, records) in enumerate(filter(None, runs), start=1):
        lines = [{"kind": "start", "program": "pod-watch", "version": 1}, *records, {"kind": "end"}]
        pods = [build_pod(status), build_pod(build_status(neighbour or RUNNING, "n"), "busy")]
        raw[f"watch-{number}.jsonl"] = "\n".join(map(json.dumps, lines))
        raw[f"pods-{number}.json"] = json.dumps({"items": pods})
        raw[f"events-{number}.json"] = json.dumps({"items": events})
        raw[f"controller-{number}.json"] = json.dumps({"not_created": {}, "snapshots": snapshots})
    return parse(raw)


def read(watched, *keys):
    return [view(watched)["pods"]["web"]["containers"]["app"][key] for key in keys]


def test_a_restart_shows_the_last_termination_and_the_highest_peak():
    status = build_status(RUNNING, "b", restartCount=1, lastState=terminated(3, "Error"))
    current = build_records("b", 50, "n=2", populated=1)
    watched = observe((status, build_records() + current))

    assert read(watched, "ready", "exit_code", "run_s", "log") == [True, 3, 0.25, {"n": 1}]
    assert read(watched, "peak_mib", "throttled_periods") == [50, 4]
    sources = {value.quantity: value.source for value in stage.values(watched)}
    assert (sources["app peak_mib"], sources["app log n"]) == ("watch-1.jsonl:5", "watch-1.jsonl:4")
    assert read_tables(stage, watched)["run_s (unrepresentative)", "web: app"] == "0.25"
    assert read(observe((status, current)), "peak_mib", "log") == [None, None]


def test_a_sampled_peak_is_a_lower_bound():
    watched = observe((build_status(terminated()), build_records(final=False)))
    assert read(watched, "peak_mib", "throttled_periods", "oom_kills") == [None] * 3
    assert "at least 10 MiB" in stage.notes(watched, {})[-1]


@pytest.mark.parametrize(
    ("reason", "ready"),
    [("ErrImageNeverPull", None), ("ContainerCreating", None), ("CreateContainerConfigError", False)],
)
def test_readiness_is_missing_if_the_node_did_not_start_the_container(reason, ready):
    assert read(observe((build_status({"waiting": {"reason": reason}}, None), [])), "ready") == [ready]


@pytest.mark.parametrize(("kills", "combined"), [((0, 1, 0), None), ((1, 2, 5), 2), ((0, 0, 0), 0)])
def test_a_median_does_not_hide_an_oom_kill(kills, combined):
    runs = [(build_status(terminated()), build_records(oom_kill=count)) for count in kills]
    assert read(observe(*runs), "oom_kills") == [combined]


def test_repetitions():
    runs = [(build_status(terminated(code)), build_records(mib=mib)) for code, mib in ((0, 1), (137, 90), (0, 5))]
    assert read(observe(*runs), "peak_mib", "exit_code", "ready") == [5, None, False]
    assert read(observe(runs[0], None), "peak_mib", "restarts", "log") == [None] * 3


@pytest.mark.parametrize(
    ("state", "ticks", "run_s"), [(RUNNING, 5, 0.25), (RUNNING, 50, None), (terminated(), 5, None)]
)
def test_timings_need_the_neighbour_and_a_quiet_machine(state, ticks, run_s):
    watched = observe((build_status(terminated()), build_records()), neighbour=state, other_ticks=ticks)
    assert read(watched, "run_s", "log", "exit_code") == [run_s, run_s and {"n": 1}, 0]
    assert ("invalid" in stage.notes(watched, {})[-1]) is (run_s is None)


@pytest.mark.parametrize(
    ("status", "cgroup", "code"),
    [
        (build_status(terminated()), {}, 0),
        (build_status(RUNNING), {"populated": 1}, 0),
        (build_status(RUNNING), {"populated": 1, "oom_kill": 1}, 1),
        (build_status(terminated(2, "Error")), {}, 1),
        (build_status(RUNNING, restartCount=1, lastState=terminated()), {"populated": 1}, 1),
        (build_status(RUNNING), {"populated": 0}, 3),
        (build_status(RUNNING, ready=False), {"populated": 1}, 3),
        (build_status(WAITING, None), {}, 3),
    ],
)
def test_exit_codes(status, cgroup, code):
    assert choose_exit_code(observe((status, build_records(**cgroup))).runs[0]["web"]) == code


@pytest.mark.parametrize(
    ("pod", "end_s"),
    [
        (build_pod(build_status(RUNNING)), 80),
        (build_pod(build_status(terminated()), phase="Succeeded"), 50),
        (
            build_pod(
                build_status(WAITING, None), initContainerStatuses=[build_status(RUNNING, name="i", ready=False)]
            ),
            80,
        ),
    ],
)
def test_the_duration_counts_from_the_start(monkeypatch, pod, end_s):
    sleeps = []
    monkeypatch.setattr("time.sleep", sleeps.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(sleeps))
    context = SimpleNamespace(
        experiment=SimpleNamespace(get_settings=lambda _: SimpleNamespace(duration_s=30)),
        kubectl=SimpleNamespace(raw=lambda _: '{"items": []}'),
        cluster=SimpleNamespace(check_processes=lambda: None),
        find_pods=lambda _: {"web": pod if sum(sleeps) >= 50 else build_pod(build_status(WAITING, None))},
    )
    collect._wait(context, ["web"])
    assert sum(sleeps) == end_s


def test_the_script_keeps_the_tail_and_the_last_value_of_every_name(scripts):
    entries = [b"F n=1", b"F n=2", *[b"F noise"] * 99, b"P " + b"x" * 16384, b"F n=3", b"F \xff"]
    lines = scripts.pod_watch.select_lines(b"time stdout " + entry + b"\n" for entry in entries)
    assert lines == [("n=2", False), *[("noise", True)] * 48, ("x" * 2000, True), ("\ufffd", True)]


KILLING = {
    "type": "Normal",
    "reason": "Killing",
    "message": "Container app failed liveness probe, will be restarted",
    "involvedObject": {"name": "web", "uid": "web"},
}


@pytest.mark.parametrize(
    ("status", "fields", "events", "outcome", "code"),
    [
        (build_status(RUNNING), {"populated": True}, [], "ready", 0),
        (build_status(terminated()), {}, [], "completed", 0),
        (build_status(RUNNING, ready=False), {"populated": True}, [], "container app never became ready", 3),
        (build_status({"waiting": {"reason": "CreateContainerConfigError"}}, ""), {}, [], "never started: ", 3),
        (build_status(terminated(137, "Error")), {}, [], "container app exited with code 137", 1),
        (build_status(terminated(137, "Error")), {}, [KILLING], "container app was killed after its liveness probe", 1),
        (build_status(terminated()), {}, [KILLING], "container app was killed after its liveness probe", 1),
        (build_status(terminated(137, "Error")), {"oom_kill": 1}, [], "container app was OOM-killed", 1),
        (build_status(terminated(137, "OOMKilled")), {}, [], "container app was OOM-killed", 1),
    ],
)
def test_the_outcome_names_its_cause(status, fields, events, outcome, code):
    pod = observe((status, build_records(**fields)), events=events).runs[0]["web"]
    assert stage.describe_outcome(pod).startswith(outcome)
    assert choose_exit_code(pod) == code


@pytest.mark.parametrize(
    "value",
    [
        "postgres://shop:s3cr%40t@db:5432/shop",
        "redis://:s3cr@t@db",
        "shop:s3cr@t@tcp(db)/shop",
        "Host=db;Password=s3cr@t;",
    ],
)
def test_the_password_in_a_connection_string_is_masked(value):
    masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"URL": value}}])
    assert masker.mask("user=shop password=s3cr@t host=db") == "user=shop password=*** host=db"


def test_no_stored_file_has_the_value_of_a_secret(monkeypatch):
    monkeypatch.setattr(collect, "_wait", Mock())
    monkeypatch.setattr(collect, "sample_load", lambda cluster: nullcontext([]))
    saved, message = {}, {"items": [{"message": "got hunter2"}]}
    context = Mock(save=saved.__setitem__, create_pods=lambda names: {})
    context.kubectl.get.return_value, context.kubectl.raw.return_value = message, json.dumps(message)
    context.host.run.return_value.stdout = json.dumps({"kind": "log", "text": "got hunter2"})
    masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"key": "hunter2"}}])

    collect._run_window(context, 1, ["web"], masker)

    assert "hunter2" not in str(saved)
    assert {name for name, text in saved.items() if "got ***" in text} == {
        "pods-1.json",
        "events-1.json",
        "watch-1.jsonl",
    }
