"""The rows of the steps stage's tables, on stored attempts."""

import json

from lab.workload_stages.steps.stage import STAGE
from tests.helpers.raw import decide, read_raw

PROBE = read_raw("tests/data/captures/earlier/startup-probe/upstream-v1.37.1/steps/0001/raw")
RESIZE = read_raw("tests/data/captures/experiments/resize")


def read_rows(raw, title, claimed=frozenset()):
    (table,) = [table for table in STAGE.tables_for_claims(STAGE.parse(raw), {}, claimed) if table.index[-1] == title]
    return {entry.row: entry.text for entry in table.entries if not entry.is_default}


def repeat_probe_failure(counts):
    """Return the attempt with a readiness probe that fails every second from 10 s after the start."""
    raw = dict(PROBE)
    for step, count in counts.items():
        (pod,) = [pod for pod in json.loads(raw[f"{step}-pods.json"])["items"] if pod["metadata"]["name"] == "app"]
        subject = {"uid": pod["metadata"]["uid"], "name": "app", "fieldPath": "spec.containers{app}"}
        event = {
            "involvedObject": subject,
            "reason": "Unhealthy",
            "message": "Readiness probe failed: no",
            "count": count,
            "firstTimestamp": "2020-01-01T00:00:10Z",
            "lastTimestamp": f"2020-01-01T00:00:{9 + count}Z",
        }
        raw[f"{step}-events.json"] = json.dumps({"items": [event]})
    return raw


def test_a_repeated_event_has_its_first_and_last_time_and_its_count():
    rows = read_rows(repeat_probe_failure({1: 6, 2: 9}), "Event")
    texts = [text for (_, _, event), text in rows.items() if "readiness probe" in event]
    assert texts == ["from 0 to 5 s (6 times)", "until 8 s (3 times)"]


def test_a_loss_of_readiness_is_shown():
    assert "no longer ready" in [event for _, _, event in read_rows(PROBE, "Event")]


def test_a_value_that_a_step_changed_has_a_row_before_and_after():
    rows = read_rows(RESIZE, "New or changed value")
    assert rows["pods", "guaranteed", "container cpu.max"] == "0.2 CPU"
    assert rows["both", "guaranteed", "container cpu.max"] == "0.4 CPU"


def test_a_value_that_never_changes_has_a_row_only_if_a_claim_names_it():
    row = ("pods", "guaranteed", "oom_score_adj")
    assert row not in read_rows(RESIZE, "New or changed value")
    assert read_rows(RESIZE, "New or changed value", {"oom_score_adj"})[row] == "-997"


def test_a_list_of_victims_is_a_condition():
    judgements = decide(STAGE, RESIZE, "steps['out of memory'].killed", "steps.pods.killed")
    assert [judgement.verdict for judgement in judgements] == ["HELD", "FALSIFIED"]


def test_the_names_of_the_watch_stage_work():
    pod = "steps['out of memory'].pods.hungry"
    expressions = (
        f"{pod}.qos == {pod}.status_class",
        f"{pod}.containers.main.oom_kills == 2 and {pod}.containers.main.reason == 'OOMKilled'",
        "steps.pods.pods.guaranteed.containers.main.reason == 'Running'",
    )
    assert [judgement.verdict for judgement in decide(STAGE, RESIZE, *expressions)] == ["HELD"] * 3
