"""What a stage declares about the user's pods, and about what it puts around them.

The plan, the check of claims and the warning beside a verdict all derive from this declaration.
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
    """Something of the lab, such as its quota, that decides values of these pods. None stands for all steps."""

    decision: Decision
    pods: Collection[str]
    steps: Collection[str] | None = None
    evictions: int = 0
    """How many evictions a hog is meant to cause. A list of so many pods states only their order."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Absence:
    """Why a pod took no part in a step."""

    reason: str
    is_unstarted: bool = False
    """Whether it was applied, has not been deleted, and has never started."""


Absences = Mapping[str, Mapping[str, Absence]]
"""By step and pod. A step without a record has no entry."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodUse:
    """How a stage uses ``Stage.pods``. The functions that start with ``read`` answer for a stored attempt."""

    settings: tuple[str, ...] = ()
    """The keys that the stage reads from its table. Without any, the stage validates its table and cases itself."""
    pod_list: str = "stages.{stage}.pods"
    """Where cases.toml lists its pods."""
    namespace: str = ""
    """The namespace that replaces that of every case."""
    override: Callable[[Experiment, str], Mapping[str, Any]] = lambda experiment, name: {}
    """Returns the keys of a case that the stage sets."""
    needs_running_pods: bool = False
    describe_unmet: Callable[[Experiment], list[str]] = lambda experiment: []
    companions: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the pods that run without being measured: the lab's helper pods, and a neighbour."""
    name_pods: Callable[[Experiment], Collection[str]] | None = None
    """Returns what claims call the measured pods, if not as their cases."""
    spell_pod: Callable[[Experiment, str, str], str | None] = lambda experiment, text, list_name: None
    """Returns how a list calls the pod that a text names, if that can differ from ``name_pods``."""
    read_pods: Callable[[Raw, Mapping[str, Any]], Collection[str] | None] = lambda raw, view: view.get("pods")
    read_containers: Callable[[Raw], Collection[str]] = lambda raw: ()
    """Returns every entry that ``killed_containers`` could have had, such as ``web/app``."""
    read_absences: Callable[[Raw, Any], Absences] = lambda raw, observation: {}
    plan_additions: Callable[[Experiment], Sequence[Addition]] = lambda experiment: ()
    read_additions: Callable[[Raw, Any], Sequence[Addition]] = lambda raw, observation: ()


@dataclass(frozen=True, slots=True, kw_only=True)
class StagePods:
    """The part of a stage that says which pods it runs."""

    name: str
    pods: Callable[[Experiment], tuple[str, ...]]
    use: PodUse = field(default_factory=PodUse)

    @property
    def pod_list(self) -> str:
        """Where cases.toml lists the pods of the stage."""
        return self.use.pod_list.format(stage=self.name)

    def list_used_pods(self, experiment: Experiment) -> tuple[str, ...]:
        """Return the pods that the stage measures, and those that run beside them."""
        return self.pods(experiment) + self.use.companions(experiment)

    def name_pods(self, experiment: Experiment) -> Collection[str]:
        """Return the pods that a claim may name."""
        return (self.use.name_pods or self.pods)(experiment)
