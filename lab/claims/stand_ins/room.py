"""Find the pods that would fare differently beside the pods that the lab leaves out, or with more memory.

The lab runs one pod of each workload. Further replicas and replacements decide something only if not all would fit.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction

from lab.claims.stand_ins.demands import (
    TRY_ALL_REPLICAS,
    Demand,
    Moment,
    find_crowded,
    select_admitted,
    subtract,
)
from lab.claims.stand_ins.written import Written, WrittenObject
from lab.core.formatting import MIB, join_with_and
from lab.core.model import JSON
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, Decision
from lab.kubernetes.contract import ARTICLE_THRESHOLD, DEFAULT_THRESHOLD
from lab.rules.quantities import parse_quantity
from lab.rules.usage import Usage, compute_node_usage, compute_quota_usage, is_in_scope
from lab.stages.common.admissions.residents import to_resource
from lab.stages.common.cluster_state import ClusterState
from lab.stages.common.pod_use import Addition

_WITHHELD = parse_quantity(ARTICLE_THRESHOLD) - parse_quantity(DEFAULT_THRESHOLD)
_THRESHOLD = Decision(
    values=values.SCHEDULING | values.EXISTENCE | {"pod.resize"},
    action=f"withholds the article's {ARTICLE_THRESHOLD} of memory from {{pods}}",
    remedy="measure again, in an experiment without `press` steps and eviction stages",
)
_PLACEMENT = values.SCHEDULING | {"pod.resize"}
_SHORTAGE_VALUES = values.VICTIMS | values.SURVIVAL | {"stage.len(orders)", "stage.len(spared)"}


@dataclass(frozen=True, slots=True)
class _Pod:
    """A pod that takes room. ``turn`` is the moment of its arrival."""

    name: str
    spec: JSON
    turn: int


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the missing replicas decide at each moment of a stage."""
    replicated = [name for name, pod in written.pods.items() if pod.replicas > 1]
    if replicated:
        yield Addition(decision=omit_replicas(replicated, written, frozenset({"step.len(pods)"})), pods=replicated)
    for moment in moments:
        for quota in written.quotas:
            if quota.exists_at(moment.name):
                yield from _check_quota(written, quota, moment)
        if replicated and moment.state.allocatable:
            yield from _check_node(written, moment)
            yield from _check_shortage(written, moment)


def omit_replicas(names: Sequence[str], written: Written, decided: frozenset[str]) -> Decision:
    """Declare that the missing replicas of these workloads decide some values."""
    counts = [f"{name}, not {written.pods[name].replicas}" for name in names]
    return Decision(
        values=decided,
        action=f"runs one pod of {', and of '.join(counts)}",
        remedy=f"write each pod of {join_with_and(names)} as a workload of its own, with one replica",
    )


def _list_active(moment: Moment) -> list[_Pod]:
    pods = moment.state.pods.items()
    return [_Pod(name, pod.spec, moment.turns.get(name, 0)) for name, pod in pods if not pod.has_ended]


def _list_placed(moment: Moment) -> list[_Pod]:
    """Only steps give the scheduler its pods one after another."""
    placed = [pod for pod in _list_active(moment) if moment.state.pods[pod.name].is_on_node]
    return placed if moment.step else [replace(pod, turn=0) for pod in placed]


def _demand_node(pods: Sequence[_Pod], written: Written, moment: Moment) -> list[Demand]:
    """A pod of a higher priority preempts the others, so it has an earlier turn."""
    return [
        Demand(
            name=pod.name,
            turn=(-pod.spec.get("priority", 0), pod.turn),
            usage=compute_node_usage(pod.spec),
            replicas=written.pods[pod.name].replicas if pod.name in written.pods else 1,
            is_bounded=pod.name not in moment.resized,
        )
        for pod in pods
    ]


def _demand_quota(pods: Sequence[_Pod], written: Written, quota: WrittenObject) -> list[Demand]:
    replicas = {name: pod.replicas for name, pod in written.pods.items() if pod.namespace == quota.namespace}
    return [
        Demand(name=pod.name, turn=(pod.turn,), usage=compute_quota_usage(pod.spec), replicas=replicas[pod.name])
        for pod in pods
        if pod.name in replicas and is_in_scope(pod.spec, quota.spec)
    ]


def _check_node(written: Written, moment: Moment) -> Iterator[Addition]:
    demands = _demand_node(_list_placed(moment), written, moment)
    if causes := [demand.name for demand in demands if demand.replicas > 1]:
        yield moment.doubt(omit_replicas(causes, written, _PLACEMENT), find_crowded(demands, _read_free(moment.state)))


def _check_shortage(written: Written, moment: Moment) -> Iterator[Addition]:
    """The replicas use memory too. That can decide whether a pod is evicted, but not the order of the evictions."""
    state = moment.state
    running = {name: written.pods[name] for name, pod in state.pods.items() if pod.is_on_node and name in written.pods}
    causes = [name for name, pod in running.items() if pod.replicas > 1]
    allocated = sum(pod.replicas * pod.allocated_mib for pod in running.values()) * MIB
    is_short = state.has_pressure or allocated > _read_allocatable(state).get("memory", allocated)
    if causes and is_short:
        yield replace(moment.doubt(omit_replicas(causes, written, _SHORTAGE_VALUES), running), evictions=1)


def _check_quota(written: Written, quota: WrittenObject, moment: Moment) -> Iterator[Addition]:
    hard = moment.read_limits(quota)
    demands = select_admitted(_demand_quota(_list_active(moment), written, quota), hard)
    if causes := [demand.name for demand in demands if demand.replicas > 1]:
        decision = replace(omit_replicas(causes, written, values.OF_POD), remedy=TRY_ALL_REPLICAS)
        yield from moment.doubt_admission(decision, find_crowded(demands, hard))
        # A cluster has no value at all of a pod whose first replica it refuses.
        yield moment.doubt(decision, find_crowded(demands, hard, only_first=True))
    counts = [
        Demand(name=name, turn=(moment.turns.get(name, 0),), usage=_count_workloads(pod.kinds[:-1]))
        for name, pod in written.pods.items()
        if pod.namespace == quota.namespace and name in moment.state.pods
    ]
    action = f"does not count workloads against the quota {quota.name}"
    decision = Decision(values=values.QUOTA, action=action, remedy=KEEP_A_CLUSTER)
    yield from moment.doubt_admission(decision, find_crowded(counts, hard))


def _count_workloads(kinds: Sequence[str]) -> Usage:
    """The lab submits a workload only as a dry run, which a quota does not remember."""
    usage: Usage = {}
    for resource in map(to_resource, kinds):
        keys = (resource, f"count/{resource}", f"count/{resource}.apps", f"count/{resource}.batch")
        usage |= dict.fromkeys(keys, Fraction(1))
    return usage


def check_replacements(
    lost: Mapping[str, Moment], decision: Decision, written: Written, moment: Moment
) -> Iterator[Addition]:
    """Yield the pods whose room a replacement would take. ``lost`` has the moment at which each would be created."""
    replacements = [_Pod(name, since.state.pods[name].spec, since.number) for name, since in lost.items()]
    # A pod that has only left the selector keeps its room.
    leaving = {name for name, pod in moment.state.pods.items() if name in lost and (pod.is_stopping or pod.is_failing)}
    if moment.state.allocatable:
        others = _demand_node([pod for pod in _list_placed(moment) if pod.name not in leaving], written, moment)
        displaced = _find_displaced(others, _demand_node(replacements, written, moment), _read_free(moment.state))
        yield moment.doubt(replace(decision, values=_PLACEMENT), displaced)
    for quota in written.quotas:
        if quota.exists_at(moment.name):
            others = _demand_quota([pod for pod in _list_active(moment) if pod.name not in leaving], written, quota)
            hard = moment.read_limits(quota)
            displaced = _find_displaced(others, _demand_quota(replacements, written, quota), hard)
            yield from moment.doubt_admission(decision, displaced)


def _find_displaced(others: Sequence[Demand], replacements: Sequence[Demand], capacity: Usage) -> list[str]:
    """A replacement that does not fit beside the pods of earlier turns has to wait, and takes no room."""
    counted = {demand.name for demand in others}
    replacements = [replace(demand, replicas=1) if demand.name in counted else demand for demand in replacements]
    demands = select_admitted([*replacements, *others], capacity)
    fitting = [demand for demand in replacements if demand in demands]
    crowded = find_crowded([*fitting, *others], capacity) if fitting else []
    return [demand.name for demand in others if demand.name in crowded]


def check_threshold(moment: Moment) -> Addition:
    """Find the pods that are kept off the node or preempted, but would fit beside the others with more memory."""
    state = moment.state
    placed = [pod.spec for pod in state.pods.values() if pod.is_on_node and not (pod.has_ended or pod.is_preempted)]
    free = subtract(_read_free(state), map(compute_node_usage, placed))
    decided = []
    for name, pod in state.pods.items():
        if pod.is_on_node and not pod.is_preempted:
            continue
        left = subtract(free, [compute_node_usage(pod.spec)])
        lacking = [resource for resource, quantity in left.items() if quantity < 0]
        if lacking == ["memory"] and left["memory"] + _WITHHELD >= 0:
            decided.append(name)
    return moment.doubt(_THRESHOLD, decided)


def _read_allocatable(state: ClusterState) -> Usage:
    return {name: parse_quantity(str(quantity)) for name, quantity in state.allocatable.items()}


def _read_free(state: ClusterState) -> Usage:
    """Return what the node has for the user's pods."""
    return subtract(_read_allocatable(state), map(compute_node_usage, state.other_specs))
