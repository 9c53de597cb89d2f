"""Decide which stages still need measuring, and assign them to nodes.

In the ``cpu`` stage, each local node needs cores of its own. If this machine has too few cores, the other stages run
first. The ``cpu`` stage then runs on new nodes, with fewer nodes at a time.
"""

import os
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import product

lazy import psutil

from lab.nodes.preflight import CONTROL_PLANE_MIB
from lab.results.pool import Pool
from lab.results.standing import Standing, State
from lab.runner import cores
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages.eviction.threshold import EVICTION_STAGES, build_kubelet_settings

LOWEST_LIMIT = 3
"""The assumed droplet limit of a DigitalOcean account, if the token lacks permission to read the real limit."""


def assess_plan(plan: Plan, lab: Lab, *, with_reference: bool = False) -> list[Standing]:
    """For each planned stage on each Kubernetes version, return whether a stored result exists and is up to date."""
    grid = lab.build_grid(plan.stages)
    standings = []
    for cell, stage in product(plan.cells, plan.stages):
        planned = partial(lab.identify_plan, stage, cell, plan.options)
        standings.append(grid.look_up(cell, stage.name, planned, with_reference=with_reference))
    return standings


def do_workers_need_eviction(lab: Lab) -> bool:
    """Return whether a worker gets the eviction threshold of the run only if it measures an eviction stage.

    A Dask worker or a CI job is told only the stages that it measures. If nothing but ``--stages`` names an eviction
    stage, a worker that skips that stage would measure the others with the default threshold.
    """
    return build_kubelet_settings(lab.experiment, lab.claims.stages) != lab.kubelet_settings


def keep_worker_threshold(standings: Sequence[Standing], lab: Lab) -> list[Standing]:
    """Return the standings with those eviction stages to repeat without which a worker would get another threshold."""
    if not do_workers_need_eviction(lab):
        return list(standings)
    pending = [standing for standing in standings if standing.needs_run]
    with_eviction = {standing.cell for standing in pending if standing.stage in EVICTION_STAGES}
    cells = {standing.cell for standing in pending} - with_eviction
    return [
        replace(standing, needs_run=True) if standing.cell in cells and standing.stage in EVICTION_STAGES else standing
        for standing in standings
    ]


def list_reusable(standings: Sequence[Standing]) -> list[Pool]:
    """Return the attempts that `lab run --missing` reuses instead of measuring again."""
    return [standing.attempt for standing in standings if standing.attempt and not standing.needs_run]


def find_current(plan: Plan, lab: Lab) -> list[Pool]:
    """Return the attempts that are current (up to date), so that a command can reuse them.

    The results that ship with the lab count too. Measurements that the lab took with an earlier method are left out,
    because a difference in method could be mistaken for a difference between Kubernetes versions.
    """
    standings = assess_plan(plan, lab, with_reference=True)
    return [standing.attempt for standing in standings if standing.attempt and standing.state is State.CURRENT]


def find_decided(plan: Plan, lab: Lab) -> list[Pool]:
    """Return the current results that are confirmed, and the user's UNKNOWN ones that no further attempt can end."""
    results = list_reusable(assess_plan(plan, lab, with_reference=True))
    return [result for result in results if result.is_complete or not result.is_reference]


def drop_measured(plan: Plan, reused: Sequence[Pool]) -> Plan:
    """Return the plan without the measurements that ``reused`` already provides."""
    return _drop_idle(replace(plan, reused=frozenset((attempt.cell, attempt.stage) for attempt in reused)))


def _drop_idle(plan: Plan) -> Plan:
    cells = tuple(cell for cell in plan.cells if plan.select_stages(cell))
    needed = {stage.name for cell in cells for stage in plan.select_stages(cell)}
    return replace(plan, cells=cells, stages=tuple(stage for stage in plan.stages if stage.name in needed))


def set_parallel(plan: Plan, lab: Lab, requested: int | None, used_mib: int | None = None) -> Plan:
    """Return the plan with ``parallel`` set to the number of nodes that run at a time.

    The number is ``requested`` (``--parallel``) if given, or else as many as there is room for. In both cases, a cloud
    account's limit can reduce it. ``used_mib`` is the expected memory usage of one local node; the default is the
    node's full size. `lab try` passes it, and its nodes always share their CPUs.
    """
    if not lab.provider.several:
        return plan
    wanted = min(requested or len(plan.cells), len(plan.cells))
    if wanted == 1:
        return plan
    if lab.provider.is_local:
        node = lab.experiment.node
        fitting = count_parallel_nodes(used_mib or node.memory_mib, node.cpus)
        if used_mib is None and needs_own_cpus(plan):
            fitting = min(fitting, len(os.sched_getaffinity(0)) // node.cpus or 1)
        parallel = requested or min(wanted, fitting)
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
    return replace(plan, parallel=min(wanted, limit), node_limit=limit)


def needs_own_cpus(plan: Plan) -> bool:
    """Return whether a plan has ``steps`` or ``watch``, in which nodes that share their CPUs starve each other."""
    return any(stage.find_starvation for stage in plan.stages)


def count_parallel_nodes(memory_mib: int, vcpus: int) -> int:
    """Return how many local nodes of this size can run at once on this machine; at least one.

    The nodes must fit into the available memory. They may have at most two virtual CPUs per real CPU, or they would
    starve each other.
    """
    available_mib = int(psutil.virtual_memory().available >> 20)
    by_memory = available_mib // (memory_mib + CONTROL_PLANE_MIB)
    by_cpus = 2 * len(os.sched_getaffinity(0)) // max(2, vcpus)
    return max(1, min(by_memory, by_cpus))


def split_into_batches(plan: Plan, lab: Lab) -> list[Plan]:
    """Split a plan into one or two plans that run one after the other.

    A stage such as ``cpu`` needs dedicated cores for each local node. If this machine has too few cores for all
    parallel nodes, there are two plans. The first has the stages that can share cores. The second has the other stages,
    and runs fewer nodes at a time.
    """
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
    return [_drop_idle(batch) for batch in (shared, exclusive) if batch.stages]
