"""Real captures, as they read if this machine's clock differs from the node's, or if load samples are missing."""

import json

import pytest

from lab.core.model import Verdict
from lab.parsers.starvation import LOAD_FILE
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.outcome import decide as decide_outcome
from tests.helpers.captures import edit_json
from tests.helpers.load import format_load, sample_idle_node, starve
from tests.helpers.raw import decide, edit_pod, read_raw

OUTCOMES = read_raw("tests/data/captures/outcomes/raw")
WATCH = read_raw("tests/data/captures/watch/raw")
LIFE = read_raw("tests/data/captures/life/raw")


def move_lab_clock(raw, lead_s):
    def move(local_record):
        for snapshot in local_record["snapshots"]:
            snapshot["wall"] += lead_s

    moved = dict(raw)
    edit_json(moved, "controller-1.json", move)
    return moved


def read_start_s(raw):
    return int(json.loads(raw["watch-1.jsonl"].splitlines()[0])["t"])


@pytest.mark.parametrize("lead_s", [-3600, -15, 15, 3600])
def test_the_clock_of_this_machine_changes_no_pod(lead_s):
    pods = stage.parse(move_lab_clock(OUTCOMES, lead_s)).runs[0]

    assert stage.describe_outcome(pods["wrong-port-1"]) == "the liveness probe of container app is failing"
    assert pods == stage.parse(OUTCOMES).runs[0]


@pytest.mark.parametrize("lead_s", [-3600, 3600])
def test_a_busy_machine_is_found_without_samples_of_the_node(lead_s):
    raw = starve(move_lab_clock(WATCH, lead_s), read_start_s(WATCH) + lead_s)
    assert stage.parse(raw).runs[0]["probe-5"].container_starvation.was_seen


@pytest.mark.parametrize("year", [2001, 2101])
def test_the_clock_of_the_control_plane_does_not_date_a_pod(year):
    raw = dict(OUTCOMES)
    edit_pod(raw, "pods-1.json", "wrong-port-1", {"metadata.creationTimestamp": f"{year}-01-01T00:00:00Z"})
    pod = stage.parse(raw).runs[0]["wrong-port-1"]

    assert read_start_s(raw) <= pod.created_s <= pod.started_s


def test_a_shutdown_that_was_not_seen_to_end_is_dated_by_the_node():
    raw = starve(LIFE, read_start_s(LIFE)) | {"kubelet-shutdown.log": ""}
    edit_json(raw, "shutdown.json", lambda record: record.update(started_s=0))
    shutdown = stage.parse(raw).runs[0]["deaf-2"].shutdown

    assert shutdown.duration_s is None
    assert shutdown.starvation.was_seen


def test_a_probe_kill_after_the_last_sample_is_not_blamed():
    start_s = read_start_s(WATCH)
    complete, cut = (
        WATCH | {LOAD_FILE: format_load(sample_idle_node(range(start_s, start_s + seconds)))} for seconds in (600, 10)
    )
    assert stage.parse(complete) == stage.parse(WATCH)

    pods = stage.parse(cut).runs[0]
    assert decide_outcome(pods["probe-5"]).exit_code == 3
    assert stage.describe_outcome(pods["probe-5"]).endswith("but the node may have been starved, which can cause that")
    assert not any("starved node" in remark for remark in stage.list_remarks(pods["probe-5"]))
    assert decide_outcome(pods["oom-4"]).exit_code == 1
    (judgement,) = decide(stage.STAGE, cut, "pods['probe-5'].restarts > 0")
    assert judgement.verdict is Verdict.UNKNOWN
    assert "no load samples" in judgement.reason
