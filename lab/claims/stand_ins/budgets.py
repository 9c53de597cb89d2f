"""Find the preemptions that a PodDisruptionBudget can have decided.

Without its controller, a budget allows no disruption, so the scheduler prefers victims that it does not select.
"""

from collections.abc import Iterator, Mapping, Sequence

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written, WrittenObject
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, Decision
from lab.experiment.substitution.pod_state import PodState
from lab.manifest import selectors
from lab.stages.common.pod_use import Addition

_FATE = values.OUTCOME | values.EXISTENCE | values.SHUTDOWN | values.COMMAND


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield the choice of victims, if a budget selects one of several possible ones, and their fate from then on."""
    before: Mapping[str, PodState] = {}
    for moment in moments:
        candidates = _select_possible_victims(before, moment.state.pods)
        before = moment.state.pods
        if all(pod.is_preempted for pod in candidates.values()):
            continue
        # The scheduler spares the pods that outrank every victim, with or without a budget.
        highest = max(_get_priority(pod) for pod in candidates.values() if pod.is_preempted)
        at_risk = {name: pod for name, pod in candidates.items() if _get_priority(pod) <= highest}
        for budget in written.budgets:
            selected = [name for name, pod in at_risk.items() if _selects(budget, name, pod, written)]
            if selected and budget.exists_at(moment.name):
                action = f"runs no controller for the PodDisruptionBudget {budget.name}"
                choice = Decision(values=frozenset({"step.preempted"}), action=action, remedy=KEEP_A_CLUSTER)
                yield moment.doubt(choice, candidates)
                fate = Decision(values=_FATE, action=action, remedy=KEEP_A_CLUSTER)
                yield from (later.doubt(fate, candidates) for later in moments[moment.number :])


def _select_possible_victims(before: Mapping[str, PodState], after: Mapping[str, PodState]) -> dict[str, PodState]:
    """Return the pods with a lower priority than one that has needed room, if any pod was preempted."""
    if not any(pod.is_preempted for pod in after.values()):
        return {}
    placed = {name for name, pod in before.items() if pod.is_on_node and not pod.has_ended}
    highest = max((_get_priority(pod) for name, pod in after.items() if name not in placed), default=0)
    running = {name: pod for name, pod in after.items() if pod.is_preempted or (pod.is_on_node and not pod.has_ended)}
    return {name: pod for name, pod in running.items() if pod.is_preempted or _get_priority(pod) < highest}


def _get_priority(pod: PodState) -> int:
    return int(pod.spec.get("priority", 0))


def _selects(budget: WrittenObject, name: str, pod: PodState, written: Written) -> bool:
    """For the scheduler, an empty selector selects nothing."""
    selector = budget.spec.get("selector")
    is_in_namespace = name in written.pods and written.pods[name].namespace == budget.namespace
    has_requirements = isinstance(selector, dict) and bool(selectors.list_requirements(selector))
    return is_in_namespace and has_requirements and selectors.matches(budget.spec["selector"], pod.labels)
