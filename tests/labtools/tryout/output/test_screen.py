"""The screen of `lab try --real-images` and its advice, on real output."""

import json
import logging
import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.manifest.pods import make_pod_name
from lab.parsers.events import Probe
from lab.rules.expected import INIT
from lab.terminal import console
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import Expectations
from lab.workload_stages.watch.observation import ContainerPhase, Usage
from labtools.tryout.output import advice, events, images, logs
from labtools.tryout.rounds import parse_round
from tests.helpers.captures import ROOT
from tests.helpers.load import starve
from tests.helpers.raw import edit_pod, read_raw
from tests.labtools.manifests import load_workloads

RAW = read_raw("tests/data/captures/outcomes/raw")
WORKLOADS = {
    workload.name: workload for workload in load_workloads(str(ROOT / "tests/data/captures/outcomes/pods.yaml"))
}
WATCH = parse_round(RAW)


def read_pod(name):
    return WATCH.pods[make_pod_name(WORKLOADS[name])]


def make_event(kind, **fields):
    return Event(kind=kind, time_s=1.0, pod="", uid="", **fields)


def add_log(identifier, lines):
    *records, end = RAW["watch-1.jsonl"].splitlines(keepends=True)
    log = [{"kind": "instance", "t": 0, "id": identifier, "started_ns": 0, "finished_ns": 0}]
    log += [{"kind": "log", "t": 0, "id": identifier, "text": line, "tail": True} for line in lines]
    return {**RAW, "watch-1.jsonl": "".join([*records, *(json.dumps(record) + "\n" for record in log), end])}


def describe_container(container):
    """Return the paragraph about a pod that has only this container."""
    name = make_pod_name(WORKLOADS["tools"])
    pod = replace(read_pod("tools"), containers={"app": container}, usage=Usage())
    answer = advice.PodAnswer.from_round(replace(WATCH, pods={name: pod}), name, Expectations())
    return advice.describe("Pod", {"v1": answer})


@pytest.fixture
def show(capsys, monkeypatch):
    """Return a function that returns the screen of 80 columns for some workloads."""
    monkeypatch.setattr(console, "PIPED_COLUMNS", 80)

    def run(*names, raws=(RAW,), known=WORKLOADS):
        workloads = [known[name] for name in names]
        readings = [
            SimpleNamespace(raw=raw.copy, observation=stage.parse(raw), cell=SimpleNamespace(version=f"v1.3{number}.0"))
            for number, raw in enumerate(raws, start=1)
        ]
        titles = {make_pod_name(workload): workload.title for workload in workloads}
        images.show(workloads, titles, {"watch": readings})
        return capsys.readouterr().out

    return run


def test_the_rows_stand_together_and_the_failures_come_first(show):
    order = ["preloaded", "database", "wrong-port", "unused", "used"]
    screen = show("unused", "used", "preloaded", "wrong-port", "database")
    header, *lines = screen.strip().splitlines()
    containers = [f"{name}/{container}" for name in order for container in read_pod(name).containers]
    rows = [line for line in lines if not line.startswith(" ")][: len(containers)]

    assert header.startswith("CONTAINER ")
    assert [row.split()[0] for row in rows] == containers
    assert re.findall(r"^[A-Z]\w+ ([\w-]+):", screen, re.MULTILINE) == order
    assert len(screen.splitlines()) <= 40
    assert max(map(len, lines)) <= 80


def test_a_container_gets_a_row_for_each_version_only_if_they_differ(show):
    restarted = dict(RAW)
    name = make_pod_name(WORKLOADS["wrong-port"])
    edit_pod(restarted, "pods-1.json", name, {"status.containerStatuses.0.restartCount": 1})
    row = re.compile(r"^wrong-port/(app(?: v[\d.]+)?)", re.MULTILINE)

    assert row.findall(show("wrong-port", raws=[RAW, RAW])) == ["app"]
    assert row.findall(show("wrong-port", raws=[RAW, restarted])) == ["app v1.31.0", "app v1.32.0"]


def test_the_node_is_a_detail_but_what_a_good_outcome_could_not_see_is_not(show, caplog):
    screen = show("unused")
    assert "on a node with" not in screen
    assert "s watched" in screen
    assert "still ran after" not in screen
    assert "No load was seen" in screen
    caplog.set_level(logging.DEBUG, "lab")
    assert "on a node with" in show("unused")


@pytest.mark.parametrize(
    ("throttled", "periods", "is_named"), [(160, 364, True), (36, 364, False), (9, 9, False), (None, None, False)]
)
def test_a_container_that_was_throttled_in_many_periods_is_named(throttled, periods, is_named):
    container = next(iter(read_pod("unused").containers.values()))
    usage = Usage(throttled_periods=throttled, periods=periods, is_exact=True)
    text = describe_container(replace(container, usage=usage))
    assert ("container app was throttled in many of its CPU periods" in text) == is_named


def test_a_starved_node_gets_its_advice_once(show):
    raw = starve(RAW, json.loads(RAW["controller-1.json"])["snapshots"][0]["wall"], lambda time_s: True)
    assert " ".join(show("wrong-port", "unused", raws=[raw]).split()).lower().count("measure again") == 1


def test_a_node_that_was_starved_only_in_the_shutdown_is_named_once(show):
    life = read_raw("tests/data/captures/life/raw")
    end_s = stage.parse(life).runs[0]["deaf-2"].end_s
    raw = starve(life, end_s, lambda time_s: time_s > end_s)
    workloads = {item.name: item for item in load_workloads(str(ROOT / "tests/data/captures/life/pods.yaml"))}

    text = " ".join(show("polite", "deaf", "overrun", raws=[raw], known=workloads).split())

    assert text.count("During the shutdown, the node was starved") == text.count("of its speed") == 1
    assert "Pod overrun: ready for the 22 s watched. When deleted, the lab cannot tell whether it stops cleanly" in text


def test_a_repeated_line_of_a_log_takes_one_row(show):
    raw = add_log(read_pod("preloaded").containers["app"].status.id, ["waiting"] * 9)
    assert "│ waiting (9 times)\n" in show("preloaded", raws=[raw])


@pytest.mark.parametrize(("peak_mib", "is_suspect"), [(3, False), (None, False), (250, True)])
def test_an_error_is_blamed_on_memory_only_near_the_limit(peak_mib, is_suspect):
    container = replace(read_pod("tools").containers["app"], usage=Usage(limit_mib=256, peak_mib=peak_mib), run_s=1)
    assert ("--find-limit" in describe_container(container)) == is_suspect


@pytest.fixture
def retried():
    """A container that failed once, and then exited with code 0."""
    failure = make_event(Kind.TERMINATED, container_id="first", exit_code=4)
    success = make_event(Kind.TERMINATED, container_id="second", exit_code=0)
    fields = {"phase": ContainerPhase.TERMINATED, "exit_code": 0, "restarts": 1, "restart_policy": "Always"}
    return replace(read_pod("tools").containers["app"], events=[failure, success], tail=["done"], **fields)


def test_the_log_is_that_of_the_instance_that_failed(retried):
    assert logs.select(retried, add_log("first", ["refused"])) == (["refused"], " before it exited with code 4")


def test_a_log_that_was_not_read_is_not_called_empty(retried, capsys):
    logs.show_end("app", logs.select(retried, RAW), rows=4)
    assert capsys.readouterr().out.endswith("(not available)\n")


def test_only_a_program_that_ends_without_an_error_is_told_to_keep_running(retried):
    ended = replace(retried, events=retried.events[1:])
    assert advice.KEEP_RUNNING in describe_container(ended)
    assert advice.KEEP_RUNNING not in describe_container(replace(ended, kind=INIT))
    assert advice.KEEP_RUNNING not in describe_container(retried)


@pytest.mark.parametrize(("is_ready", "expected"), [(True, []), (False, ["httpd: status 503"])])
def test_only_the_current_failure_of_a_probe_is_shown(is_ready, expected, caplog):
    failures = [make_event(Kind.PROBE_FAILED, probe=Probe.READINESS, message=text) for text in ("reset", "status 503")]
    container = replace(read_pod("used").containers["httpd"], ready=is_ready, events=failures)
    pod = replace(read_pod("used"), containers={"httpd": container})

    assert events.list_remarks(pod) == expected
    caplog.set_level(logging.DEBUG, "lab")
    assert events.list_remarks(pod) == ["httpd: reset", "httpd: status 503"]


def test_the_failure_of_a_probe_that_has_killed_its_container_is_shown():
    assert any("probe failed" in remark for remark in events.list_remarks(read_pod("database")))
