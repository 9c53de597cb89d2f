"""The kernel stage of `lab try` for pods that do not fit on its node together."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from lab.experiment.model import Experiment
from lab.observe.turns import TURNS_FILE, format_prefix
from lab.stages import kernel, qos_class
from lab.stages.common.collecting import displacement
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Options, Stage

TURN_S = 5.0
"""The usual time to read and delete the pods of a turn."""


def build_stage(turns: Sequence[Sequence[str]]) -> Stage:
    """Return the stage for these turns. A pod of the experiment that is in none of them only counts in its quotas."""
    params = {"turns": [list(names) for names in turns]}

    def estimate_seconds(experiment: Experiment, options: Options) -> float:
        return qos_class.STAGE.seconds(experiment, options) + TURN_S * len(turns)

    return replace(kernel.TRY_STAGE, collect=collect, params=lambda options: params, seconds=estimate_seconds)


def collect(ctx: StageContext) -> None:
    """Have all pods admitted first, so that they meet the quotas together. Then run one turn after the other."""
    turns = ctx.params["turns"]
    ctx.save(TURNS_FILE, json.dumps(turns, indent=1) + "\n")
    names = kernel.pods(ctx.experiment)
    with displacement.prevent(ctx.cluster, ctx.experiment):
        ctx.wait_healthy(allow_other_taints=True)
        ctx.apply_objects("kernel")
        failures = ctx.admit_pods(names)
        ctx = replace(ctx, admitted=frozenset(names).difference(failures))
        previous: list[str] = []
        for number, turn in enumerate(turns, start=1):
            ctx.status(f"turn {number} of {len(turns)}", (number - 1) / len(turns))
            ctx.delete_cases(previous)
            admitted = [name for name in turn if name in ctx.admitted]
            running, stuck = ctx.start_pods(admitted)
            qos_class.save_snapshot(ctx, "kernel", turn, running, format_prefix(number))
            failures |= stuck
            previous = admitted
    kernel.save_failures(ctx, failures)
