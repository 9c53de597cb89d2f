"""The kernel stage of `lab try`. A pod that does not run is an answer, and pods that do not fit together take turns."""

import json
from collections.abc import Sequence
from dataclasses import replace

from lab.core.model import Raw
from lab.experiment.model import Experiment
from lab.parsers.turns import TURNS_FILE, format_prefix
from lab.preparation.submission.quota_trial import sort_by_turn
from lab.stages import kernel, qos_class
from lab.stages.common.collecting import displacement, snapshot
from lab.stages.common.collecting.context import PodGate, StageContext
from lab.stages.common.contract import Options, Stage

FAILURES_FILE = "not-running.json"
TURN_S = 5.0
"""The usual time to read and delete the pods of a turn."""


def collect(ctx: StageContext) -> None:
    """Read the cgroups of the pods that run, and record why the others do not."""
    with displacement.prevent(ctx.cluster, ctx.experiment):
        ctx.wait_healthy(allow_other_taints=True)
        if "turns" in ctx.params:
            failures = _measure_in_turns(ctx)
        else:
            failures = snapshot.measure_pods(ctx, kernel.STAGE, kernel.INSIDE)
    ctx.save(FAILURES_FILE, json.dumps(failures, indent=1) + "\n")


def _measure_in_turns(ctx: StageContext) -> dict[str, str]:
    """Have all pods admitted first, so that they meet the quotas together. Then run one turn after the other."""
    turns = ctx.params["turns"]
    ctx.save(TURNS_FILE, json.dumps(turns, indent=1) + "\n")
    ctx.apply_objects(TRY_STAGE)
    failures = {}
    with ctx.gate.submit(ctx, kernel.pods(ctx.experiment)) as ordered:
        for name in ordered:
            if reason := ctx.explain_refusal(name, {}):
                failures[name] = reason
    ctx = replace(ctx, gate=PodGate())
    previous: list[str] = []
    for number, turn in enumerate(turns, start=1):
        ctx.status(f"turn {number} of {len(turns)}", (number - 1) / len(turns))
        ctx.delete_cases(previous)
        admitted = [name for name in sort_by_turn(turn, ctx.experiment) if name not in failures]
        running, stuck = ctx.start_pods(admitted)
        snapshot.save(ctx, turn, running, kernel.INSIDE, format_prefix(number))
        failures |= stuck
        previous = admitted
    return failures


TRY_STAGE = replace(kernel.STAGE, title="creating the pods", collect=collect)


def build_stage(turns: Sequence[Sequence[str]]) -> Stage:
    """Return the stage for these turns. A pod of the experiment that is in none of them only counts in its quotas."""
    params = {"turns": [list(names) for names in turns]}

    def estimate_seconds(experiment: Experiment, options: Options) -> float:
        return qos_class.STAGE.seconds(experiment, options) + TURN_S * len(turns)

    return replace(TRY_STAGE, params=lambda options: params, seconds=estimate_seconds)


def read_failures(raw: Raw) -> dict[str, str]:
    """Return why pods are not running, by name."""
    return dict(json.loads(raw[FAILURES_FILE]))
