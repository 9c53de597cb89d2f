"""Find what a Pending, rejected or refused pod lacked, and which other pods had it.

If ``web`` is Pending because the Job ``migrate`` has its CPU, a stand-in that keeps ``migrate`` there also decides the
phase of ``web``. Such a stand-in declares ``NODE_ROOM`` or ``QUOTA_ROOM`` for ``migrate``.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from lab.claims.stand_ins.written import Written
from lab.core.model import JSON
from lab.core.reads import Read
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.pod_state import PodState
from lab.rules.messages import QUOTA_FIGURES
from lab.rules.quantities import parse_quantity
from lab.rules.usage import Usage, compute_node_usage, compute_quota_usage, is_in_scope
from lab.stages.common.cluster_state import ClusterState, States


@dataclass(frozen=True, slots=True, kw_only=True)
class Shortfall:
    """By how much a pod exceeded the node or a quota in a step. ``holders`` has what each other pod took of it."""

    room: str
    """``node_room`` or ``quota_room``."""
    step: str
    excess: Usage
    holders: Mapping[str, Usage]

    def ends_without(self, pods: Collection[str]) -> bool:
        """Return whether the pod fits only if these holders are not there."""
        lacking = {resource: quantity for resource, quantity in self.excess.items() if quantity > 0}
        freed = {resource: sum(self.holders[pod].get(resource, 0) for pod in pods) for resource in lacking}
        return bool(lacking) and all(freed[resource] >= lacking[resource] for resource in lacking)


def list_shortfalls(
    read: Read, written: Written, tables: Mapping[str | None, JSON], states: States
) -> Iterator[Shortfall]:
    """Yield the shortfalls, up to the step of a value, that have kept out a pod on which the value depends."""
    now = states.get(str(read.step))
    if now is None:
        return
    for step, state in states.items():
        applied = to_tuple(tables.get(step, {}).get("apply"))
        is_absent = any(read.may_be_of(name) and name not in now.pods for name in applied)
        if (read.value in values.ANSWER and step == read.step) or (read.declared_as & values.EXISTENCE and is_absent):
            yield from _check_quota(step, state, written)
        if read.declared_as & (values.RUNNING | {"step.rejected"}):
            for name, pod in state.pods.items():
                if read.may_be_of(name) and _is_kept_off(pod) and _is_kept_off(now.pods.get(name, PodState())):
                    yield _check_node(step, state, pod)
        if step == read.step:
            return


def _is_kept_off(pod: PodState) -> bool:
    """The status of an evicted pod can look like that of a rejected one."""
    return not (pod.is_on_node or pod.was_displaced)


def _check_node(step: str, state: ClusterState, waiting: PodState) -> Shortfall:
    holders = {name: compute_node_usage(pod.spec) for name, pod in state.pods.items() if pod.takes_node_room}
    taken = [*holders.values(), *map(compute_node_usage, state.other_specs)]
    excess = {}
    for resource, quantity in compute_node_usage(waiting.spec).items():
        allocatable = parse_quantity(str(state.allocatable.get(resource, 0)))
        excess[resource] = quantity + sum(usage.get(resource, 0) for usage in taken) - allocatable
    return Shortfall(room="node_room", step=step, excess=excess, holders=holders)


def _check_quota(step: str, state: ClusterState, written: Written) -> Iterator[Shortfall]:
    """Only the API server's message has the requests of a pod that it has refused."""
    figures = QUOTA_FIGURES.search(state.message)
    if figures is None:
        return
    requested, used, limited = map(_parse_figures, figures.group("requested", "used", "limited"))
    excess = {resource: requested[resource] + used.get(resource, 0) - limited[resource] for resource in limited}
    for quota in written.quotas:
        if quota.name == figures["quota"]:
            holders = {
                name: compute_quota_usage(pod.spec)
                for name, pod in state.pods.items()
                if name in written.pods and written.pods[name].namespace == quota.namespace
                if not pod.has_ended and is_in_scope(pod.spec, quota.spec)
            }
            yield Shortfall(room="quota_room", step=step, excess=excess, holders=holders)


def _parse_figures(text: str) -> Usage:
    """Read a list such as ``pods=1,requests.cpu=500m``."""
    pairs = (item.split("=") for item in text.split(","))
    return {resource: parse_quantity(quantity) for resource, quantity in pairs}
