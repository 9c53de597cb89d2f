"""How a stage declares which of the user's pods it runs, and what it adds, such as helper pods or a quota.

The lab uses this declaration for `lab plan`, to check the pod names in CLAIM.md, and to add warnings to verdicts.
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
    """Something that the lab adds to an experiment and that affects measured values, such as the lab's default quota.

    A claim in CLAIM.md that reads an affected value gets a warning. ``decision.values`` names the affected values.
    ``pods`` and ``steps`` say where they are affected, and ``steps=None`` means in every step of the experiment.
    """

    decision: Decision
    pods: Collection[str]
    steps: Collection[str] | None = None
    evictions: int = 0
    """How many pods are evicted because the lab fills the node's memory on purpose.

    A claim in CLAIM.md that lists all these pods tests only the eviction order, which is the kubelet's choice. Such a
    claim gets no warning that the lab caused the evictions.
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

    The ``read_*`` functions take the raw output of an attempt (one stored measurement of a stage). They do not see the
    current experiment.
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
    """Whether the stage's pods must run in the lab's namespace. If so, ``scheduled = false`` is a usage error."""
    describe_unmet: Callable[[Experiment], list[str]] = lambda experiment: []
    """Returns a warning for each setting of cases.toml that the stage may not honour, such as ``evictionSoft``."""
    companions: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the pods that run without being measured, such as the busy pod that competes for CPU in the cpu stage."""
    name_pods: Callable[[Experiment], Collection[str]] | None = None
    """Returns the names by which CLAIM.md refers to the measured pods. The default is ``Stage.pods``."""
    spell_pod: Callable[[Experiment, str, str], str | None] = lambda experiment, text, list_name: None
    """Returns the spelling that a claim in CLAIM.md must use for a pod in a list, such as the eviction ranking.

    For example, the kubelet's ranking spells the pod ``dns`` as ``kube-system/dns``. The arguments are the experiment,
    the name as the claim has it, and the list's name. None means that the list has no special spelling.
    """
    read_pods: Callable[[Raw, Mapping[str, Any]], Collection[str] | None] = lambda raw, view: view.get("pods")
    """Returns the names of the pods in a stored measurement, as CLAIM.md spells them, or None if they are unknown."""
    read_containers: Callable[[Raw], Collection[str]] = lambda raw: ()
    """Returns the containers in a stored measurement, spelt as in the list ``killed_containers``: ``web/app``."""
    read_absences: Callable[[Raw, Any], Absences] = lambda raw, observation: {}
    """Returns why pods took no part in steps of a stored measurement, by step name and then pod name."""
    plan_additions: Callable[[Experiment], Sequence[Addition]] = lambda experiment: ()
    """Returns the lab's additions that will affect measured values, such as its default quota, for `lab plan`."""
    read_additions: Callable[[Raw, Any], Sequence[Addition]] = lambda raw, observation: ()
    """Returns the lab's additions that affected a stored measurement, such as its default quota, for warnings."""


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
        """Return the names of the pods that the stage measures, and of the unmeasured pods that run beside them."""
        return self.pods(experiment) + self.use.companions(experiment)

    def name_pods(self, experiment: Experiment) -> Collection[str]:
        """Return the pod names that a claim in CLAIM.md may use for this stage."""
        return (self.use.name_pods or self.pods)(experiment)
