"""Give the result of a stage as soon as it is stored, long before the report of the whole run."""

from __future__ import annotations

from lab.core.model import Cell
from lab.report.result_line import describe_result
from lab.results.reading import read
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages.common.contract import Stage


def announce_result(cell: Cell, stage: Stage, plan: Plan, lab: Lab) -> None:
    """Log a line for the attempt that this run has stored, whether it was measured here or on another machine."""
    if not lab.announces_results:
        return
    for attempt in lab.store.attempts(quick=plan.options.quick, cell=cell, stage=stage.name):
        if attempt.run_id == plan.run_id:
            line = describe_result(read(attempt, lab.claims), lab.claims.claims, lab.experiment.labels)
            lab.log(f"{cell.label}: {line}")
