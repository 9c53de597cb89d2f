"""Add up what pods take of a node or a quota, in the order of their arrival."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction

from lab.claims.stand_ins.written import Written, WrittenObject
from lab.core.formatting import group_pairs
from lab.core.model import JSON, ParseError
from lab.experiment.schema import Patch, to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.edited import EditedPod
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.rules.defaults import parse_resource_list
from lab.rules.usage import Usage
from lab.stages.common.cluster_state import ClusterState, States
from lab.stages.common.pod_use import Addition

TRY_ALL_REPLICAS = "ask `lab try`, which submits all replicas to the quota"


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """What one pod takes. Demands with the same ``turn`` arrive at once, so that any of them may be the last."""

    name: str
    turn: tuple[int, ...]
    usage: Usage
    replicas: int = 1
    is_bounded: bool = False
    """Whether all replicas are alike, and met the capacity when they arrived. A quota may have come after them."""

    def count_fitting(self, capacity: Usage) -> int:
        """Return how many replicas take room at most."""
        if not self.is_bounded:
            return self.replicas
        limits = [capacity[resource] // self.usage[resource] for resource in capacity if self.usage.get(resource)]
        return min(self.replicas, max(1, min(limits, default=self.replicas)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Moment:
    """The end of a step, or a snapshot of another stage, whose ``step`` is empty."""

    name: str
    number: int
    step: JSON
    state: ClusterState
    turns: Mapping[str, int]
    """When each pod or other object last arrived: the number of its step, or its position in another stage."""
    edited: Mapping[str, EditedPod]
    """The stage's pods as they were written and as they ran."""
    resized: frozenset[str] = frozenset()
    """The pods that were resized up to this step."""
    patches: tuple[tuple[int, JSON], ...] = ()
    """The patches that were accepted up to this step, each with the number of its step."""

    @property
    def arrivals(self) -> Sequence[str]:
        """What the step applies or resizes."""
        return _list_arrivals(self.step)

    def read_command(self) -> tuple[str, str]:
        """Return the container of this step's ``exec``, and its command with the literal values of its variables."""
        action = self.step["exec"]
        containers = list_containers(self.state.pods[action["pod"]].spec, init_last=True)
        container = next((item for item in containers if action.get("container") in (None, item.get("name"))), {})
        variables = {item.get("name"): item["value"] for item in list_mappings(container, "env") if "value" in item}
        command = " ".join(to_tuple(action["command"]))
        expanded = re.sub(r"\$\{?(\w+)\}?", lambda match: str(variables.get(match[1], match[0])), command)
        return str(container.get("name")), expanded

    def read_limits(self, quota: WrittenObject) -> Usage:
        """Return the limits of a quota, with the patches since it was applied."""
        hard = get_mapping(quota.spec, "hard")
        for number, patch in self.patches:
            if patch.get("object", "").endswith(f"/{quota.name}") and number > self.turns.get(quota.case, -1):
                hard = _patch_limits(hard, Patch(**patch).read_body())
        try:
            return parse_resource_list({"hard": hard}, "hard")
        except ParseError:
            # A plan cannot know that the API server will refuse a patch.
            return parse_resource_list(quota.spec, "hard")

    def doubt(self, decision: Decision, pods: Iterable[str]) -> Addition:
        """Return an addition that is limited to this moment."""
        return Addition(decision=decision, pods=list(pods), steps=[self.name])

    def doubt_admission(self, decision: Decision, pods: Sequence[str]) -> Iterator[Addition]:
        """Yield the additions for pods that a quota may refuse. That would also refuse the step that applies them."""
        yield self.doubt(replace(decision, values=values.QUOTA | values.RUNNING), pods)
        if not self.state.is_refused:
            applied = [name for name in pods if name in self.arrivals]
            yield self.doubt(replace(decision, values=values.ANSWER), applied)


def list_moments(
    written: Written, steps: Sequence[JSON], states: States, edited: Mapping[str, EditedPod]
) -> list[Moment]:
    turns = {} if steps else {name: pod.position for name, pod in written.pods.items()}
    tables = {step["name"]: step for step in steps}
    moments = []
    resized: frozenset[str] = frozenset()
    patches: tuple[tuple[int, JSON], ...] = ()
    for number, (name, state) in enumerate(states.items()):
        step = tables.get(name, {})
        turns = turns | dict.fromkeys(_list_arrivals(step), number)
        if not state.is_refused:
            resized |= set(list_resized(step))
            patches += ((number, step["patch"]),) if "patch" in step else ()
        moments.append(
            Moment(
                name=name,
                number=number,
                step=step,
                state=state,
                turns=turns,
                edited=edited,
                resized=resized,
                patches=patches,
            )
        )
    return moments


def list_resized(step: JSON) -> Sequence[str]:
    """Return the pod that a step resizes, if any."""
    patch = get_mapping(step, "patch")
    return to_tuple((patch if patch.get("subresource") == "resize" else get_mapping(step, "resize")).get("pod"))


def _patch_limits(hard: JSON, body: JSON | list[JSON]) -> JSON:
    """Return ``spec.hard`` after a merge patch or a JSON patch. A removed limit is None."""
    if isinstance(body, dict):
        return hard | get_mapping(get_mapping(body, "spec"), "hard")
    for operation in list_mappings({"body": body}, "body"):
        match str(operation.get("path")).split("/"):
            case ["", "spec", "hard"]:
                hard = get_mapping(operation, "value")
            case ["", "spec", "hard", resource]:
                hard = hard | {resource.replace("~1", "/"): operation.get("value")}
    return hard


def _list_arrivals(step: JSON) -> Sequence[str]:
    return to_tuple(step.get("apply") or get_mapping(step, "resize").get("pod"))


def find_crowded(demands: Sequence[Demand], capacity: Usage, *, only_first: bool = False) -> list[str]:
    """Return the pods of which a replica may not fit, because all demands up to their turn exceed the capacity.

    With ``only_first``, the further replicas of the pod itself do not count.
    """
    crowded = []
    total: Usage = defaultdict(Fraction)
    for _, batch in sorted(group_pairs((demand.turn, demand) for demand in demands).items()):
        for demand in batch:
            for resource, quantity in demand.usage.items():
                total[resource] += quantity * demand.count_fitting(capacity)
        for demand in batch:
            wanted = min(demand.replicas, 1) if only_first else demand.replicas
            uncounted = wanted - demand.count_fitting(capacity)
            used = [resource for resource in capacity if demand.usage.get(resource)]
            if any(total[resource] + uncounted * demand.usage[resource] > capacity[resource] for resource in used):
                crowded.append(demand.name)
    return crowded


def select_admitted(demands: Sequence[Demand], hard: Usage) -> list[Demand]:
    """Return the demands without those that the quota refuses even beside one replica of each earlier one."""
    admitted = []
    free = hard
    for demand in sorted(demands, key=lambda demand: demand.turn):
        left = subtract(free, [demand.usage])
        if all(quantity >= 0 for quantity in left.values()):
            admitted.append(demand)
            free = left
    return admitted


def subtract(capacity: Usage, usages: Iterable[Usage]) -> Usage:
    """Return what is left of a capacity, which can be less than nothing."""
    left = dict(capacity)
    for usage in usages:
        for resource in usage.keys() & left.keys():
            left[resource] -= usage[resource]
    return left
