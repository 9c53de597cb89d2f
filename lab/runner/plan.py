"""Checks before any node starts: validation of a plan, reuse of stored results, and the cost estimate."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import partial

from lab.core.model import ResultsError, UsageError
from lab.experiment import Experiment, isolation
from lab.experiment.images import list_sources
from lab.experiment.schema import to_tuple
from lab.nodes import hugepages
from lab.nodes.contract import Provider
from lab.nodes.digitalocean.provider import DropletProvider
from lab.results.store import Attempt
from lab.runner import claim_check
from lab.runner.records import Lab, Plan
from lab.runner.schedule import compare_newest, estimate_duration, estimate_phases, find_reusable_attempt
from lab.stages import by_name
from lab.stages.common import inside
from lab.stages.common.contract import Setup


@dataclass(frozen=True, slots=True, kw_only=True)
class Estimate:
    """Expected duration and cost. ``hourly_price`` is per node, in US dollars; 0 for free nodes."""

    nodes: int
    minutes: int
    dollars: float
    hourly_price: Decimal


def choose_distro(provider: type[Provider], requested: str | None = None) -> str:
    """Return the requested distribution, or the default for a provider."""
    return requested or ("upstream" if provider.is_local else "k3s")


def check_provider(provider: type[Provider], distro: str, experiment: Experiment, parallel: int | None) -> None:
    """Raise UsageError if the provider's nodes cannot run the distribution or the experiment."""
    if distro == "upstream" and not provider.is_local:
        raise UsageError(f"--distro upstream needs a local node; on {provider.name} use --distro k3s")
    if experiment.program and distro != "upstream":
        raise UsageError(f"[node] program needs upstream Kubernetes on a local node; {distro} is not supported")
    if not provider.several and (parallel or 1) > 1:
        raise UsageError(f"--parallel {parallel}: there is only one machine")
    if experiment.node.swap_mib and not provider.is_local:
        raise UsageError(f"[node] swap_mib needs local nodes; {provider.name} nodes have no swap")


def estimate(plan: Plan, lab: Lab) -> Estimate:
    """Estimate the duration and cost of a plan. A rented node costs at least one cent."""
    if not plan.cells:
        return Estimate(nodes=0, minutes=0, dollars=0.0, hourly_price=Decimal(0))
    durations = [sum(estimate_phases(cell, plan, lab).values()) for cell in plan.cells]
    price = Decimal(lab.provider.hourly_price())
    dollars = sum(max(Decimal("0.01"), price * Decimal(seconds) / 3600) for seconds in durations) if price else 0
    minutes = max(1, round(estimate_duration(plan, lab) / 60))
    return Estimate(nodes=len(plan.cells), minutes=minutes, dollars=float(dollars), hourly_price=price)


def check_cost(cost: Estimate, max_cost: float | None, consequence: str = "nothing was started") -> None:
    """Raise UsageError unless the estimate is within ``--max-cost``."""
    if max_cost is not None and not cost.dollars <= max_cost:
        raise UsageError(f"--max-cost {max_cost:g}: this is expected to cost ${cost.dollars:.2f}; {consequence}")


def find_reusable(plan: Plan, lab: Lab) -> list[Attempt]:
    """Return the stored attempts that ``--missing`` uses instead of measuring again."""
    attempts = (find_reusable_attempt(cell, stage, plan, lab) for cell in plan.cells for stage in plan.stages)
    return [attempt for attempt in attempts if attempt is not None]


def drop_measured(plan: Plan, reused: Sequence[Attempt]) -> Plan:
    """Return the plan without the cells that need no node."""
    done = {(attempt.cell.name, attempt.stage) for attempt in reused}
    cells = (cell for cell in plan.cells if any((cell.name, stage.name) not in done for stage in plan.stages))
    return replace(plan, cells=tuple(cells))


def explain_conflicts(plan: Plan, lab: Lab) -> list[str]:
    """Return a warning for every stage whose new attempts the summary would refuse to show next to stored ones."""
    warnings = []
    for stage in plan.stages if plan.cells and not plan.options.quick else ():
        try:
            stored = [attempt for attempt in lab.store.attempts(stage=stage.name) if attempt.cell not in plan.cells]
        except ResultsError as error:
            return [f"the summary will refuse the results with exit code 4: {error}"]
        newest = compare_newest(stored, plan.cells[0], stage, plan, lab)
        if cells := [attempt.cell.label for attempt, difference in newest if difference.inputs]:
            names = sorted({name for _, difference in newest for name in difference.inputs})
            warnings.append(
                f"stage {stage.name} was measured on {', '.join(cells)} with other inputs ({', '.join(names)}), so the "
                "summary will refuse the results with exit code 4; add those versions to this run, or use --results"
            )
    return warnings


def explain_uncommitted(plan: Plan, lab: Lab) -> str:
    """Return why the claims keep the plan from starting, or an empty string."""
    if plan.options.quick or lab.claims.state == "clean":
        return ""
    return f"{lab.claims.path} is not committed, so the results would not count: commit or restore it, or use --quick"


def validate(plan: Plan, lab: Lab) -> None:
    """Raise UsageError with all invalid settings and claims, which would otherwise fail after minutes on a node."""
    experiment = lab.experiment
    node = experiment.node if lab.provider.name == "local" else None
    checks = [partial(isolation.validate, experiment), partial(inside.validate_writes, experiment)]
    if pages := experiment.node.hugepages:
        checks.append(partial(hugepages.validate, pages, lab.provider.engine(), node.memory_mib if node else None))
    if any(stage.name == "steps" for stage in plan.stages) and (commands := experiment.list_node_commands()):
        checks.append(partial(lab.provider.check_commands_allowed, commands))
    # Steps are always validated, because they determine which objects the other stages apply.
    for stage in dict.fromkeys((by_name["steps"], *plan.stages)):
        claims = [claim for claim in lab.claims.claims if claim.stage == stage.name]
        expressions = [text for claim in claims for text in (claim.predict, claim.falsify)]
        setup = Setup(experiment=experiment, cells=plan.cells, expressions=expressions, node=node)
        checks.append(partial(stage.validate, setup))
    errors = list(experiment.misnamed)
    for name in _list_used_pods(plan, experiment):
        errors += experiment.mistakes.get(name, ())
    for check in checks:
        try:
            check()
        except UsageError as error:
            errors.append(str(error))
    if errors := [*errors, *claim_check.find_errors(lab.claims.claims, experiment)]:
        raise UsageError("\n".join(dict.fromkeys(errors)))
    prepare_images(plan, lab)


def _list_used_pods(plan: Plan, experiment: Experiment) -> list[str]:
    """List the pods that the planned stages need on the node. A step records a rejection as its result."""
    names: list[str] = []
    for stage in plan.stages:
        if stage.name == "steps":
            continue
        # The stage's own check reports invalid settings.
        with suppress(UsageError):
            names += stage.pods(experiment)
            names += to_tuple(experiment.get_settings(stage.name).neighbour)
    return names


def list_warnings(plan: Plan, lab: Lab) -> list[str]:
    """List what the user should know before a node boots."""
    about_claims = [*lab.claims.warnings, *claim_check.list_warnings(lab.claims.claims, lab.experiment)]
    warnings = [*lab.experiment.warnings, *about_claims, *explain_conflicts(plan, lab)]
    for mistakes in lab.experiment.mistakes.values():
        warnings += mistakes
    if plan.cells and isinstance(lab.provider, DropletProvider):
        warnings += lab.provider.list_size_warnings()
    return warnings


def prepare_images(plan: Plan, lab: Lab) -> None:
    """Check that the nodes support the settings, and fetch the images, which the cells' processes inherit."""
    for key in ("real_images", "kernel_parameters"):
        if getattr(lab.experiment.node, key) and any(cell.distro != "upstream" for cell in plan.cells):
            raise UsageError(
                f"{key.replace('_', ' ')} need upstream Kubernetes on a local node: use --provider local, without k3s"
            )
    if None in list_sources(lab.experiment).values():
        # Nothing is downloaded from a registry for a node that cannot start.
        lab.provider.require_ready()
    lab.fetch_all_images(plan)
