"""Repeat the ``steps`` stage in rounds, each on new nodes.

With ``--stages class,steps --reps 3``, the first round runs both stages, and two further rounds run only ``steps``.
With ``--missing``, a version that already has two attempts that count needs one round. If that round's node is starved,
its attempt does not count and another round follows.
"""

import math
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace

from lab.core.formatting import group_pairs, join_with_and
from lab.core.model import Cell, ResultsError
from lab.results.identity.stored import identify
from lab.results.standing import Standing
from lab.results.store import Attempt
from lab.runner.estimate import estimate_cost, estimate_rent
from lab.runner.failures import CellFailure, OnFailure
from lab.runner.lab import Lab
from lab.runner.plan import STEPS, Plan
from lab.stages import by_name

RunRound = Callable[[Plan, OnFailure], Container[Cell]]
"""Runs one round, and returns the versions whose rounds must end, for example because their node was kept."""


def lacks_rounds(standing: Standing, plan: Plan) -> bool:
    """Return whether some attempts of ``steps`` count, but fewer than ``--reps`` asks for."""
    return standing.stage == STEPS and 0 < standing.counted < plan.rounds.wanted


def describe_count(standing: Standing, plan: Plan) -> str:
    """Return a clause such as ``has 2 of 3 attempts that count``."""
    return f"has {standing.counted} of {plan.rounds.wanted} attempts that count"


def require_rounds(standings: Sequence[Standing], plan: Plan) -> list[Standing]:
    """Return the standings, of which those that lack rounds need a run."""
    return [replace(standing, needs_run=True) if lacks_rounds(standing, plan) else standing for standing in standings]


def credit_attempts(plan: Plan, standings: Sequence[Standing]) -> Plan:
    """Return the plan of ``--missing``, in which each stored attempt that counts saves a round."""
    counted = {standing.cell: standing.counted for standing in standings if standing.stage == STEPS}
    return replace(plan, rounds=replace(plan.rounds, counted=counted))


def run_rounds(plan: Plan, lab: Lab, run_round: RunRound, on_failure: OnFailure) -> None:
    """Call ``run_round`` with the plan of each round.

    The estimate that ``--max-cost`` has allowed lacks the rounds that replace attempts which do not count.
    """
    spare_dollars = math.inf if plan.max_cost is None else plan.max_cost - estimate_cost(plan, lab).dollars
    while plan.cells:
        number = plan.rounds.number
        planned = max(map(plan.count_rounds, plan.cells))
        if planned and plan.rounds.limit > 1:
            lab.log(f"round {number} of {max(number, planned)}: {', '.join(cell.label for cell in plan.cells)}")
        with _collect_failures(plan, lab, on_failure) as failures:
            ended = run_round(plan, failures.append)
        failed = frozenset(failure.cell for failure in failures if failure.is_installation)
        cells = [
            cell
            for cell in plan.cells
            if cell not in ended and needs_further_round(cell, plan, lab, is_installed=cell not in failed)
        ]
        for cell in failed & plan.rounds.failed_installations:
            lab.log(f"warning: {cell.label}: two installations in a row have failed, so no further round follows")
        if unplanned := [cell for cell in cells if plan.count_rounds(cell) <= number]:
            spare_dollars -= float(estimate_rent(plan.build_round(number + 1, unplanned), lab))
            if spare_dollars < 0:
                labels = ", ".join(cell.label for cell in unplanned)
                lab.log(f"warning: --max-cost {plan.max_cost:g} allows no further round on {labels}")
                cells = [cell for cell in cells if cell not in unplanned]
        plan = plan.build_round(number + 1, cells)
        plan = replace(plan, rounds=replace(plan.rounds, failed_installations=failed))


@contextmanager
def _collect_failures(plan: Plan, lab: Lab, on_failure: OnFailure) -> Iterator[list[CellFailure]]:
    """Yield a list for the failures of a round. Then pass each on, with the round's number if it stored no steps."""
    repeated = [cell for cell in plan.cells if plan.rounds.limit > 1 and plan.count_rounds(cell)]
    before = {cell: len(_list_measured(cell, plan, lab)) for cell in repeated}
    failures: list[CellFailure] = []
    try:
        yield failures
    finally:
        for failure in failures:
            empty_round = None
            # The ending reports damaged results. Here they would hide the failure.
            with suppress(ResultsError, OSError):
                if failure.cell in before and len(_list_measured(failure.cell, plan, lab)) == before[failure.cell]:
                    empty_round = plan.rounds.number
            on_failure(replace(failure, empty_round=empty_round))


def describe_empty_rounds(failures: Sequence[CellFailure]) -> list[str]:
    """Return a sentence for each version that names its rounds which stored no attempt."""
    empty = dict.fromkeys((failure.cell, str(failure.empty_round)) for failure in failures if failure.empty_round)
    lines = []
    for cell, numbers in group_pairs(empty).items():
        noun = "round" if len(numbers) == 1 else "rounds"
        lines.append(f"On {cell.label}, {noun} {join_with_and(numbers)} stored no attempt of {STEPS}.")
    return lines


def needs_further_round(cell: Cell, plan: Plan, lab: Lab, *, is_installed: bool) -> bool:
    """Return whether another round follows for a cell whose node has finished its stages.

    None follows if the run has stored no attempt at all, or after two failed installations in a row. Such a failure
    would recur on every node.
    """
    if plan.rounds.number >= plan.rounds.limit or not plan.count_rounds(cell):
        return False
    if not is_installed and cell in plan.rounds.failed_installations:
        return False
    measured = _list_measured(cell, plan, lab)
    if not measured or plan.rounds.counted is None:
        return bool(measured)
    # The attempt describes the run's nodes without a request to their provider, also those of a Dask worker.
    standing = lab.build_grid([by_name[STEPS]]).look_up(cell, STEPS, lambda: identify(measured[-1], lab.experiment))
    return standing.counted < plan.rounds.wanted


def _list_measured(cell: Cell, plan: Plan, lab: Lab) -> list[Attempt]:
    attempts = lab.store.attempts(stage=STEPS)
    return [attempt for attempt in attempts if (attempt.run_id, attempt.cell) == (plan.run_id, cell)]
