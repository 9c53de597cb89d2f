"""Repeat the ``steps`` stage in rounds, each on new nodes.

With ``--stages class,steps --reps 3``, the first round runs both stages, and two further rounds run only ``steps``.
With ``--missing``, a version that already has two attempts that count needs one round. If that round's node is starved,
its attempt does not count and another round follows.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from lab.core.model import Cell
from lab.results.identity.stored import identify
from lab.results.standing import Standing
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


def list_later_rounds(plan: Plan) -> list[Plan]:
    """Return the plans of the rounds that follow this one if every attempt counts."""
    last = max(map(plan.count_rounds, plan.cells), default=0)
    return [
        _build_round(plan, number, (cell for cell in plan.cells if plan.count_rounds(cell) >= number))
        for number in range(plan.rounds.number + 1, last + 1)
    ]


def plan_next_round(plan: Plan, lab: Lab) -> Plan:
    """Return the plan of the round after one that has ended. It has no cells if that was the last."""
    cells = (cell for cell in plan.cells if needs_further_round(cell, plan, lab))
    return _build_round(plan, plan.rounds.number + 1, cells)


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


def describe_round(plan: Plan) -> str:
    """Return a line such as ``round 2 of 3: v1.36.5, v1.37.1``."""
    number = plan.rounds.number
    last = max(number, *map(plan.count_rounds, plan.cells))
    return f"round {number} of {last}: {', '.join(cell.label for cell in plan.cells)}"


def _build_round(plan: Plan, number: int, cells: Iterable[Cell]) -> Plan:
    stages = tuple(stage for stage in plan.stages if stage.name in plan.rounds.stages)
    return replace(plan, cells=tuple(cells), stages=stages, rounds=replace(plan.rounds, number=number))
