"""Repeat the ``steps`` stage in rounds, each on new nodes.

With ``--stages class,steps --reps 3``, the first round runs both stages, and two further rounds run only ``steps``.
With ``--missing``, a version that already has two attempts that count needs one round. If that round's node is starved,
its attempt does not count and another round follows.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.model import Cell
from lab.results.identity.stored import identify
from lab.results.standing import Standing
from lab.runner.estimate import estimate_cost, estimate_rent
from lab.runner.lab import Lab
from lab.runner.plan import STEPS, Plan
from lab.stages import by_name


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


def iter_rounds(plan: Plan, lab: Lab) -> Iterator[Plan]:
    """Yield the plan of each round, once the caller has run the previous one.

    The estimate that ``--max-cost`` has allowed lacks the rounds that replace attempts which do not count.
    """
    spare_dollars = math.inf if plan.max_cost is None else plan.max_cost - estimate_cost(plan, lab).dollars
    while plan.cells:
        number = plan.rounds.number
        planned = max(map(plan.count_rounds, plan.cells))
        if planned and plan.rounds.limit > 1:
            lab.log(f"round {number} of {max(number, planned)}: {', '.join(cell.label for cell in plan.cells)}")
        yield plan
        cells = [cell for cell in plan.cells if needs_further_round(cell, plan, lab)]
        if unplanned := [cell for cell in cells if plan.count_rounds(cell) <= number]:
            spare_dollars -= float(estimate_rent(plan.build_round(number + 1, unplanned), lab))
            if spare_dollars < 0:
                labels = ", ".join(cell.label for cell in unplanned)
                lab.log(f"warning: --max-cost {plan.max_cost:g} allows no further round on {labels}")
                cells = [cell for cell in cells if cell not in unplanned]
        plan = plan.build_round(number + 1, cells)


def needs_further_round(cell: Cell, plan: Plan, lab: Lab) -> bool:
    """Return whether another round follows for a cell whose node has finished its stages.

    None follows if the run has stored no attempt at all. A failure of the installation would recur on every node.
    """
    if plan.rounds.number >= plan.rounds.limit or not plan.count_rounds(cell):
        return False
    attempts = lab.store.attempts(stage=STEPS)
    measured = [attempt for attempt in attempts if (attempt.run_id, attempt.cell) == (plan.run_id, cell)]
    if not measured or plan.rounds.counted is None:
        return bool(measured)
    # The attempt describes the run's nodes without a request to their provider, also those of a Dask worker.
    standing = lab.build_grid([by_name[STEPS]]).look_up(cell, STEPS, lambda: identify(measured[-1], lab.experiment))
    return standing.counted < plan.rounds.wanted
