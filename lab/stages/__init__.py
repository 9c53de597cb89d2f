"""The registry of all stages (kinds of measurement), in execution order.

This package defines dry-run, class, kernel, quota, cpu and the eviction stages. ``lab.workload_stages`` has the others.
"""

from collections.abc import Iterator, Mapping, Sequence
from pkgutil import resolve_name

from lab.core.model import UsageError
from lab.experiment.model import Experiment
from lab.stages.common.contract import Stage

STAGES = {
    # After another stage, the dry runs would first have to wait for the deletion of its pods.
    "dry-run": "lab.stages.dry_run:STAGE",
    "class": "lab.stages.qos_class:STAGE",
    "kernel": "lab.stages.kernel:STAGE",
    "quota": "lab.stages.quota:STAGE",
    "cpu": "lab.stages.cpu.stage:STAGE",
    "eviction": "lab.stages.eviction.stage:STAGE",
    "eviction-priority": "lab.stages.eviction.stage:PRIORITY_STAGE",
    "watch": "lab.workload_stages.watch.stage:STAGE",
    # Steps come last, because they leave the node changed.
    "steps": "lab.workload_stages.steps.stage:STAGE",
}
"""Maps each stage's name to the ``module:attribute`` that defines it, in execution order."""
WORKLOAD_STAGES = ("watch", "steps")
"""The stages that support ``real_images``: running the images that the manifests name instead of busybox."""


class _Registry(Mapping[str, Stage]):
    """All stages by name. A stage is imported when it is first looked up."""

    def __init__(self) -> None:
        self.loaded: dict[str, Stage] = {}

    def __getitem__(self, name: str) -> Stage:
        if name not in self.loaded:
            self.loaded[name] = resolve_name(STAGES[name])
        return self.loaded[name]

    def __contains__(self, name: object) -> bool:
        return name in STAGES

    def __iter__(self) -> Iterator[str]:
        return iter(STAGES)

    def __len__(self) -> int:
        return len(STAGES)


by_name = _Registry()


def select(names: Sequence[str] | None, experiment: Experiment, claimed: Sequence[str] = ()) -> tuple[Stage, ...]:
    """Return the named stages in execution order; raise UsageError for an unknown name.

    If ``names`` is None, :func:`list_default_names` chooses the stages. ``claimed`` lists the stages that the claims in
    CLAIM.md refer to.
    """
    if names is None:
        names = list_default_names(experiment, claimed)
    unknown = sorted(set(names) - set(by_name))
    if unknown:
        raise UsageError(f"unknown stage {', '.join(unknown)}; available: {', '.join(by_name)}")
    selected = tuple(by_name[name] for name in by_name if name in names)
    if not experiment.node.real_images:
        return selected
    others = ", ".join(stage.name for stage in selected if stage.name not in WORKLOAD_STAGES)
    if others:
        raise UsageError(f"real_images works only with the steps and watch stages: move {others} to another experiment")
    return tuple(stage.configure(experiment) if stage.configure else stage for stage in selected)


def list_default_names(experiment: Experiment, claimed: Sequence[str]) -> list[str]:
    """Return the names of the stages that run if the command line selects none.

    If cases.toml, the experiment's configuration, lists stages, exactly those run. Otherwise the stages that CLAIM.md
    refers to (``claimed``) run, plus the first of these that applies:

    * ``steps``, if the experiment has steps;
    * ``watch``, if the experiment uses real images;
    * ``class`` and ``kernel``.
    """
    if experiment.stages:
        return list(experiment.stages)
    if experiment.steps:
        return [*claimed, "steps"]
    if experiment.node.real_images:
        return [*claimed, "watch"]
    return [*claimed, "class", "kernel"]
