"""Decide which stages still need measuring, and assign them to nodes.

In the cpu stage, each local node needs cores of its own. If there are too few, the other stages run first, and the cpu
stage follows on new nodes, fewer at a time.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace

from lab.core.model import Cell
from lab.nodes.preflight import CONTROL_PLANE_MIB
from lab.results.choice import choose
from lab.results.identity import revisions
from lab.results.identity.compare import IdentityDifference, compare
from lab.results.identity.stored import identify
from lab.results.store import Attempt
from lab.runner import cores
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages.common.contract import Stage

LOWEST_LIMIT = 3
"""The droplet limit that is assumed if the token may not read the account."""


def compare_chosen(cell: Cell, stage: Stage, plan: Plan, lab: Lab) -> list[tuple[Attempt, IdentityDifference]]:
    """Compare a planned attempt with the one that the summary shows for every cell in the same environment."""
    chosen = choose(lab.store.attempts(stage=stage.name), lab.experiment).chosen
    same_distro = [attempt for attempt in chosen if attempt.cell.distro == cell.distro]
    if not same_distro:
        return []
    planned = lab.identify_plan(stage, cell, plan.options)
    by_cell: dict[Cell, tuple[Attempt, IdentityDifference]] = {}
    for attempt in same_distro:
        difference = compare(identify(attempt, lab.experiment), planned)
        if not difference.environment:
            by_cell.setdefault(attempt.cell, (attempt, difference))
    return list(by_cell.values())


def find_reusable_attempt(cell: Cell, stage: Stage, plan: Plan, lab: Lab) -> Attempt | None:
    """With ``--missing``, return the chosen attempt on such a node, if it is current and complete."""
    if not plan.only_missing:
        return None
    for attempt, difference in compare_chosen(cell, stage, plan, lab):
        if attempt.cell.name != cell.name:
            continue
        if difference.release and not plan.reuses_other_releases:
            continue
        if difference.inputs or difference.setup:
            continue
        if revisions.find_revision(attempt) > revisions.CURRENT:
            continue
        if lab.read(attempt).is_complete:
            return attempt
    return None


def select_pending(cell: Cell, plan: Plan, lab: Lab) -> tuple[Stage, ...]:
    """Return the stages that have no reusable attempt."""
    return tuple(stage for stage in plan.stages if find_reusable_attempt(cell, stage, plan, lab) is None)


def find_reusable(plan: Plan, lab: Lab) -> list[Attempt]:
    """Return the stored attempts that ``--missing`` uses instead of measuring again."""
    attempts = []
    for cell in plan.cells:
        for stage in plan.stages:
            attempt = find_reusable_attempt(cell, stage, plan, lab)
            if attempt is not None:
                attempts.append(attempt)
    return attempts


def drop_measured(plan: Plan, reused: Sequence[Attempt]) -> Plan:
    """Return the plan without the cells that need no node."""
    done = {(attempt.cell.name, attempt.stage) for attempt in reused}
    cells = []
    for cell in plan.cells:
        if any((cell.name, stage.name) not in done for stage in plan.stages):
            cells.append(cell)
    return replace(plan, cells=tuple(cells))


def set_parallel(plan: Plan, lab: Lab, requested: int | None, used_mib: int | None = None) -> Plan:
    """Return the plan with as many nodes at a time as were requested, or else as the machine or account allows.

    ``used_mib`` is the memory that a local node takes, if it does not use all that it has.
    """
    if not lab.provider.several:
        return plan
    wanted = min(requested or len(plan.cells), len(plan.cells))
    if wanted == 1:
        return plan
    if lab.provider.is_local:
        node = lab.experiment.node
        parallel = requested or min(wanted, count_parallel_nodes(used_mib or node.memory_mib, node.cpus))
        sets = cores.divide(cores.list_cores(), node.cpus, min(wanted, parallel), keeps_spare=requested is None)
        return replace(plan, parallel=parallel, cpu_sets=sets)
    # The preflight checks report an account that is full.
    available = lab.provider.count_available()
    if available is None:
        limit = requested or LOWEST_LIMIT
    else:
        limit = available or 1
    if requested and limit < wanted:
        lab.log(f"--parallel {requested} is reduced to {limit} to stay within the account's limit")
    return replace(plan, parallel=min(wanted, limit))


def count_parallel_nodes(memory_mib: int, vcpus: int) -> int:
    """Return how many local nodes fit in parallel. With over two virtual CPUs per CPU, they would starve each other."""
    import psutil

    available_mib = int(psutil.virtual_memory().available >> 20)
    by_memory = available_mib // (memory_mib + CONTROL_PLANE_MIB)
    by_cpus = 2 * len(os.sched_getaffinity(0)) // max(2, vcpus)
    return max(1, min(by_memory, by_cpus))


def split_into_batches(plan: Plan, lab: Lab) -> list[Plan]:
    """Split a plan unless every node has cores of its own: first the stages that can share cores, then the others."""
    parallel = min(plan.parallel, len(plan.cells))
    if parallel <= 1:
        return [replace(plan, parallel=1, cpu_sets=())]
    quiet = tuple(stage for stage in plan.stages if stage.quiet)
    if not lab.provider.is_local or (quiet and len(plan.cpu_sets) >= parallel):
        return [replace(plan, parallel=parallel)]
    if quiet and plan.keep == "always":
        # A second batch would keep a second node for every cell.
        return [replace(plan, parallel=len(plan.cpu_sets) or 1)]
    others = tuple(stage for stage in plan.stages if not stage.quiet)
    shared = replace(plan, stages=others, parallel=parallel, cpu_sets=())
    exclusive = replace(plan, stages=quiet, parallel=len(plan.cpu_sets) or 1)
    return [batch for batch in (shared, exclusive) if batch.stages]
