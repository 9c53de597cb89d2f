"""Plan the nodes for the pods of `lab try`."""

import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from lab.core.model import EXIT_UNKNOWN, Cell, LabError
from lab.experiment.loading import assemble_experiment
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.nodes.contract import MachineSize
from lab.rules.validation import find_validation_errors
from lab.runner.lab import Lab
from lab.runner.plan import Plan, new_run_id
from lab.runner.schedule import set_parallel
from lab.runner.validation import validate
from lab.stages.common.contract import Options, Stage
from labtools.tryout import adhoc, kernel_stage, renderings, sizing
from labtools.tryout.judged import Judged
from labtools.tryout.networks import keep_networks
from labtools.tryout.trial import Trial
from labtools.tryout.turns import plan_remote_turns, plan_turns
from labtools.tryout.unmeasured import Unmeasured

USED_MIB = 1000
"""The host memory that a node uses while its pods are idle."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionGroup:
    """The versions that run the same workloads. A chart can render other pods for each version."""

    workloads: Sequence[Workload]
    plan: Plan
    lab: Lab
    stage_names: tuple[str, ...] = ()
    """Those of its mode."""
    counted: Sequence[Workload] = ()
    """Their pods fit on no node, but their replicas count in the quotas of the others."""

    @property
    def submitted(self) -> list[Workload]:
        """The workloads whose pods the API server of a node gets."""
        return [*self.workloads, *self.counted]


@dataclass(frozen=True, slots=True, kw_only=True)
class PodPlan:
    """Where each workload goes."""

    groups: Sequence[VersionGroup]
    invalid: Sequence[Workload]
    """No version accepts these, so they need no node."""
    unmeasured: Sequence[Unmeasured]


def list_errors(workload: Workload) -> list[str]:
    """Return what makes a pod invalid on every version."""
    return [*workload.errors, *find_validation_errors(workload.spec)]


def plan_pods(trial: Trial, workloads: Sequence[Workload], judged: Judged, folders: ExitStack) -> PodPlan:
    """Return the plan. A problem with some pods leaves those unmeasured."""
    invalid = []
    unmeasured = []
    runnable = []
    for workload in map(judged.drop_unused_classes, workloads):
        if list_errors(workload):
            invalid.append(workload)
        elif name := judged.find_invalid_context(workload):
            unmeasured.append(Unmeasured(workload, f"the API server rejects {name}", EXIT_UNKNOWN))
        else:
            runnable.append(workload)
    machine = _find_machine(trial, folders) if runnable else None
    groups = []
    for cells, rendered in renderings.group_versions(runnable, trial.cells):
        too_large = _list_too_large(trial, cells, rendered, machine)
        unmeasured += too_large
        left_out = {pod.workload.number for pod in too_large}
        fitting = [workload for workload in rendered if workload.number not in left_out]
        counted = [pod.workload for pod in too_large if trial.mode.takes_turns and _has_quota(pod.workload)]
        try:
            if fitting:
                groups.append(_plan_group(trial, cells, fitting, counted, machine, _make_folder(folders)))
        except LabError as error:
            unmeasured += [Unmeasured(workload, str(error), error.exit_code, cells) for workload in fitting]
    return PodPlan(groups=groups, invalid=invalid, unmeasured=unmeasured)


def plan_without_pods(trial: Trial, cells: tuple[Cell, ...], folders: ExitStack) -> VersionGroup:
    """Return a group that has no stage yet, for remote nodes that only judge the objects."""
    lab = _make_empty_lab(trial, folders)
    return VersionGroup(workloads=(), plan=set_parallel(_build_plan(cells, (), keeps=False), lab, None), lab=lab)


def _find_machine(trial: Trial, folders: ExitStack) -> MachineSize | None:
    """Return the size of the droplet or host on which the pods take turns, if they do."""
    if trial.provider.is_local or not trial.mode.takes_turns:
        return None
    provider = _make_empty_lab(trial, folders).provider
    provider.require_ready()
    return provider.find_largest_size()


def _make_empty_lab(trial: Trial, folders: ExitStack) -> Lab:
    folder = _make_folder(folders)
    return trial.nodes.make_lab(assemble_experiment(folder, {}, {}), folder)


def _make_folder(folders: ExitStack) -> Path:
    return Path(folders.enter_context(tempfile.TemporaryDirectory(prefix="lab-try-")))


def _has_quota(workload: Workload) -> bool:
    return bool(workload.get_context("ResourceQuota"))


def _list_too_large(
    trial: Trial, cells: tuple[Cell, ...], workloads: Sequence[Workload], machine: MachineSize | None
) -> list[Unmeasured]:
    most_cpus = trial.find_cpu_limit()
    pods = []
    for workload in workloads:
        reason = sizing.explain_too_large(workload, trial.chosen_size, most_cpus)
        if machine and not reason:
            reason = sizing.explain_exceeds_machine(workload, machine)
        if reason:
            if _has_quota(workload) and not trial.mode.takes_turns:
                reason += "; the quotas do not count such a pod"
            pods.append(Unmeasured(workload, reason, EXIT_UNKNOWN, cells))
    return pods


def _plan_group(
    trial: Trial,
    cells: tuple[Cell, ...],
    workloads: Sequence[Workload],
    counted: Sequence[Workload],
    machine: MachineSize | None,
    folder: Path,
) -> VersionGroup:
    mode = trial.mode
    submitted = sorted([*workloads, *counted], key=lambda workload: workload.number) if counted else workloads
    tables = mode.build_tables()
    tables["node"] = {**tables["node"], "kernel_parameters": list(trial.flags.kernel_parameters)}
    experiment = adhoc.build_experiment(submitted, folder, **tables)
    if trial.provider.is_local:
        experiment = keep_networks(experiment, is_kept=mode.keeps)
    experiment, kept_images = adhoc.add_archives(experiment, mode.archives, keep=mode.keeps)
    most_cpus = trial.find_cpu_limit()
    needs = mode.measure_needs(experiment, workloads, most_cpus)
    turns = [list(workloads)]
    if machine:
        turns = plan_remote_turns(workloads, machine)
    elif mode.takes_turns:
        turns = plan_turns(workloads, trial.chosen_size, most_cpus)
    experiment = sizing.fit_node(experiment, turns, trial.chosen_size, most_cpus, needs)
    if not trial.chosen_size.memory_mib:
        experiment = mode.enlarge(experiment, workloads)
    if machine:
        experiment = sizing.limit_node(experiment, machine)
    lab = trial.nodes.make_lab(experiment, trial.flags.results or folder)
    stages = mode.list_stages(workloads)
    if len(turns) > 1 or counted:
        stages = (kernel_stage.build_stage([list(map(make_pod_name, turn)) for turn in turns]),)
    stages = tuple(map(_mark_verdict, stages))
    plan = replace(
        _build_plan(cells, stages, keeps=mode.keeps),
        kept_images={str(name): path for name, path in kept_images.items()},
    )
    plan = set_parallel(plan, lab, None, USED_MIB + needs.memory_mib)
    validate(plan, lab)
    stage_names = tuple(stage.name for stage in stages)
    return VersionGroup(workloads=workloads, plan=plan, lab=lab, stage_names=stage_names, counted=counted)


def _mark_verdict(stage: Stage) -> Stage:
    """Say in the stamp that the stage takes the verdict on a workload from the check, and does not submit it."""
    return replace(stage, params=lambda options: {**stage.params(options), "workloads_judged_by": "check"})


def _build_plan(cells: tuple[Cell, ...], stages: tuple[Stage, ...], *, keeps: bool) -> Plan:
    options = Options(quick=True, reps=1)
    keep = "always" if keeps else "never"
    return Plan(run_id=new_run_id(), cells=cells, stages=stages, options=options, seed=0, keep=keep)
