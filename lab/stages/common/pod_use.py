"""How a stage declares which of the user's pods it runs, and what it adds, such as helper pods or a quota.

`lab plan`, the check of pod names in claims and the warnings beside verdicts all derive from this declaration.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import Raw
from lab.experiment.model import Experiment
from lab.experiment.substitution.decisions import Decision


@dataclass(frozen=True, slots=True, kw_only=True)
class Addition:
    """Something that the lab adds to an experiment and that decides measured values, such as its default quota.

    A claim that reads such a value gets a warning. ``decision`` names the values, and ``pods`` and ``steps`` say where
    they are affected. ``steps`` is None if that is in every step.
    """

    decision: Decision
    pods: Collection[str]
    steps: Collection[str] | None = None
    evictions: int = 0
    """How many pods the lab evicts on purpose, if this is its memory hog (a process that fills the node's memory).

    A claim that lists at least so many pods tests only their eviction order, and gets no warning.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Absence:
    """The reason why a pod took no part in a step of an experiment, such as "it had been deleted"."""

    reason: str
    is_unstarted: bool = False
    """Whether the pod was applied, has not been deleted, and has never started."""


Absences = Mapping[str, Mapping[str, Absence]]
"""Why pods took no part in steps, by step name and then pod name. A step that stored no output has no entry."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodUse:
    """How a stage selects, changes and names the pods that it measures.

    The functions that start with ``read`` take the raw output of a stored attempt, not the current experiment.
    """

    settings: tuple[str, ...] = ()
    """The keys that the stage reads under ``[stages.NAME]`` in cases.toml, such as ``("pods", "objects")``.

    If this is empty, the stage has to validate its settings and pods itself.
    """
    pod_list: str = "stages.{stage}.pods"
    """The key of cases.toml that lists the stage's pods, for messages. ``{stage}`` stands for the stage's name."""
    namespace: str = ""
    """The namespace in which the stage creates all pods, such as ``lab-quota``. If empty, each pod keeps its own."""
    override: Callable[[Experiment, str], Mapping[str, Any]] = lambda experiment, name: {}
    """Returns the settings that the stage imposes on the named pod, such as ``{"scheduled": False}``."""
    needs_running_pods: bool = False
    """Whether the pods must run in the lab's namespace. One with ``scheduled = false`` is then a usage error."""
    describe_unmet: Callable[[Experiment], list[str]] = lambda experiment: []
    """Returns a warning for each setting of cases.toml that the stage may not honour, such as ``evictionSoft``."""
    companions: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the pods that run without being measured, such as the busy neighbour of the cpu stage."""
    name_pods: Callable[[Experiment], Collection[str]] | None = None
    """Returns the names by which claims refer to the measured pods. If None, they are those of ``Stage.pods``."""
    spell_pod: Callable[[Experiment, str, str], str | None] = lambda experiment, text, list_name: None
    """Returns how a claim must write a pod's name to find it in a measured list, or None to use ``name_pods``.

    It gets the name as the claim wrote it, and the name of the list. A list that comes from the kubelet's log may have
    ``namespace/name``.
    """
    read_pods: Callable[[Raw, Mapping[str, Any]], Collection[str] | None] = lambda raw, view: view.get("pods")
    """Returns the names of the pods that an attempt measured, as claims write them, or None if that is unknown."""
    read_containers: Callable[[Raw], Collection[str]] = lambda raw: ()
    """Returns the attempt's containers as a claim names them in ``killed_containers``, such as ``web/app``."""
    read_absences: Callable[[Raw, Any], Absences] = lambda raw, observation: {}
    """Returns why pods took no part in steps of an attempt, by step name and then pod name."""
    plan_additions: Callable[[Experiment], Sequence[Addition]] = lambda experiment: ()
    """Returns what the lab will add that decides measured values, such as its quota, for warnings in `lab plan`."""
    read_additions: Callable[[Raw, Any], Sequence[Addition]] = lambda raw, observation: ()
    """Returns what the lab added in an attempt that decided measured values, for warnings beside the verdicts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StagePods:
    """The part of a stage that says which pods it runs."""

    name: str
    pods: Callable[[Experiment], tuple[str, ...]]
    use: PodUse = field(default_factory=PodUse)

    @property
    def pod_list(self) -> str:
        """The key of cases.toml that lists the stage's pods, such as ``stages.cpu.compare``."""
        return self.use.pod_list.format(stage=self.name)

    def list_used_pods(self, experiment: Experiment) -> tuple[str, ...]:
        """Return the pods that the stage measures, and those that run beside them."""
        return self.pods(experiment) + self.use.companions(experiment)

    def name_pods(self, experiment: Experiment) -> Collection[str]:
        """Return the pods that a claim may name."""
        return (self.use.name_pods or self.pods)(experiment)
