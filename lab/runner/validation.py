"""Check a planned run before any node starts: reject what cannot work, and collect warnings for the user."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from http import HTTPStatus

from lab.core import node_scripts
from lab.core.formatting import wrap
from lab.core.model import Cell, Gate, ResultsError, UsageError
from lab.experiment import upgrade_path
from lab.experiment.model import Experiment
from lab.kubernetes.binaries.download import DownloadError
from lab.kubernetes.binaries.releases import explain_missing_release, is_known_release
from lab.kubernetes.features.locked_gates import check_fix_exists, check_not_locked
from lab.nodes import hugepages
from lab.nodes.contract import Provider
from lab.report.omissions import MESSAGE_COLUMNS
from lab.results.choice import get_sort_key
from lab.results.edits import name_edits
from lab.results.grid import ResultGrid
from lab.results.identity.compare import FLAG_BY_INPUT
from lab.results.standing import Standing
from lab.results.store import Attempt
from lab.runner import claim_check, foreseen
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages import by_name, ignored_settings, list_default_names
from lab.stages.common.admissions.undecided import require_namespace
from lab.stages.common.collecting import inside
from lab.stages.common.contract import Setup, Stage
from lab.stages.cpu import loads


def choose_distro(provider: type[Provider], requested: str | None = None) -> str:
    """Return the requested Kubernetes distribution. The default is ``upstream`` for local nodes, otherwise ``k3s``."""
    if requested:
        return requested
    return "upstream" if provider.is_local else "k3s"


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


def validate(plan: Plan, lab: Lab) -> None:
    """Raise UsageError for an invalid setting, an invalid claim in CLAIM.md, or a nonexistent Kubernetes release."""
    validate_settings(plan, lab)
    require_releases(plan, lab)


def require_releases(plan: Plan, lab: Lab) -> None:
    """Raise UsageError if the download server answers 404 for a Kubernetes release that the plan needs.

    Other failures, such as a timeout, do not prove that the release is missing, and are ignored here.
    """
    for cell in plan.cells:
        for version, error in _probe_unknown_releases(cell, plan, lab).items():
            if error.status == HTTPStatus.NOT_FOUND:
                raise UsageError(explain_missing_release(version, cell.distro, error))


def _probe_unknown_releases(cell: Cell, plan: Plan, lab: Lab) -> dict[str, DownloadError]:
    """Check that the Kubernetes releases of a run can be downloaded, and return any errors by version."""
    targets = [cell]
    if any(stage.name == "steps" for stage in plan.stages):
        targets += upgrade_path.list_targets(lab.experiment, cell)
    errors = {}
    for target in targets:
        if is_known_release(target.version, target.distro):
            continue
        if error := lab.kubernetes.probe_download(target):
            errors[target.version] = error
    return errors


def validate_settings(plan: Plan, lab: Lab, *, is_remote: bool = False) -> None:
    """Raise one UsageError that lists every invalid setting and every invalid claim in CLAIM.md.

    Without this check, these mistakes would show only after minutes of work on a node. If ``is_remote`` is set,
    workers on other machines boot the nodes, and each of them checks what its own engine can give.
    """
    experiment = lab.experiment
    checks = _list_checks(plan, lab)
    if not is_remote:
        checks.append(lab.provider.check_cpus)
    errors = list(experiment.misnamed)
    for name in _list_used_pods(plan, experiment):
        errors += experiment.mistakes.get(name, ())
    for check in checks:
        try:
            check()
        except UsageError as error:
            errors.append(str(error))
    errors += claim_check.find_errors(lab.claims.claims, experiment)
    if errors:
        distinct_errors = dict.fromkeys(errors)
        raise UsageError("\n".join(distinct_errors))
    prepare_images(plan, lab)


def _list_checks(plan: Plan, lab: Lab) -> list[Callable[[], object]]:
    experiment = lab.experiment
    node = experiment.node if lab.provider.name == "local" else None
    checks: list[Callable[[], object]] = [
        partial(lab.preparation.validate, experiment),
        partial(inside.validate_writes, experiment),
    ]
    if pages := experiment.node.hugepages:
        memory_mib = node.memory_mib if node else None
        checks.append(partial(hugepages.validate, pages, lab.provider.engine(), memory_mib))
    has_steps = any(stage.name == "steps" for stage in plan.stages)
    if has_steps and (commands := experiment.list_node_commands()):
        checks.append(partial(lab.provider.check_commands_allowed, commands))
    planned_steps = experiment.steps if has_steps else ()
    for cell in plan.cells:
        checks.append(partial(check_fix_exists, cell))
        checks.append(partial(check_not_locked, cell.gates, cell))
        checks.append(partial(_check_locked_gates, cell, "kubelet", experiment))
        for step in planned_steps:
            for component, change in (step.upgrade or {}).items():
                checks.append(partial(_check_locked_gates, cell.with_change(change), component, experiment))
    # Steps are validated even if they do not run, because they determine which objects the other stages apply.
    steps = [by_name["steps"]] if experiment.steps else []
    distinct_stages = dict.fromkeys([*steps, *plan.stages])
    checks.append(partial(require_namespace, plan.stages, experiment))
    for stage in distinct_stages:
        expressions = _list_expressions(stage.name, lab)
        setup = Setup(experiment=experiment, cells=plan.cells, expressions=expressions, node=node)
        checks.append(partial(ignored_settings.validate, stage, experiment))
        checks.append(partial(stage.validate, setup))
        checks += [
            partial(node_scripts.hash_scripts, stage.scripts, cell.distro, lab.scripts, ()) for cell in plan.cells
        ]
    return checks


def _check_locked_gates(cell: Cell, component: str, experiment: Experiment) -> None:
    """Raise UsageError if the run would change a feature gate of ``component`` that Kubernetes locks to its default."""
    configured = experiment.kubelet.get("featureGates") if component == "kubelet" else None
    effective = (configured if isinstance(configured, dict) else {}) | cell.select_gates(component)
    gates = [Gate(name=name, enabled=value) for name, value in effective.items() if isinstance(value, bool)]
    check_not_locked(gates, cell)


def _list_expressions(stage: str, lab: Lab) -> list[str]:
    expressions = []
    for claim in lab.claims.claims:
        if claim.stage == stage:
            expressions += [claim.predict, claim.falsify]
    return expressions


def _list_used_pods(plan: Plan, experiment: Experiment) -> list[str]:
    """Return the names of the pods that the planned stages must be able to create.

    The ``steps`` stage is left out, because there a rejected pod is a result and not an error.
    """
    names: list[str] = []
    for stage in plan.stages:
        if stage.name == "steps":
            continue
        # The stage's own check reports invalid settings.
        with suppress(UsageError):
            names += stage.list_used_pods(experiment)
    return names


def prepare_images(plan: Plan, lab: Lab) -> None:
    """Fetch the container images once, before the child processes for the nodes start.

    Raise UsageError if the experiment asks for real images or kernel parameters on k3s. The lab supports both only with
    upstream Kubernetes.
    """
    if any(cell.distro != "upstream" for cell in plan.cells):
        problem = "need upstream Kubernetes on a local node: use --provider local, without k3s"
        if lab.experiment.node.real_images:
            raise UsageError(f"real images {problem}")
        if lab.experiment.node.kernel_parameters:
            raise UsageError(f"kernel parameters {problem}")
    if lab.preparation.needs_registry(lab.experiment):
        # Nothing is downloaded from a registry for a node that cannot start.
        lab.provider.require_ready()
    lab.fetch_images(plan)


def list_warnings(plan: Plan, lab: Lab) -> list[str]:
    """List what the user should know before a node boots."""
    warnings = [*lab.experiment.warnings, *lab.claims.warnings]
    warnings += node_scripts.list_warnings(lab.experiment.results.parent)
    warnings += claim_check.list_warnings(
        lab.claims.claims, lab.experiment, has_article_threshold=lab.has_article_threshold
    )
    warnings += _explain_rankings(plan, lab)
    if lab.provider.name == "local":
        warnings += foreseen.list_size_warnings(plan.stages, lab.experiment, lab.kubelet_settings)
    if any(stage.name == "steps" for stage in plan.stages):
        warnings += foreseen.list_wait_warnings(lab.experiment)
    for stage in plan.stages:
        warnings += ignored_settings.list_substitutions(stage, lab.experiment)
    warnings += ignored_settings.describe_unused(_list_all_stages(plan, lab), plan.stages, lab.experiment)
    warnings += _explain_idle_cpus(plan, lab)
    warnings += explain_conflicts(plan, lab)
    for mistakes in lab.experiment.mistakes.values():
        warnings += mistakes
    if plan.cells:
        warnings += lab.provider.list_warnings()
        errors: dict[str, DownloadError] = {}
        for cell in plan.cells:
            errors |= _probe_unknown_releases(cell, plan, lab)
        warnings += [f"cannot confirm that the release {version} exists: {error}" for version, error in errors.items()]
    return list(dict.fromkeys(warnings))


def _list_all_stages(plan: Plan, lab: Lab) -> list[Stage]:
    claimed = lab.claims.stages
    names = [*list_default_names(lab.experiment, claimed), *claimed]
    stages = {name: by_name[name] for name in names if name in by_name}
    stages |= {stage.name: stage for stage in plan.stages}
    return list(stages.values())


def _explain_rankings(plan: Plan, lab: Lab) -> list[str]:
    stages = {stage.name for stage in plan.stages}
    claims = [claim for claim in lab.claims.claims if claim.stage in stages]
    return [_wrap_warning(text) for text in claim_check.list_ranking_warnings(claims, plan.cells, lab.experiment)]


def _explain_idle_cpus(plan: Plan, lab: Lab) -> list[str]:
    """Return a warning if the ``cpu`` stage would leave some of the node's CPUs idle.

    In that stage, a neighbour pod competes with the measured pods for CPU time. CPUs stay idle if the neighbour has
    fewer busy processes than the node has CPUs.
    """
    if not any(stage.name == "cpu" for stage in plan.stages):
        return []
    cpus = int(lab.provider.describe_node().get("vcpus") or 0)
    return [
        f"the neighbour {name} leaves CPUs idle; without `busy`, it runs a busy process for each CPU"
        for name in loads.select_neighbours(lab.experiment)
        if 0 < loads.count_written(lab.experiment, name) < cpus
    ]


def explain_conflicts(plan: Plan, lab: Lab) -> list[str]:
    """Return a warning if this run's results would conflict with the stored results of other Kubernetes versions.

    Results conflict if their inputs differ, for example because a manifest was edited between the two runs.
    `lab summary` refuses to show such results in one table.
    """
    if not plan.cells or plan.options.quick:
        return []
    try:
        grid = lab.build_grid(plan.stages)
    except ResultsError as error:
        return [f"the summary will refuse the results with exit code 4: {error}"]
    conflicts = [standing for stage in plan.stages for standing in _list_conflicts(stage, plan, lab, grid)]
    if not conflicts:
        return []
    stages = ", ".join(dict.fromkeys(standing.stage for standing in conflicts))
    cells = ", ".join(dict.fromkeys(standing.cell.label for standing in conflicts))
    inputs = [name for standing in conflicts for name in standing.changes]
    names = name_edits(inputs, [standing.attempt.shown for standing in conflicts if standing.attempt], lab.experiment)
    text = (
        f"{stages} of {cells} had other inputs ({names}), so the summary will refuse the results with exit code 4; "
        "add those versions to this run, or use --results"
    )
    return [_wrap_warning(text)]


def _wrap_warning(text: str) -> str:
    return "\n  ".join(wrap(text, MESSAGE_COLUMNS - len("warning: ")))


def _list_conflicts(stage: Stage, plan: Plan, lab: Lab, grid: ResultGrid[Attempt]) -> list[Standing]:
    stored = [attempt.cell for attempt in grid.chosen if attempt.cell.distro == plan.cells[0].distro]
    cells = sorted({*stored, *plan.cells}, key=get_sort_key)
    standings = [
        grid.look_up(cell, stage.name, partial(lab.identify_plan, stage, cell, plan.options)) for cell in cells
    ]
    adds_cell = any(standing.attempt is None and standing.cell in plan.cells for standing in standings)
    if not adds_cell and all(name in FLAG_BY_INPUT for standing in standings for name in standing.changes):
        # A trial with other flags leaves the table as it is.
        return []
    return [standing for standing in standings if standing.changes and standing.cell not in plan.cells]


def explain_uncommitted(plan: Plan, lab: Lab) -> str:
    """Return an error message if uncommitted changes to CLAIM.md forbid the run, and otherwise an empty string."""
    if plan.options.quick or lab.claims.state == "clean":
        return ""
    return f"{lab.claims.path} is not committed, so the results would not count: commit or restore it, or use --quick"
