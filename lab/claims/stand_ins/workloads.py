"""Find the pods on which the controller of their workload would have acted, and the values that this decides."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from lab.claims.stand_ins import room
from lab.claims.stand_ins.demands import Moment, list_resized
from lab.claims.stand_ins.workload_fields import FIELDS, OF_ANY_WORKLOAD, REPLACEMENT, Action, ControlledPod, Rule
from lab.claims.stand_ins.written import Written, WrittenPod
from lab.core.formatting import join_with_and
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, Decision
from lab.experiment.substitution.pod_state import PodState
from lab.manifest.workloads import get_mapping
from lab.rules.messages import QUOTA_FIGURES
from lab.stages.common.pod_use import Addition

FAILED = "Failed"
_WHILE_IT_RUNS = values.OUTCOME | values.COMMAND | values.SHUTDOWN | values.USAGE | values.EXISTENCE | values.ROOM
_AS_VICTIM = values.OOM_KILLS | values.EVICTIONS | {"step.preempted"}
_AT_REPLACEMENT = values.EXISTENCE | (values.READINESS - {"pod.events"})
_AFTER_REPLACEMENT = _AT_REPLACEMENT | values.RESTARTS | values.STARTED | values.COMMAND | {"pod.phase", "pod.resize"}
_RETRY = Decision(
    values=values.EXISTENCE, action="runs no controller that would submit {pods} again", remedy=KEEP_A_CLUSTER
)


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the missing controllers of the workloads decide, from the moment at which each would have acted."""
    workloads = {name: pod for name, pod in written.pods.items() if len(pod.kinds) > 1}
    yield from _list_unclassified(workloads, moments)
    yield from _list_retries(workloads, written, moments)
    acted: dict[str, tuple[Rule, Moment]] = {}
    deleted: set[str] = set()
    for moment in moments:
        # The moments of another stage are repetitions, each with new pods.
        created = set(to_tuple(moment.step.get("apply")) if moment.step else workloads)
        deleted = deleted - created | _select_deleted(moment, acted)
        acted = {name: entry for name, entry in acted.items() if name not in created | deleted}
        for name, workload in workloads.items():
            is_unaffected = name in moment.state.pods and name not in (*acted, *deleted)
            if is_unaffected and (rule := _find_rule(name, workload, moment)):
                acted[name] = rule, moment
        for name, (rule, since) in acted.items():
            yield _decide(name, rule, moment, is_first=since is moment)
            if rule.action is Action.WITHHOLD and not moment.step:
                yield _doubt_refusals(name, rule, written, moment)
        if lost := {name: since for name, (rule, since) in acted.items() if rule.action is Action.REPLACE}:
            action = REPLACEMENT.replace("{pods}", join_with_and(list(lost)))
            decision = Decision(values=values.SCHEDULING, action=action, remedy=KEEP_A_CLUSTER)
            yield from room.check_replacements(lost, decision, written, moment)


def _select_deleted(moment: Moment, lost_before: Collection[str]) -> set[str]:
    """A step that deletes a pod, or its Namespace, stands for the deletion of the workload."""
    named = set(to_tuple(moment.step.get("delete")))
    if not named:
        return set()
    pods = moment.state.pods
    stopping = {name for name, pod in pods.items() if pod.is_stopping and not pod.is_preempted}
    return (named - pods.keys()) | (named & stopping) | stopping.difference(lost_before)


def _list_unclassified(workloads: Mapping[str, WrittenPod], moments: Sequence[Moment]) -> Iterator[Addition]:
    """A workload that the API server refuses for an unknown field has no pod, and that refusal stands."""
    for name, workload in workloads.items():
        if moments and not any(name in moment.state.pods for moment in moments):
            continue
        for kind, spec in workload.specs.items():
            for field in sorted(spec.keys() - FIELDS[kind].keys()):
                action = f"does not know what `{field}` does to {{pods}}"
                decision = Decision(values=values.OF_POD, action=action, remedy=KEEP_A_CLUSTER)
                yield Addition(decision=decision, pods=[name])


def _list_retries(workloads: Collection[str], written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """A controller submits a refused pod again and again, which can succeed once the cause of the refusal changes."""
    for refusal in (moment for moment in moments if moment.state.is_refused):
        is_for_quota = bool(QUOTA_FIGURES.search(refusal.state.message))
        holders = [name for name, pod in refusal.state.pods.items() if is_for_quota and not pod.has_ended]
        refused = {name for name in refusal.arrivals if name in workloads and name not in refusal.state.pods}
        if not refused:
            continue
        # The step applies its objects in order, so one that follows a refused pod can end the cause too.
        following = refusal.arrivals[min(map(refusal.arrivals.index, refused)) :]
        has_changed = not refusal.state.has_no_effect and any(name not in written.pods for name in following)
        yield refusal.doubt(_RETRY, sorted(refused) if has_changed else ())
        for later in moments[refusal.number + 1 :]:
            step = {} if later.state.has_no_effect else later.step
            named = {*to_tuple(step.get("apply")), *to_tuple(step.get("delete"))}
            refused -= named
            has_changed |= bool(named - written.pods.keys()) or "object" in get_mapping(step, "patch")
            has_changed |= any(name in holders for name in list_resized(step) if not later.state.is_refused)
            has_changed |= any(name not in later.state.pods or later.state.pods[name].has_ended for name in holders)
            yield later.doubt(_RETRY, sorted(refused) if has_changed else ())


def _find_rule(name: str, workload: WrittenPod, moment: Moment) -> Rule | None:
    applying = []
    for kind in workload.kinds[:-1]:
        pod = ControlledPod(
            spec=workload.specs.get(kind, {}),
            replicas=workload.replicas,
            state=moment.state.pods[name],
            time_s=moment.state.time_s,
            is_patched=get_mapping(moment.step, "patch").get("pod") == name,
        )
        entries = [entry for entry in FIELDS.get(kind, OF_ANY_WORKLOAD).values() if not isinstance(entry, str)]
        applying += [rule for entry in entries for rule in entry if rule.applies(pod)]
    return min(applying, key=lambda rule: rule.action, default=None)


def _decide(name: str, rule: Rule, moment: Moment, *, is_first: bool) -> Addition:
    """How a pod has ended stays a fact, unless a controller would have stopped it sooner."""
    pod = moment.state.pods.get(name, PodState())
    follows_end = rule.action in (Action.REPLACE, Action.CLEAN_UP)
    if follows_end:
        decided = _AT_REPLACEMENT if is_first else _AFTER_REPLACEMENT
    else:
        # The kill that uses up a Job's restarts has happened in a cluster too.
        is_absent = rule.action is Action.WITHHOLD or not is_first
        is_victim = pod.is_preempted or pod.was_displaced or bool(pod.killed)
        decided = _WHILE_IT_RUNS | _AS_VICTIM if is_absent and is_victim else _WHILE_IT_RUNS
    if name in (get_mapping(moment.step, action).get("pod") for action in ("exec", "patch", "resize")) and not is_first:
        decided |= values.ANSWER
    addition = moment.doubt(Decision(values=decided, action=rule.text, remedy=KEEP_A_CLUSTER), [name])
    return replace(addition, spares=lambda phase: phase == FAILED) if follows_end else addition


def _doubt_refusals(name: str, rule: Rule, written: Written, moment: Moment) -> Addition:
    """A pod that a cluster would not have can have used up the quota. Only a step records by how much."""
    namespaces = {quota.namespace for quota in written.quotas} & {written.pods[name].namespace}
    others = [other for other, pod in written.pods.items() if pod.namespace in namespaces]
    decision = Decision(values=values.QUOTA, action=rule.text.replace("{pods}", name), remedy=KEEP_A_CLUSTER)
    return moment.doubt(decision, [other for other in others if other not in moment.state.pods])
