"""Measure a plan here or on Dask workers, and read what it stored. `lab run`, `lab try` and `lab bisect` share this."""

from __future__ import annotations

from collections.abc import Sequence

from lab.core.model import EXIT_OK
from lab.core.signals import interrupt_on_signal
from lab.results.reading import Reading, read_all
from lab.results.store import Attempt
from lab.runner import bug_report, machines, run
from lab.runner.records import Lab, Plan


def measure(plan: Plan, lab: Lab, dask: str | None = None) -> int:
    """Run a plan; the exit code covers the nodes, not the verdicts."""
    if not plan.cells:
        return EXIT_OK
    lab.store.require_writable(plan.cells, [stage.name for stage in plan.stages], quick=plan.options.quick)
    if not dask:
        lab.provider.require_ready()
    try:
        with interrupt_on_signal():
            return machines.run_on_dask(dask, plan, lab) if dask else run.run(plan, lab)
    finally:
        logs = bug_report.locate_folder(plan, lab)
        if logs.exists():
            lab.display.end_with(bug_report.describe_folder(logs))


def read_results(plan: Plan, lab: Lab, reused: Sequence[Attempt]) -> list[Reading]:
    """Judge the attempts that a run stored, and those that it reused."""
    stored = lab.store.attempts(quick=plan.options.quick)
    return read_all([*reused, *(attempt for attempt in stored if attempt.run_id == plan.run_id)], lab.claims)
