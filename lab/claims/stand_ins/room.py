"""Find the pods that would fare differently beside all replicas, or with the kubelet's default eviction threshold.

The lab runs one pod of each workload. The other replicas decide something only if they would not fit.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction

from lab.claims.stand_ins.written import Written, WrittenQuota
from lab.core.formatting import MIB, group_pairs, join_with_and
from lab.core.model import JSON
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import ONLY_A_CLUSTER, Decision
from lab.kubernetes.contract import ARTICLE_THRESHOLD, DEFAULT_THRESHOLD
from lab.manifest.workloads import get_mapping
from lab.rules.defaults import parse_resource_list
from lab.rules.quantities import parse_quantity
from lab.rules.usage import Usage, compute_node_usage, compute_quota_usage, is_in_scope
from lab.stages.common.admissions.residents import to_resource
from lab.stages.common.cluster_state import ClusterState, States
from lab.stages.common.pod_use import Addition

_WITHHELD = parse_quantity(ARTICLE_THRESHOLD) - parse_quantity(DEFAULT_THRESHOLD)
_THRESHOLD = Decision(
    values=values.SCHEDULING | values.EXISTENCE | {"pod.resize"},
    action=f"withholds the article's {ARTICLE_THRESHOLD} of memory from {{pods}}",
    remedy="measure again, in an experiment without `press` steps and eviction stages",
)
_SHORTAGE_VALUES = values.VICTIMS | values.SURVIVAL | {"stage.len(orders)", "stage.len(spared)"}


@dataclass(frozen=True, slots=True, kw_only=True)
class _Demand:
    """What one pod takes. Demands with the same ``turn`` arrive at once, so that any of them may be the last."""

    name: str
    turn: tuple[int, ...]
    usage: Usage
    replicas: int


def list_additions(written: Written, steps: Sequence[JSON], states: States) -> Iterator[Addition]:
    """Yield what the missing replicas and the article's threshold decide at each moment of a stage."""
    replicated = [name for name, pod in written.pods.items() if pod.replicas != 1]
    if replicated:
        yield Addition(decision=_omit_replicas(replicated, written, frozenset({"step.len(pods)"})), pods=replicated)
    for name in replicated:
        if not written.pods[name].replicas:
            yield Addition(decision=_omit_replicas([name], written, values.SCHEDULING | values.EXISTENCE), pods=[name])
    turns = {} if steps else {name: pod.position for name, pod in written.pods.items()}
    tables = {step["name"]: step for step in steps}
    has_threshold = written.has_article_threshold
    for number, (moment, state) in enumerate(states.items()):
        step = tables.get(moment, {})
        turns |= dict.fromkeys(_list_arrivals(step), number)
        has_threshold = has_threshold and "evictionHard" not in get_mapping(step, "kubelet")
        additions = [*_check_quotas(written, moment, state, turns, _list_arrivals(step))]
        if replicated and state.allocatable:
            additions += _check_node(written, state, turns if steps else {})
            additions += _check_shortage(written, state)
        if has_threshold and state.allocatable:
            additions += _check_threshold(state)
        yield from (replace(addition, steps=[moment]) for addition in additions)


def _list_arrivals(step: JSON) -> Sequence[str]:
    return to_tuple(step.get("apply") or get_mapping(step, "resize").get("pod"))


def _omit_replicas(names: Sequence[str], written: Written, decided: frozenset[str]) -> Decision:
    counts = [f"{name}, not {written.pods[name].replicas}" for name in names]
    return Decision(
        values=decided,
        action=f"runs one pod of {', and of '.join(counts)}",
        remedy=f"write each pod of {join_with_and(names)} as a workload of its own, with one replica",
    )


def _check_node(written: Written, state: ClusterState, turns: Mapping[str, int]) -> Iterator[Addition]:
    """A pod of a higher priority preempts the others, so it has an earlier turn."""
    demands = [
        _Demand(
            name=name,
            turn=(-pod.spec.get("priority", 0), turns.get(name, 0)),
            usage=compute_node_usage(pod.spec),
            replicas=written.pods[name].replicas if name in written.pods else 1,
        )
        for name, pod in state.pods.items()
        if pod.is_on_node and not pod.has_ended
    ]
    free = _subtract(_read_allocatable(state), map(compute_node_usage, state.other_specs))
    crowded = _find_crowded(demands, free)
    # Without the pod that the lab runs for no replica at all, another one may fit.
    if any(not demand.replicas for demand in demands):
        crowded += [name for name, pod in state.pods.items() if not pod.is_on_node]
    causes = [demand.name for demand in demands if demand.replicas != 1]
    if crowded and causes:
        yield Addition(decision=_omit_replicas(causes, written, values.SCHEDULING | {"pod.resize"}), pods=crowded)


def _check_shortage(written: Written, state: ClusterState) -> Iterator[Addition]:
    """The replicas use memory too. That can decide whether a pod is evicted, but not the order of the evictions."""
    running = {name: written.pods[name] for name, pod in state.pods.items() if pod.is_on_node and name in written.pods}
    causes = [name for name, pod in running.items() if pod.replicas != 1]
    allocated = sum(pod.replicas * pod.allocated_mib for pod in running.values()) * MIB
    is_short = state.has_pressure or allocated > _read_allocatable(state).get("memory", allocated)
    if causes and is_short:
        yield Addition(decision=_omit_replicas(causes, written, _SHORTAGE_VALUES), pods=list(running), evictions=1)


def _check_quotas(
    written: Written, moment: str, state: ClusterState, turns: Mapping[str, int], arrivals: Sequence[str]
) -> Iterator[Addition]:
    for quota in written.quotas:
        if quota.steps is not None and moment not in quota.steps:
            continue
        hard = parse_resource_list(quota.spec, "hard")
        demands = _select_admitted(list(_list_quota_demands(written, quota, state, turns)), hard)
        causes = [demand.name for demand in demands if demand.replicas != 1]
        workloads = [name for name, pod in written.pods.items() if len(pod.kinds) > 1 and name in state.pods]
        crowded = _find_crowded(demands, hard) if causes else []
        if any(not demand.replicas for demand in demands):
            crowded += [name for name in written.pods if name not in state.pods]
        if crowded:
            decision = _omit_replicas(causes, written, values.QUOTA | values.RUNNING)
            yield from _refuse(decision, crowded, state, arrivals)
        # A cluster has no value at all of a pod whose first replica it refuses.
        if causes and (excluded := _find_crowded(demands, hard, only_first=True)):
            yield Addition(decision=_omit_replicas(causes, written, values.OF_POD), pods=excluded)
        counts = [_count_workload(name, written, turns) for name in workloads]
        counts = [demand for demand in counts if written.pods[demand.name].namespace == quota.namespace]
        if crowded := _find_crowded(counts, hard):
            decision = Decision(
                values=values.QUOTA | values.RUNNING,
                action=f"does not count workloads against the quota {quota.name}",
                remedy=ONLY_A_CLUSTER,
            )
            yield from _refuse(decision, crowded, state, arrivals)


def _refuse(decision: Decision, pods: Sequence[str], state: ClusterState, arrivals: Sequence[str]) -> list[Addition]:
    """Return the additions for pods that a quota may refuse. That would also refuse the step that applies them."""
    additions = [Addition(decision=decision, pods=pods)]
    if not state.is_refused and (applied := [name for name in pods if name in arrivals]):
        additions.append(Addition(decision=replace(decision, values=values.ANSWER), pods=applied))
    return additions


def _list_quota_demands(
    written: Written, quota: WrittenQuota, state: ClusterState, turns: Mapping[str, int]
) -> Iterator[_Demand]:
    for name, pod in state.pods.items():
        is_counted = name in written.pods and written.pods[name].namespace == quota.namespace and not pod.has_ended
        if is_counted and is_in_scope(pod.spec, quota.spec):
            usage = compute_quota_usage(pod.spec)
            yield _Demand(name=name, turn=(turns.get(name, 0),), usage=usage, replicas=written.pods[name].replicas)


def _select_admitted(demands: Sequence[_Demand], hard: Usage) -> list[_Demand]:
    """Return the demands without those that the quota refuses even beside one replica of each earlier one."""
    admitted = []
    free = hard
    for demand in sorted(demands, key=lambda demand: demand.turn):
        left = _subtract(free, [demand.usage])
        if all(quantity >= 0 for quantity in left.values()):
            admitted.append(demand)
            free = left
    return admitted


def _count_workload(name: str, written: Written, turns: Mapping[str, int]) -> _Demand:
    """The lab submits a workload only as a dry run, which a quota does not remember."""
    usage: Usage = {}
    for resource in map(to_resource, written.pods[name].kinds[:-1]):
        keys = (resource, f"count/{resource}", f"count/{resource}.apps", f"count/{resource}.batch")
        usage |= dict.fromkeys(keys, Fraction(1))
    return _Demand(name=name, turn=(turns.get(name, 0),), usage=usage, replicas=1)


def _find_crowded(
    demands: Sequence[_Demand], capacity: Mapping[str, Fraction], *, only_first: bool = False
) -> list[str]:
    """Return the pods of which a replica may not fit, because all demands up to their turn exceed the capacity.

    With ``only_first``, the further replicas of the pod itself do not count.
    """
    crowded = []
    total: Usage = defaultdict(Fraction)
    for _, batch in sorted(group_pairs((demand.turn, demand) for demand in demands).items()):
        for demand in batch:
            for resource, quantity in demand.usage.items():
                total[resource] += quantity * demand.replicas
        for demand in batch:
            further = max(demand.replicas - 1, 0) if only_first else 0
            used = [resource for resource in capacity if demand.usage.get(resource)]
            if any(total[resource] - further * demand.usage[resource] > capacity[resource] for resource in used):
                crowded.append(demand.name)
    return crowded


def _check_threshold(state: ClusterState) -> Iterator[Addition]:
    """Find the pods that are kept off the node or preempted, but would fit beside the others with more memory."""
    placed = [pod.spec for pod in state.pods.values() if pod.is_on_node and not (pod.has_ended or pod.is_preempted)]
    free = _subtract(_read_allocatable(state), map(compute_node_usage, [*placed, *state.other_specs]))
    decided = []
    for name, pod in state.pods.items():
        if pod.is_on_node and not pod.is_preempted:
            continue
        left = _subtract(free, [compute_node_usage(pod.spec)])
        lacking = [resource for resource, quantity in left.items() if quantity < 0]
        if lacking == ["memory"] and left["memory"] + _WITHHELD >= 0:
            decided.append(name)
    if decided:
        yield Addition(decision=_THRESHOLD, pods=decided)


def _read_allocatable(state: ClusterState) -> Usage:
    return {name: parse_quantity(str(quantity)) for name, quantity in state.allocatable.items()}


def _subtract(capacity: Usage, usages: Iterable[Usage]) -> Usage:
    left = dict(capacity)
    for usage in usages:
        for resource in usage.keys() & left.keys():
            left[resource] -= usage[resource]
    return left
