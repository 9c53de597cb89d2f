"""Decide which stages still need measuring, assign them to nodes, and estimate their duration."""

from __future__ import annotations

import os
import platform
from collections.abc import Iterable
from dataclasses import asdict, replace
from pathlib import Path

from lab.core.model import Cell, sha256_json
from lab.kubernetes import distro
from lab.nodes.preflight import CONTROL_PLANE_MIB
from lab.results.identity import Difference, compare, identify
from lab.results.reading import read
from lab.results.store import Attempt
from lab.runner import cores
from lab.runner.records import Lab, Plan
from lab.stages.common.contract import Stage

LOCAL_PHASES = {"boot": 0.0, "install": 15.0}
REMOTE_PHASES = {"boot": 90.0, "install": 45.0, "removal": 20.0}
"""The approximate seconds outside the stages. Booting includes the upload of the binaries."""
LOWEST_LIMIT = 3
"""The droplet limit that is assumed if the token may not read the account."""


def compare_newest(
    attempts: Iterable[Attempt], cell: Cell, stage: Stage, plan: Plan, lab: Lab
) -> list[tuple[Attempt, Difference]]:
    """Compare a planned attempt with the newest valid attempt of every cell in the same environment."""
    valid = [attempt for attempt in attempts if attempt.countable and attempt.cell.distro == cell.distro]
    if not valid:
        return []
    planned, newest = lab.identify_plan(stage, cell, plan.options), {}
    for attempt in sorted(valid, key=lambda attempt: (attempt.started, attempt.number)):
        difference = compare(identify(attempt, lab.experiment), planned)
        if not difference.environment:
            newest[attempt.cell.name] = attempt, difference
    return list(newest.values())


def find_reusable_attempt(cell: Cell, stage: Stage, plan: Plan, lab: Lab) -> Attempt | None:
    """With ``--missing``, return the newest valid attempt on such a node, if it is current and complete."""
    stored = lab.store.attempts(cell=cell, stage=stage.name) if plan.only_missing else []
    for attempt, difference in compare_newest(stored, cell, stage, plan, lab):
        if difference.release and not plan.reuses_other_releases:
            continue
        if not difference.inputs and read(attempt, lab.claims).is_complete:
            return attempt
    return None


def select_pending(cell: Cell, plan: Plan, lab: Lab) -> tuple[Stage, ...]:
    """Return the stages that have no reusable attempt."""
    return tuple(stage for stage in plan.stages if find_reusable_attempt(cell, stage, plan, lab) is None)


def set_parallel(plan: Plan, lab: Lab, requested: int | None, used_mib: int | None = None) -> Plan:
    """Return the plan with as many nodes at a time as were requested, or else as the machine or account allows.

    ``used_mib`` is the memory that a local node takes, if it does not use all that it has.
    """
    wanted = min(requested or len(plan.cells), len(plan.cells)) if lab.provider.several else 1
    if wanted == 1:
        return plan
    if lab.provider.is_local:
        node = lab.experiment.node
        parallel = requested or min(wanted, count_parallel_nodes(used_mib or node.memory_mib))
        sets = cores.divide(cores.list_cores(), node.cpus, min(wanted, parallel), keeps_spare=requested is None)
        return replace(plan, parallel=parallel, cpu_sets=sets)
    # The preflight checks report an account that is full.
    available = lab.provider.count_available()
    limit = (requested or LOWEST_LIMIT) if available is None else available or 1
    if requested and limit < wanted:
        lab.log(f"--parallel {requested} is reduced to {limit} to stay within the account's limit")
    return replace(plan, parallel=min(wanted, limit))


def count_parallel_nodes(memory_mib: int) -> int:
    """Return how many local nodes fit in parallel: one per CPU, if memory allows."""
    import psutil

    by_memory = int(psutil.virtual_memory().available >> 20) // (memory_mib + CONTROL_PLANE_MIB)
    return max(1, min(by_memory, len(os.sched_getaffinity(0))))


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


def describe_conditions(plan: Plan, lab: Lab) -> str:
    """Return a hash of what durations depend on, so that the records of other machines are not used for estimates."""
    machine = Path("/etc/machine-id").read_text() if Path("/etc/machine-id").exists() else ""
    node = lab.experiment.node
    facts = [machine, platform.node(), lab.provider.name, lab.provider.engine(), node.cpus, plan.parallel]
    return sha256_json([*facts, lab.experiment.source_digest])[:16]


def estimate_phases(cell: Cell, plan: Plan, lab: Lab) -> dict[str, float]:
    """Estimate the seconds of each phase of a cell: as in the last such run on this machine, else a default."""
    stages = select_pending(cell, plan, lab)
    if not stages:
        return {}
    previous: dict[str, float] = {}
    wanted = {"options": asdict(plan.options), "cell": cell.as_json(), "conditions": describe_conditions(plan, lab)}
    for record in lab.store.records():
        if all(record.get(key) == value for key, value in wanted.items()):
            previous |= record["seconds"]
    slowdown = distro(cell.distro).slowdown
    defaults = dict(LOCAL_PHASES if lab.provider.is_local else REMOTE_PHASES)
    for stage in stages:
        defaults[stage.name] = stage.seconds(lab.experiment, plan.options) * slowdown.get(stage.name, 1.0)
    return {phase: previous.get(phase, seconds) for phase, seconds in defaults.items()}


def estimate_duration(plan: Plan, lab: Lab) -> float:
    """Estimate the wall-clock seconds of a plan."""
    total = 0.0
    for batch in split_into_batches(plan, lab):
        lanes = [0.0] * batch.parallel
        for cell in batch.cells:
            lanes[lanes.index(min(lanes))] += sum(estimate_phases(cell, batch, lab).values())
        total += max(lanes)
    return total
