"""A real capture of steps, as it reads if its node was starved."""

import json

import pytest

from lab.core.model import Verdict
from lab.workloads.steps import stage
from tests.load_helper import starve
from tests.raw_helper import decide, edit_pod, read_raw

RAW = read_raw("tests/captures/timeline")
START_S = json.loads(RAW["1-cgroups.jsonl"].splitlines()[0])["t"]
STARVED = starve(RAW, START_S)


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
    raw = {**RAW, "2-hangs.txt": "last seen: batch is not ready\n"}
    edit_pod(raw, "2-pods.json", "batch", {"status.containerStatuses.0.ready": False})
    expression = "'not ready' in steps.loop.hangs"

    assert decide(stage.STAGE, raw, expression)[0].verdict is Verdict.HELD
    assert decide(stage.STAGE, starve(raw, START_S), expression)[0].verdict is Verdict.UNKNOWN
