"""The rows of steps and events that samples add to `lab export`."""

import json
from dataclasses import replace

import pytest

from lab.parsers.pods import parse_lab_pods
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.steps.report import find_origin
from lab.workload_stages.steps.sample_reports.export import iter_rows
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.raw import read_raw
from tests.helpers.samples import format_samples, sample_cgroup

RAW = read_raw("tests/data/captures/timeline")
BATCH = parse_lab_pods(RAW["2-pods.json"])["batch"].uid
END_S = json.loads(RAW["2-cgroups.jsonl"].splitlines()[0])["t"]
SAMPLED = {**RAW, "2-samples.jsonl": format_samples({END_S + second: [sample_cgroup(BATCH)] for second in (-2, -1, 0)})}


def test_without_samples_there_are_no_rows():
    assert not list(iter_rows(STAGE.parse(RAW)))


@pytest.mark.parametrize("files", [{}, {"2-problem.txt": "timed out\n"}], ids=["finished", "timed out"])
def test_a_step_has_its_start_its_samples_and_its_end(files):
    rows = [row for row in iter_rows(STAGE.parse(SAMPLED | files)) if row.step == "loop"]

    start, end = (row for row in rows if row.quantity.startswith("step "))
    times = [row.time_s for row in rows if row.quantity == "loop: samples available_mib"]
    assert (start.quantity, start.value, end.quantity, end.value) == ("step start", 2, "step end", 2)
    assert times == pytest.approx([start.time_s, start.time_s + 1, start.time_s + 2])
    assert times[-1] <= end.time_s


def test_an_event_has_each_time_that_is_known():
    results = STAGE.parse(SAMPLED)
    step = results.steps["loop"]
    kill = Event(kind=Kind.OOM_KILL, time_s=END_S - 1, pod="batch", uid=BATCH, container="app")
    hook = Event(kind=Kind.HOOK_FAILED, time_s=END_S, first_time_s=END_S - 2, count=3, pod="batch", uid=BATCH)
    snapshot = replace(step.snapshot, events=(kill, hook, replace(kill, kind=Kind.RESTARTED, time_s=None)))
    results = replace(results, steps={**results.steps, "loop": replace(step, snapshot=snapshot)})
    end_s = round(END_S - find_origin(results), 3)

    assert [(row.pod, row.value, row.time_s) for row in iter_rows(results) if row.quantity == "event"] == [
        ("batch", "container app OOM-killed", pytest.approx(end_s - 1)),
        ("batch", "failed a hook (first of 3)", pytest.approx(end_s - 2)),
        ("batch", "failed a hook (last of 3)", end_s),
        ("batch", "container app restarted", None),
    ]
