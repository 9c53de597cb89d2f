"""Run the plan of `lab try`."""

from __future__ import annotations

from collections.abc import Callable

from lab.core.model import EXIT_NODE, CleanupError, NodeError, combine_exit_codes
from lab.results.reading import Reading
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.run import read_results, run_plan
from lab.terminal import console
from lab.tools.tryout import adhoc


def run_pods(plan: Plan, lab: Lab, on_kept: Callable[[str], None]) -> tuple[dict[str, list[Reading]], int]:
    """Run the pods on each version, even if a node fails. Return the usable readings by stage, and an exit code."""
    code = run_plan(plan, lab, on_kept)
    readings = read_results(plan, lab, ())
    readings.sort(key=lambda reading: plan.cells.index(reading.cell))
    by_stage: dict[str, list[Reading]] = {stage.name: [] for stage in plan.stages}
    for reading in readings:
        if adhoc.is_usable(reading, lab.experiment):
            by_stage[reading.stage].append(reading)
        else:
            console.print_error(f"{reading.cell.label}: {reading.stage}: {reading.problem}")
    if not by_stage[plan.stages[0].name]:
        error = CleanupError if code == CleanupError.exit_code else NodeError
        raise error("the measurement failed on every version; see the errors above")
    if any(len(usable) < len(plan.cells) for usable in by_stage.values()):
        code = combine_exit_codes([code, EXIT_NODE])
    return by_stage, code
