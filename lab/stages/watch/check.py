"""Validate an experiment with real images before a node starts."""

from __future__ import annotations

from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.experiment.loads import build_command
from lab.experiment.schema import Load
from lab.experiment.secrets import Masker
from lab.stages.contract import Setup


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the neighbour, if there is one, and the pods to watch."""
    neighbour = experiment.get_settings("watch").neighbour
    return tuple(dict.fromkeys([*([neighbour] if neighbour else []), *experiment.select_pods("watch")]))


def build_masker(experiment: Experiment) -> Masker:
    """Return a masker for the Secrets of all namespaces. Raise UsageError if one is malformed."""
    namespaces = {experiment.cases[name].namespace for name in experiment.pods}
    return Masker(obj for namespace in namespaces for obj in experiment.index_objects(namespace).values())


def validate(setup: Setup) -> None:
    """Raise UsageError unless every pod can run its own program."""
    experiment = setup.experiment
    if not experiment.node.real_images:
        raise UsageError("the watch stage runs the pods' own images: set real_images = true under [node]")
    if not set(select_pods(experiment)) - {experiment.get_settings("watch").neighbour}:
        raise UsageError("stages.watch.pods: name at least one pod besides the neighbour")
    for name in (name for name in select_pods(experiment) if name != "neighbour"):
        case = experiment.cases[name]
        if not case.spec or case.static or not case.scheduled:
            raise UsageError(f"cases.{name}: the watch stage needs a Pod manifest, without static or scheduled = false")
        if any(build_command(case.get_load(container)) != build_command(Load()) for container in case.containers):
            raise UsageError(f"cases.{name}: a load would replace the pod's own command: remove it, or real_images")
    build_masker(experiment)
