"""Checks before any node starts: validation of a plan, reuse of stored results, and the cost estimate."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from decimal import Decimal

from lab.claims.language import Claim, attributes_in, names_in
from lab.core.model import UsageError
from lab.experiment import HELPERS, NODE, POD, Experiment
from lab.experiment.cases import containers_of
from lab.observe.node import CONTAINER_NAMES, POD_NAMES
from lab.results.store import Attempt
from lab.runner.run import Lab, Plan, expected_duration, expected_seconds, is_measured
from lab.stages import by_name
from lab.stages.cpu import check as cpu_check
from lab.stages.eviction import check as eviction_check
from lab.stages.steps import actions as steps_verbs
from lab.stages.steps.observation import CONTAINER_OVER_TIME, POD_OVER_TIME

CPUS, MEMORY_MIB = 2, 4096
"""The default size of a node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Estimate:
    """Expected duration and cost. ``hourly_price`` is per node, in US dollars; 0 for free nodes."""

    minutes: int
    dollars: float
    hourly_price: Decimal


def estimate(plan: Plan, lab: Lab) -> Estimate:
    """Estimate the duration and cost of a plan. A rented node costs at least one cent."""
    if not plan.cells:
        return Estimate(minutes=0, dollars=0.0, hourly_price=Decimal(0))
    durations = expected_seconds(plan, lab).values()
    price = Decimal(lab.provider.hourly_price())
    dollars = sum(max(Decimal("0.01"), price * Decimal(seconds) / 3600) for seconds in durations) if price else 0
    minutes = max(1, round(expected_duration(plan, lab) / 60))
    return Estimate(minutes=minutes, dollars=float(dollars), hourly_price=price)


def check_cost(cost: Estimate, max_cost: float | None, consequence: str = "nothing was started") -> None:
    """Raise UsageError unless the estimate is within ``--max-cost``."""
    if max_cost is not None and not cost.dollars <= max_cost:
        raise UsageError(f"--max-cost {max_cost:g}: this is expected to cost ${cost.dollars:.2f}; {consequence}")


def find_reusable(plan: Plan, lab: Lab) -> list[Attempt]:
    """Return the stored attempts that ``--missing`` uses instead of measuring again."""
    return [
        max(
            (attempt for attempt in lab.store.attempts(cell=cell, stage=stage.name) if attempt.countable),
            key=lambda attempt: (attempt.started, attempt.number),
        )
        for cell in plan.cells
        for stage in plan.stages
        if plan.only_missing and is_measured(cell, stage, plan, lab)
    ]


def drop_measured(plan: Plan, reused: Sequence[Attempt]) -> Plan:
    """Return the plan without the cells that need no node."""
    done = {(attempt.cell.name, attempt.stage) for attempt in reused}
    cells = (cell for cell in plan.cells if any((cell.name, stage.name) not in done for stage in plan.stages))
    return replace(plan, cells=tuple(cells))


def explain_uncommitted(plan: Plan, lab: Lab) -> str:
    """Return why the claims keep the plan from starting, or an empty string."""
    if plan.options["quick"] or lab.claims.state == "clean":
        return ""
    return f"{lab.claims.path} is not committed, so the results would not count: commit or restore it, or use --quick"


def validate(plan: Plan, lab: Lab) -> None:
    """Raise UsageError for invalid steps and claims, which would otherwise fail only after minutes on a node."""
    steps_verbs.check(lab.experiment, plan.cells[0].distro)
    if by_name["cpu"] in plan.stages and lab.provider.name == "local":
        cpu_check.check(lab.experiment, lab.experiment.node.get("cpus", CPUS))
    if by_name["eviction"] in plan.stages:
        claims = [claim for claim in lab.claims.claims if claim.stage == "eviction"]
        asked = [text for claim in claims for text in (claim.predict, claim.falsify)]
        memory_mib = lab.experiment.node.get("memory_mib", MEMORY_MIB) if lab.provider.name == "local" else None
        eviction_check.check(lab.experiment, plan.cells, asked, memory_mib)
    # Those of the experiment, and those that an upgrade adds to it. The API server shows a pod that the kubelet reads
    # from a file under its own name and the node's.
    own = {name: case for name, case in lab.experiment.cases.items() if name not in HELPERS and case["template"] == POD}
    pods = [f"{name}-{NODE}" if case["static"] else name for name, case in own.items()]
    containers = dict.fromkeys(name for case in own.values() for name in containers_of(case))
    known = {"step": [step["name"] for step in lab.experiment.steps], "pod": pods, "container": [*containers]}
    for claim in lab.claims.claims:
        if claim.stage not in by_name:
            raise UsageError(f"claim {claim.id}: there is no stage {claim.stage}; there are {', '.join(by_name)}")
        for kind, there in known.items():
            if wrong := sorted(names_in(claim, f"{kind}s") - set(there)):
                names = f"there are {', '.join(there)}" if there else "there are none; an upgrade takes --path"
                raise UsageError(f"claim {claim.id}: there is no {kind} {', '.join(wrong)}; {names}")
        _check_attributes(claim, lab.experiment)


def _check_attributes(claim: Claim, experiment: Experiment) -> None:
    """UsageError for a value of pods and containers that the stages which look at their cgroups do not have."""
    if claim.stage not in ("kernel", "steps"):
        return
    over_time = claim.stage == "steps"
    files = [name.replace(".", "_") for name in experiment.stages.get(claim.stage, {}).get("files", ())]
    known = {
        "pods": {*POD_NAMES, *(POD_OVER_TIME if over_time else ())},
        "containers": {*CONTAINER_NAMES, *files, *(CONTAINER_OVER_TIME if over_time else ())},
    }
    for record, there in known.items():
        if wrong := sorted(attributes_in(claim, record) - there):
            raise UsageError(
                f"claim {claim.id}: {record} have no {', '.join(wrong)}; they have {', '.join(sorted(there))}"
            )
