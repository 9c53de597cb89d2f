"""A real capture of steps, as it reads if its node was starved."""

import json

import pytest

from lab.core.model import Verdict
from lab.workload_stages.steps import stage
from tests.helpers.load import starve
from tests.helpers.raw import decide, edit_pod, read_raw

RAW = read_raw("tests/data/captures/timeline")
START_S = json.loads(RAW["1-cgroups.jsonl"].splitlines()[0])["t"]
STARVED = starve(RAW, START_S)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "expression",
    [
        "steps.delete.pods.urgent.shutdown_s == 11.8",
        "steps.urgent.duration_s == 29.1",
        "steps.scratch.pods.scratch.containers.app.exit_code == 137",
    ],
)
def test_a_slow_shutdown_or_step_is_unknown(expression):
    assert decide(stage.STAGE, starve(RAW, START_S, lambda time_s: False), expression)[0].verdict is Verdict.HELD
    (judgement,) = decide(stage.STAGE, STARVED, expression)
    assert judgement.verdict is Verdict.UNKNOWN
    assert "the node was starved" in judgement.reason


def test_a_withheld_value_is_told_from_an_absent_one():
    def list_withheld(raw):
        values = stage.STAGE.values(stage.STAGE.parse(raw))
        return {(value.pod, value.quantity) for value in values if value.is_withheld}

    assert ("urgent", "delete: shutdown_s") in list_withheld(STARVED)
    assert not list_withheld(RAW)


def test_evictions_preemptions_and_a_programs_own_exit_stand():
    expression = (
        "steps.scratch.evicted == ['scratch'] and steps.urgent.preempted == ['batch'] "
        "and steps.loop.pods.batch.ready and steps.loop.pods.batch.restarts == 0"
    )
    assert decide(stage.STAGE, STARVED, expression)[0].verdict is Verdict.HELD


def test_a_container_that_is_not_ready_may_only_be_late():
    raw = dict(RAW)
    edit_pod(raw, "2-pods.json", "batch", {"status.containerStatuses.0.ready": False})
    expression = "not steps.loop.pods.batch.containers.app.ready"

    assert decide(stage.STAGE, raw, expression)[0].verdict is Verdict.HELD
    assert decide(stage.STAGE, starve(raw, START_S), expression)[0].verdict is Verdict.UNKNOWN


def test_a_pod_that_is_only_late_does_not_hang():
    raw = {**RAW, "2-hangs.txt": "batch not ready: container app is not ready\n"}
    edit_pod(raw, "2-pods.json", "batch", {"status.containerStatuses.0.ready": False})
    expression = "'not ready' in steps.loop.hangs"

    assert decide(stage.STAGE, raw, expression)[0].verdict is Verdict.HELD
    assert decide(stage.STAGE, starve(raw, START_S), expression)[0].verdict is Verdict.UNKNOWN


def starve_batch():
    """The pod batch is late on a starved node, and the pod loop is ready."""
    raw = {**RAW, "2-changes.json": json.dumps({"gaps": [], "items": []})}
    raw["2-hangs.txt"] = "batch not ready: container app is not ready; loop is being resized: Error: too small\n"
    edit_pod(raw, "2-pods.json", "batch", {"status.containerStatuses.0.ready": False})
    for pod in json.loads(raw["2-pods.json"])["items"]:
        edit_pod(raw, "2-pods.json", pod["metadata"]["name"], {"metadata.resourceVersion": "1"})
    return starve(raw, START_S)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("expression", "verdict"),
    [
        ("'loop' in steps.loop.became_ready", Verdict.HELD),
        ("'scratch' not in steps.loop.became_ready", Verdict.HELD),
        ("steps.loop.became_ready == []", Verdict.FALSIFIED),
        ("'batch' in steps.loop.became_ready", Verdict.UNKNOWN),
        ("steps.loop.became_ready == ['loop']", Verdict.UNKNOWN),
        ("'too small' in steps.loop.hangs", Verdict.HELD),
        ("'not ready' in steps.loop.hangs", Verdict.UNKNOWN),
        ("'no longer ready' not in steps.loop.pods.loop.events", Verdict.HELD),
        ("'no longer ready' not in steps.loop.pods.batch.events", Verdict.UNKNOWN),
        ("'OOM-killed' not in steps.loop.pods.batch.events", Verdict.HELD),
    ],
)
def test_a_starved_pod_leaves_the_others_known(expression, verdict):
    (judgement,) = decide(stage.STAGE, starve_batch(), expression)

    assert judgement.verdict is verdict
    assert ("the node was starved" in judgement.reason) == (verdict is Verdict.UNKNOWN)


def test_a_starved_pod_that_is_not_stuck_leaves_the_stuck_ones_known():
    raw = starve_batch() | {"2-hangs.txt": "loop is being resized: Error: too small\n"}

    assert decide(stage.STAGE, raw, "'batch' not in steps.loop.hangs")[0].verdict is Verdict.HELD
