"""The registry of stages, in execution order."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.observe.node import NodeSnapshot
from lab.stages import kernel, qos_class, quota
from lab.stages.common.contract import Stage
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.observation import Shares
from lab.stages.eviction import stage as eviction
from lab.stages.eviction.observation import Evictions
from lab.stages.steps import stage as steps
from lab.stages.steps.observation import StepResults
from lab.stages.watch import stage as watch
from lab.stages.watch.observation import Watched

Observation = NodeSnapshot | quota.Answers | Shares | Evictions | StepResults | Watched

STAGES: tuple[Stage, ...] = (
    qos_class.STAGE,
    kernel.STAGE,
    quota.STAGE,
    cpu.STAGE,
    eviction.STAGE,
    eviction.PRIORITY_STAGE,
    watch.STAGE,
    # Last, because steps leave the node changed.
    steps.STAGE,
)

by_name: Mapping[str, Stage] = {stage.name: stage for stage in STAGES}


def select(names: Sequence[str] | None, experiment: Experiment, claimed: Sequence[str] = ()) -> tuple[Stage, ...]:
    """Return the named stages in execution order; raise UsageError for an unknown name.

    The default is ``[stages]``, or else the stages of the claims plus steps, watch, or class and kernel.
    """
    if names is None:
        names = _list_default_names(experiment, claimed)
    unknown = sorted(set(names) - set(by_name))
    if unknown:
        raise UsageError(f"unknown stage {', '.join(unknown)}; available: {', '.join(by_name)}")
    selected = tuple(stage for stage in STAGES if stage.name in names)
    if not experiment.node.real_images:
        return selected
    others = ", ".join(stage.name for stage in selected if stage.name not in ("steps", "watch"))
    if others:
        raise UsageError(f"real_images works only with the steps and watch stages: move {others} to another experiment")
    return tuple(_configure(stage, experiment) for stage in selected)


def _list_default_names(experiment: Experiment, claimed: Sequence[str]) -> list[str]:
    if experiment.stages:
        return list(experiment.stages)
    if experiment.steps:
        return [*claimed, "steps"]
    if experiment.node.real_images:
        return [*claimed, "watch"]
    return [*claimed, "class", "kernel"]


def _configure(stage: Stage, experiment: Experiment) -> Stage:
    return watch.configure(experiment) if stage.name == "watch" else stage
