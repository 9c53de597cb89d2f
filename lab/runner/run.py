"""Execute a planned run on this machine or on Dask workers, and read the results that the run stored.

`lab run`, `lab try` and `lab bisect` all use this module.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import replace

from lab.core.model import EXIT_OK, Cell, CleanupError, ProviderRefusal, combine_exit_codes
from lab.core.signals import interrupt_on_signal
from lab.results.reading import Reading, read_all
from lab.results.store import Attempt
from lab.runner import bug_report, busy_machine, dask_workers
from lab.runner.estimate import estimate_batch, estimate_duration
from lab.runner.failures import OnFailure, ignore_failure
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.prebuild import build_missing
from lab.runner.processes import CellExit, run_in_parallel
from lab.runner.rounds import run_rounds
from lab.runner.schedule import split_into_batches
from lab.runner.validation import prepare_images
from lab.stages.common.other_work.quiet import WaitBudget


def run_plan(
    plan: Plan,
    lab: Lab,
    on_kept: Callable[[str], None],
    dask: str | None = None,
    on_failure: OnFailure = ignore_failure,
) -> int:
    """Run a plan, and return an exit code. Node failures affect the code; verdicts on the claims in CLAIM.md do not.

    ``on_kept`` is called with the instructions for reaching each node that stays running (``--keep``). ``on_failure``
    is called with the error of each Kubernetes version that failed. Both are called even if the run ends with an
    exception.
    """
    if not plan.cells:
        return EXIT_OK
    stage_names = [stage.name for stage in plan.stages]
    lab.store.require_writable(plan.cells, stage_names, quick=plan.options.quick)
    if not dask:
        lab.provider.require_ready()
        busy_machine.warn(plan, lab)
    try:
        with interrupt_on_signal():
            if dask:
                return dask_workers.run_on_dask(dask, plan, lab, on_failure)
            return run_batches(plan, lab, on_kept, on_failure)
    finally:
        logs = bug_report.locate_folder(plan, lab)
        if logs.exists():
            lab.display.end_with(bug_report.describe_folder(logs))


def run_batches(plan: Plan, lab: Lab, on_kept: Callable[[str], None], on_failure: OnFailure = ignore_failure) -> int:
    """Measure all Kubernetes versions of the plan in child processes, and return the most severe exit code.

    No further round starts once a node was left behind. Raise ProviderRefusal if every child ended with an error that
    stops the whole run, such as a full disk.
    """
    prepare_images(plan, lab)
    lab = replace(lab, wait_budget=WaitBudget(is_shared=lab.provider.is_local))
    exits: list[CellExit] = []

    def list_kept() -> list[Cell]:
        return [cell for result in exits for cell in result.kept]

    def run_round(current: Plan, report_failure: OnFailure) -> Container[Cell]:
        remaining_s = estimate_duration(current, lab)
        batches = split_into_batches(current, lab)
        for batch in batches:
            stage_names = ", ".join(stage.name for stage in batch.stages)
            # The plan has named the stages of a single batch.
            lab.display.update("run", stage_names, remaining_s, is_announced=len(batches) == 1)
            remaining_s -= estimate_batch(batch, lab)
            exits.extend(run_in_parallel(batch, lab, on_kept, report_failure, kept_before=len(list_kept())))
            if any(result.refusal for result in exits):
                return current.cells
        if any(result.code == CleanupError.exit_code for result in exits):
            return current.cells
        return list_kept()

    with lab.display.live(fork=lab.provider.is_local):
        with_addons = lab.needs_addons(plan)
        build_missing(plan.cells, lab.kubernetes, lab.provider, lab.log, lab.display, with_addons=with_addons)
        if lab.experiment.program:
            # Built here, so that a compile error is reported once and not by every cell.
            lab.kubernetes.prepare_program(lab.experiment.program)
        run_rounds(plan, lab, run_round, on_failure)
    return _combine_exits(exits, lab)


def _combine_exits(exits: Sequence[CellExit], lab: Lab) -> int:
    code = combine_exit_codes(result.code for result in exits)
    refusals = [result.refusal for result in exits if result.refusal]
    if not refusals:
        return code
    if len(refusals) == len(exits):
        error = ProviderRefusal(refusals[0])
        error.exit_code = code
        raise error
    lab.display.report_error(f"the remaining cells were not measured: {refusals[0]}")
    return code


def read_results(plan: Plan, lab: Lab, reused: Sequence[Attempt]) -> list[Reading]:
    """Return the measurements that this run stored or reused, each with its verdicts on the claims in CLAIM.md."""
    stored = lab.store.attempts(quick=plan.options.quick)
    measured = [attempt for attempt in stored if attempt.run_id == plan.run_id]
    return read_all([*reused, *measured], lab.claims, lab.experiment)
