"""Estimate how long a planned run will take, and what its rented nodes will cost."""

import platform
from dataclasses import asdict, dataclass
from decimal import Decimal
from pathlib import Path

from lab.core.model import Cell, UsageError, sha256_json
from lab.kubernetes import distro
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.schedule import split_into_batches

LOCAL_PHASES = {"boot": 0.0, "install": 15.0}
REMOTE_PHASES = {"boot": 90.0, "install": 45.0, "removal": 20.0}
"""The approximate seconds that a remote node spends in each phase outside the measurement stages.

``boot`` includes the upload of the binaries.
"""
MACHINE_ID = Path("/etc/machine-id")


@dataclass(frozen=True, slots=True, kw_only=True)
class Estimate:
    """Expected duration and cost. ``hourly_price`` is per node, in US dollars; 0 for free nodes."""

    nodes: int
    minutes: int
    dollars: float
    hourly_price: Decimal


def estimate_cost(plan: Plan, lab: Lab) -> Estimate:
    """Estimate the duration and cost of a plan with all its rounds."""
    if not plan.cells:
        return Estimate(nodes=0, minutes=0, dollars=0.0, hourly_price=Decimal(0))
    rounds = _group_rounds(plan)
    return Estimate(
        nodes=sum(times * len(example.cells) for example, times in rounds),
        minutes=max(1, round(estimate_duration(plan, lab) / 60)),
        dollars=float(sum(times * estimate_rent(example, lab) for example, times in rounds)),
        hourly_price=Decimal(lab.provider.hourly_price()),
    )


def _group_rounds(plan: Plan) -> list[tuple[Plan, int]]:
    """Return the plan, and its later rounds if every attempt counts, each with the number of equal rounds."""
    rounds = [(plan, 1)]
    done = plan.rounds.number
    for last in sorted(set(map(plan.count_rounds, plan.cells))):
        if last > done:
            cells = [cell for cell in plan.cells if plan.count_rounds(cell) >= last]
            rounds.append((plan.build_round(last, cells), last - done))
            done = last
    return rounds


def estimate_rent(plan: Plan, lab: Lab) -> Decimal:
    """Estimate the US dollars for the nodes of one round. A rented node costs at least one cent."""
    price = Decimal(lab.provider.hourly_price())
    dollars = Decimal(0)
    for cell in plan.cells if price else ():
        seconds = sum(estimate_phases(cell, plan, lab).values())
        dollars += max(Decimal("0.01"), price * Decimal(seconds) / 3600)
    return dollars


def check_cost(cost: Estimate, max_cost: float | None, consequence: str = "nothing was started") -> None:
    if max_cost is not None and not cost.dollars <= max_cost:
        raise UsageError(f"--max-cost {max_cost:g}: this is expected to cost ${cost.dollars:.2f}; {consequence}")


def estimate_duration(plan: Plan, lab: Lab) -> float:
    """Estimate the wall-clock seconds of a plan with all its rounds."""
    total = 0.0
    for example, times in _group_rounds(plan):
        total += times * sum(estimate_batch(batch, lab) for batch in split_into_batches(example, lab))
    return total


def estimate_batch(batch: Plan, lab: Lab) -> float:
    """Estimate the wall-clock seconds in which each cell of a batch is measured on one node."""
    lanes = [0.0] * batch.parallel
    for cell in batch.cells:
        first_free = lanes.index(min(lanes))
        lanes[first_free] += sum(estimate_phases(cell, batch, lab).values())
    return max(lanes)


def estimate_phases(cell: Cell, plan: Plan, lab: Lab) -> dict[str, float]:
    """Return the expected seconds of each phase (``boot``, ``install``, each stage) for one Kubernetes version.

    Each duration comes from the last run on this machine with the same version, feature gates and options. Without such
    a run, a default is used.
    """
    stages = plan.select_stages(cell)
    previous: dict[str, float] = {}
    wanted = {
        "options": asdict(plan.options),
        "cell": cell.as_json(),
        "conditions": describe_conditions(plan, lab),
    }
    for record in lab.store.records():
        if all(record.get(key) == value for key, value in wanted.items()):
            previous |= record["seconds"]
    slowdown = distro(cell.distro).slowdown
    defaults = dict(LOCAL_PHASES if lab.provider.is_local else REMOTE_PHASES)
    for stage in stages:
        defaults[stage.name] = stage.seconds(lab.experiment, plan.options) * slowdown.get(stage.name, 1.0)
    return {phase: previous.get(phase, seconds) for phase, seconds in defaults.items()}


def describe_conditions(plan: Plan, lab: Lab) -> str:
    """Return a hash of the conditions that affect a run's duration, such as the machine and the node's CPU count.

    The hash is stored with the measured durations. An estimate uses only the durations that have the same hash.
    """
    machine = MACHINE_ID.read_text() if MACHINE_ID.exists() else ""
    facts = [
        machine,
        platform.node(),
        lab.provider.name,
        lab.provider.engine(),
        lab.experiment.node.cpus,
        plan.parallel,
        lab.experiment.source_digest,
    ]
    return sha256_json(facts)[:16]
