"""Match the values that a verdict has read with the declarations of the stand-ins."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from lab.claims.stand_ins import kept_out, neighbours, pod_security, webhooks
from lab.claims.stand_ins.controllers import CONTROLLERS
from lab.claims.stand_ins.demands import list_moments
from lab.claims.stand_ins.kubelet_settings import SETTINGS
from lab.claims.stand_ins.sources import trace
from lab.claims.stand_ins.written import Written
from lab.core.model import JSON
from lab.core.reads import Read
from lab.experiment.schema import NODE, to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.edited import EditedPod
from lab.experiment.substitution.pod_state import PodState
from lab.experiment.substitution.table import list_applied
from lab.stages.common.cluster_state import ClusterState, States
from lab.stages.common.pod_use import Addition


@dataclass(frozen=True, slots=True, kw_only=True)
class DecidedValue:
    """A stand-in decides a value that a claim reads."""

    decision: Decision
    read: Read
    pod: str = ""
    container: str = ""
    """The container that the stand-in changes, if it has one."""
    is_whole_pod: bool = True
    """Whether the stand-in changes all containers of the pod in this way."""


@dataclass(frozen=True, kw_only=True)
class StandIns:
    """All that the lab does in place of a cluster in one stage, either as it is planned or as it was measured."""

    pods: Mapping[str, EditedPod]
    written: Written
    steps: Sequence[JSON] = ()
    stage_additions: Sequence[Addition] = ()
    read_states: Callable[[], States] = dict

    def find_doubts(self, reads: Iterable[Read]) -> list[DecidedValue]:
        """Return each reason why a cluster may give another value."""
        doubts: list[DecidedValue] = []
        if self.pods or self._additions:
            for read in dict.fromkeys(reads):
                for moment in self._list_moments(read):
                    doubts += self._find_at(read, moment)
        return list(dict.fromkeys(doubts))

    @cached_property
    def _states(self) -> States:
        return self.read_states()

    @cached_property
    def _tables(self) -> dict[str | None, JSON]:
        return {str(step["name"]): step for step in self.steps}

    @cached_property
    def _additions(self) -> list[Addition]:
        written = self.written
        additions = [
            item for item in self.stage_additions if not (item.is_article_quota and written.asks_for_article_quota)
        ]
        if self.pods or written.webhooks or self.steps:
            additions += webhooks.list_additions(written.webhooks, self._states)
            additions += neighbours.list_additions(self.pods, written, self._states)
            moments = list_moments(written, self.steps, self._states, self.pods)
            additions += pod_security.list_additions(written, moments)
            for entry in dict.fromkeys([*CONTROLLERS.values(), *SETTINGS.values()]):
                if not isinstance(entry, str):
                    additions += entry(written, moments)
        return [addition for addition in additions if addition.pods]

    def _list_moments(self, read: Read) -> list[str | None]:
        return [read.step] if read.step else [*self._states] or [None]

    def _find_at(self, read: Read, moment: str | None) -> Iterator[DecidedValue]:
        for source in trace(replace(read, step=moment), self._tables.get(moment, {}), self._states.get(str(moment))):
            yield from self._find_declared(read, source)
            for shortfall in kept_out.list_shortfalls(source, self.written, self._tables, self._states):
                yield from self._inherit(read, shortfall)

    def _find_declared(self, read: Read, source: Read) -> Iterator[DecidedValue]:
        state = self._states.get(str(source.step))
        for addition in self._additions:
            for pod in _list_decided(addition, source, state):
                yield DecidedValue(decision=addition.decision, read=read, pod=pod)
        for name in self._list_subjects(source, self._tables.get(source.step, {}), state):
            yield from self._find_in_pod(name, read, source, state)

    def _inherit(self, read: Read, shortfall: kept_out.Shortfall) -> list[DecidedValue]:
        """Return the doubts about the pods that took the room of another, if that would fit without them."""
        doubts: list[DecidedValue] = []
        for name in shortfall.holders:
            doubts += self._find_declared(read, Read(owner="pod", name=shortfall.room, step=shortfall.step, pod=name))
        return doubts if shortfall.ends_without({doubt.pod for doubt in doubts} & shortfall.holders.keys()) else []

    def _list_subjects(self, source: Read, step: JSON, state: ClusterState | None) -> list[str]:
        """Return the edited pods on which a value depends. A refusal stands, whatever the lab does to other pods."""
        if source.value in values.ANSWER:
            names = () if state and state.is_refused else to_tuple(step.get("apply"))
        elif source.pod is None:
            names = tuple(self.pods)
        else:
            # The name of a static pod ends with that of its node.
            names = (source.pod, source.pod.removesuffix(f"-{NODE}"))
        return [name for name in dict.fromkeys(names) if name in self.pods]

    def _find_in_pod(self, name: str, read: Read, source: Read, state: ClusterState | None) -> Iterator[DecidedValue]:
        pod_state = PodState() if state is None else state.pods.get(name) or state.pods.get(f"{name}-{NODE}")
        if pod_state is None:
            return
        written = self.written.pods.get(name)
        pod = replace(self.pods[name], state=pod_state, loaded=written.loaded if written else ())
        for row, effect in list_applied(pod.effects):
            for decision in row.decides:
                if source.declared_as.isdisjoint(decision.values):
                    continue
                deciding = decision.list_containers(pod, effect)
                is_whole_pod = deciding == pod.container_names
                for container in deciding:
                    if _depends_on(source, container, decision, pod):
                        yield DecidedValue(
                            decision=decision, read=read, pod=name, container=container, is_whole_pod=is_whole_pod
                        )


def _list_decided(addition: Addition, source: Read, state: ClusterState | None) -> list[str]:
    """Return the pods through which an addition decides a value."""
    if source.declared_as.isdisjoint(addition.decision.values) or 0 < addition.evictions <= source.length:
        return []
    if addition.steps is not None and source.step not in (None, *addition.steps):
        return []
    if source.item is not None and addition.spares(source.item):
        return []
    pods = [pod for pod in addition.pods if source.may_be_of(pod)]
    if addition.needs_node and state:
        return [pod for pod in pods if state.pods.get(pod, PodState()).is_on_node]
    return pods


def _depends_on(read: Read, container: str, decision: Decision, pod: EditedPod) -> bool:
    """Return whether the value is the container's or the whole pod's, or has to wait for the container's start."""
    if read.container in (None, container):
        return True
    if not decision.values & values.STARTED:
        return False
    return container in pod.list_predecessors(str(read.container))
