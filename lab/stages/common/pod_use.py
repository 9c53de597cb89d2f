"""How a stage declares which of the user's pods it runs, and what it adds, such as helper pods or a quota.

The lab uses this declaration for `lab plan`, to check the pod names in CLAIM.md, and to find the verdicts that rest
on a stand-in.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.model import Raw
from lab.experiment.model import Experiment
from lab.experiment.substitution.decisions import Decision
from lab.stages.common.cluster_state import States


@dataclass(frozen=True, slots=True, kw_only=True)
class Addition:
    """Something that the lab adds to an experiment and that affects measured values, such as its default quota.

    If a prediction in CLAIM.md uses an affected value, its verdict is UNKNOWN.

    * ``decision``: describes the addition, with the text of the reason and the names of the affected values
    * ``pods``: the names of the affected pods
    * ``steps``: the names of the affected ``[[steps]]`` in cases.toml, or None for all of them
    """

    decision: Decision
    pods: Collection[str]
    steps: Collection[str] | None = None
    is_article_quota: bool = False
    """Whether it is the article's quota, which is no stand-in if the user has asked for it."""
    needs_node: bool = False
    """Whether it affects only the pods that the kubelet has admitted."""
    spares: Callable[[str], bool] = lambda text: False
    """Whether a claim may test the affected values for a text, such as the phase ``Failed``."""
    evictions: int = 0
    """The number of pods that are evicted because the lab fills the node's memory on purpose.

    The prediction "web is evicted" is UNKNOWN, because the lab itself caused the eviction. A prediction that gives a
    list of at least this many pods tests their order, which the kubelet decides. It keeps its verdict.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Absence:
    """Why a pod did not run at any time during a step of an experiment, such as "it had been deleted"."""

    reason: str
    is_unstarted: bool = False
    """Whether the pod was applied, has not been deleted, and has never started."""


Absences = Mapping[str, Mapping[str, Absence]]
"""The reasons why pods did not run at all during a step of an experiment, by step name and then pod name.

A step is an entry of ``[[steps]]`` in cases.toml, such as resizing a pod. An example of a reason is "it had been
deleted". A step that stored no output has no entry.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodUse:
    """How a stage selects, changes and names the pods that it measures.

    The functions named ``read_*`` describe an attempt. They get its raw output instead of the experiment,
    whose files may have been edited since.
    """

    settings: tuple[str, ...] = ()
    """The keys that the stage reads under ``[stages.NAME]`` in cases.toml, such as ``("pods", "objects")``.

    The lab warns about any other key there. A stage that validates its configuration itself leaves the tuple empty.
    """
    pod_list: str = "stages.{stage}.pods"
    """The key of cases.toml that lists the stage's pods, for messages. ``{stage}`` stands for the stage's name."""
    namespace: str = ""
    """The namespace that takes the place of ``lab`` in this stage, such as ``lab-quota``."""
    override: Callable[[Experiment, str], Mapping[str, Any]] = lambda experiment, name: {}
    """Returns the settings of cases.toml that the stage overrides for the named pod.

    For example, the quota stage returns ``{"scheduled": False}`` among others, because its pods must never start.
    """
    needs_running_pods: bool = False
    """Whether the stage can measure only pods that are running, as the cpu stage does.

    If so, cases.toml may not leave a pod unscheduled.
    """
    describe_unmet: Callable[[Experiment], list[str]] = lambda experiment: []
    """Returns warnings about settings of the experiment that this stage may defeat.

    For example, ``evictionSoft`` has no effect if the eviction stage triggers ``evictionHard`` first.
    """
    companions: Callable[[Experiment], tuple[str, ...]] = lambda experiment: ()
    """Returns the pods that run without being measured, such as the busy pod that competes for CPU in the cpu stage."""
    name_pods: Callable[[Experiment], Collection[str]] | None = None
    """Returns the names by which CLAIM.md refers to the measured pods, such as ``a`` for the pod ``evict-a``.

    Leave it unset if CLAIM.md uses the pods' own names.
    """
    spell_pod: Callable[[Experiment, str, str], str | None] = lambda experiment, text, list_name: None
    """Returns the name that CLAIM.md must use for a pod in one of the stage's result lists.

    For example, the kubelet's eviction ranking has ``kube-system/dns`` for the pod ``dns``. If CLAIM.md looks for
    ``dns`` in that list, `lab plan` suggests the longer name. The arguments are the experiment, the name in CLAIM.md
    and the list's name. None means that the list has no special names.
    """
    read_pods: Callable[[Raw, Mapping[str, Any]], Collection[str] | None] = lambda raw, view: view.get("pods")
    """Returns the names of the pods in an attempt, as CLAIM.md spells them, or None if they are unknown."""
    read_containers: Callable[[Raw], Collection[str]] = lambda raw: ()
    """Returns the names of all containers in an attempt, such as ``web/app`` for container app in pod web.

    If cases.toml gives the pod a namespace, a name starts with the namespace, as in ``kube-system/dns/app``. The
    result list ``killed_containers`` uses the same names.
    """
    read_absences: Callable[[Raw, Any], Absences] = lambda raw, observation: {}
    """Returns the pods that did not run during each step of an attempt, with the reasons.

    A step is an entry of ``[[steps]]`` in cases.toml. An example of a reason is "it had been deleted".
    """
    plan_additions: Callable[[Experiment], Sequence[Addition]] = lambda experiment: ()
    """Returns the lab's own additions to the experiment, such as its default quota, that will affect measured values.

    `lab plan` warns if a prediction in CLAIM.md uses such a value.
    """
    read_additions: Callable[[Raw, Any], Sequence[Addition]] = lambda raw, observation: ()
    """Returns what the lab had added to the experiment, such as a default quota, when a stored result was measured.

    A verdict that such an addition affected is UNKNOWN.
    """
    read_states: Callable[[Raw, Any], States] = lambda raw, observation: {}
    """Returns the state of the pods at each moment of an attempt. Without it, all count as running."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StagePods:
    """The base class of ``Stage``. It has the stage's name, and the functions that list the stage's pods."""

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
