"""The values of the steps stage. The repetition of a value is the number of its step."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.blame import Blame
from lab.core.partial_text import PartialList, UnknownPart, find_unknown_part, get_visible_start
from lab.core.sampled_quantities import OF_CGROUP, OF_NODE
from lab.parsers.starvation import to_unknown_part
from lab.rules.messages import REJECTED
from lab.stages.common.values import pod_values
from lab.stages.common.values.declarations import (
    NONE,
    NOT_COMPARED,
    RESPONSE,
    SAMPLED,
    Alias,
    Choices,
    Collection,
    Each,
    Field,
    FieldPerKey,
    Include,
    Keys,
    Nested,
    PodNames,
    Record,
    Rule,
    Scalar,
    locate_by_title,
    locate_pod,
)
from lab.workload_stages.pod_history import container_values
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.containers import sum_restarts
from lab.workload_stages.pod_history.timeline import UNKNOWN_CONTAINER, Event, Kind
from lab.workload_stages.steps.containers import Ending, StepContainer, add_samples, read_gone_containers
from lab.workload_stages.steps.hangs import check_hangs, view_hangs
from lab.workload_stages.steps.late_values import check_loads
from lab.workload_stages.steps.observation import (
    CommandResult,
    GonePod,
    NodeStatus,
    PodSnapshot,
    Snapshot,
    StepResult,
    StepResults,
)
from lab.workload_stages.steps.pod_events import NAMES, PodEvents
from lab.workload_stages.steps.pod_status import OUTDATED_PHASE, POD_STATUS, describe_type, view_status
from lab.workload_stages.steps.samples.values import Sampled, declare_samples

SHUTDOWN = Rule(is_sampled=True, noise=5.0)
WATCH_GAP = UnknownPart(
    "may lack a pod, because the watch of the API server had a gap", "measure again", blame=Blame.CONNECTION
)
CONTAINER_TITLE = locate_by_title("container {}")


def _check_starvation(pod: PodSnapshot) -> UnknownPart | None:
    return to_unknown_part(pod.container_starvation)


def _check_phase(pod: PodSnapshot) -> UnknownPart | None:
    if pod.is_phase_outdated:
        return _check_kills(pod) or OUTDATED_PHASE
    return _check_starvation(pod)


def _check_loads(state: Snapshot) -> UnknownPart | None:
    return check_loads(state.unfinished_loads)


def _check_kill(container: StepContainer) -> UnknownPart | None:
    return container.unreported_kill


def _check_kills(pod: PodSnapshot) -> UnknownPart | None:
    return next(filter(None, map(_check_kill, pod.containers.values())), None)


def _check_end(container: StepContainer) -> UnknownPart | None:
    return container.unreported_kill or (None if container.ended else container.load_doubt)


def _add_check(field: Field[Any], check: Callable[[StepContainer], UnknownPart | None]) -> Field[Any]:
    """Return a value of a container with a reason to be unknown that only the steps stage has."""
    return replace(field, why_unknown=lambda container: check(container) or field.why_unknown(container))


def _check_status(pod: PodSnapshot) -> UnknownPart | None:
    """The status also has the exit code of a container that missed its grace period on a starved node."""
    for container in pod.containers.values():
        if starvation := container.starvation or container.late_kill:
            return to_unknown_part(starvation)
    return None


def _locate_hangs(step: StepResult) -> str:
    return step.locate("hangs.txt")


@dataclass(frozen=True, slots=True)
class Eviction:
    """The kubelet's decision to evict a pod, and its position among those of the step."""

    position: int
    event: Event


def _view_newly_ready(state: Snapshot) -> list[str]:
    starved = state.find_starved_pods()
    names = [name for name in dict.fromkeys(_list_pods(state, Kind.READY)) if name not in starved]
    if state.has_gap:
        return PartialList(names, WATCH_GAP)
    return PartialList.from_doubts(names, starved) if starved else names


def _list_newly_ready(state: Snapshot) -> list[str] | None:
    """A report cannot mark a list that lacks a starved pod."""
    names = _view_newly_ready(state)
    is_missing = state.find_starved_pods() or (state.has_gap and not names)
    return None if is_missing else names


def _view_hangs(step: StepResult) -> str | UnknownPart | None:
    """Nothing shows whether pods were stuck in a step that was not taken."""
    return view_hangs(step) if step.answer is not None or step.state else None


def _read_hangs(step: StepResult) -> str | None:
    return step.hangs if view_hangs(step) is step.hangs else None


def _select_evictions(state: Snapshot) -> dict[int, Eviction]:
    """The kubelet chooses a pod again if it is slow to stop, which is no further eviction."""
    first: dict[str, Event] = {}
    for event in state.select(Kind.EVICTING):
        first.setdefault(event.uid, event)
    return {position: Eviction(position, event) for position, event in enumerate(first.values(), start=1)}


def _list_evicted(state: Snapshot) -> tuple[str, ...] | None:
    if state.ranking is None:
        return None
    return tuple(eviction.event.pod for eviction in _select_evictions(state).values())


def _list_pods(state: Snapshot, kind: Kind) -> tuple[str, ...]:
    return tuple(event.pod for event in state.select(kind))


def _list_killed_containers(state: Snapshot) -> tuple[str, ...] | None:
    kills = state.select(Kind.OOM_KILL)
    if any(event.container == UNKNOWN_CONTAINER for event in kills):
        return None
    return tuple(f"{event.pod}/{event.container}" if event.container else event.pod for event in kills)


def _list_preempted(state: Snapshot) -> list[str] | None:
    """The scheduler's victims are deleted, so only events tell of them."""
    return list(_list_pods(state, Kind.PREEMPTED)) if state.has_api_events else None


def _view_rejected(state: Snapshot) -> list[str] | UnknownPart:
    """Only the start of its message tells that a pod was rejected."""
    for pod in state.pods.values():
        unknown = find_unknown_part(pod.message)
        start = get_visible_start(pod.message)
        may_be_rejected = start != REJECTED and REJECTED.startswith(start)
        if unknown and may_be_rejected:
            return replace(unknown, remedy="read the pod's reason instead")
    return list(_list_pods(state, Kind.REJECTED))


def _declare_stream(name: str, stream: str, select: Callable[[CommandResult], str]) -> Field[StepResult]:
    """Claims read what is visible of a masked or cut stream. Reports leave it out, because two may only look equal."""

    def view(step: StepResult) -> str | None:
        return select(step.command) if step.command else None

    def read(step: StepResult) -> str | None:
        is_cut = step.command is not None and stream in step.command.cut
        text = view(step)
        return None if is_cut or find_unknown_part(text) else text

    return Field(name, read, _locate_answer, view=view)


def _locate_answer(step: StepResult) -> str:
    return step.locate("answer.json")


def _convert_reason(reason: str | None) -> tuple[Scalar, str]:
    """A status without a reason was read, so it is not a missing value."""
    return reason or NONE, ""


def _select_gone_containers(pod: GonePod) -> dict[str, StepContainer]:
    return add_samples(read_gone_containers(pod.ending), pod.samples)


def _describe_resources(keys: Keys) -> Each:
    return Each(None, "resource", keys.get("resource"))


def _declare_condition(name: str) -> Field[NodeStatus]:
    return Field(name, lambda node: node.conditions[name], lambda node: node.locate_condition(name))


def _declare_resources(name: str) -> Field[NodeStatus]:
    return Field(name, lambda node: node.resources.get(name), lambda node: node.locate(name), shape=_describe_resources)


SHUTDOWN_TIME = Record[Ending](
    [
        Field(
            "shutdown_s",
            lambda ending: ending.shutdown_s,
            lambda ending: ending.source,
            unit="s",
            rule=SHUTDOWN,
            why_unknown=lambda ending: to_unknown_part(ending.starvation),
        )
    ]
)

EVENTS = Record[PodEvents](
    [
        # The order within a second, and whether a probe fails before a program is up, differ between runs.
        Field(
            "events",
            PodEvents.read,
            lambda events: events.source,
            view=PodEvents.view,
            rule=NOT_COMPARED,
            shape=lambda keys: Choices("kind of event", tuple(NAMES.values())),
        )
    ]
)

NEWEST_LOG = Record[ContainerLog](
    [
        Field("log", lambda log: log.values, table_order=4, view=lambda log: log.view),
        Field("log_tail", ContainerLog.join_tail, lambda log: log.source, rule=NOT_COMPARED),
    ]
)
PREVIOUS_LOG = Record[ContainerLog]([Field("previous_log", lambda log: log.values, view=lambda log: log.view)])
LOGS = Record[Sequence[ContainerLog]](
    [
        Include(NEWEST_LOG, lambda instances: instances[-1] if instances else None),
        Include(PREVIOUS_LOG, lambda instances: instances[-2] if len(instances) > 1 else None),
    ]
)
# lab diff compares the output, which has them all.
PRINTED = Record[StepResult](
    [
        Field(
            "values",
            lambda step: step.command and step.command.values.list_known(),
            view=lambda step: step.command and step.command.values.view,
            rule=NOT_COMPARED,
        )
    ],
    locate=lambda place, key, step: replace(place, pod=step.table["exec"].get("pod", "")),
)
COMMAND = Record[StepResult](
    [
        Field("exit_code", lambda step: step.command and step.command.exit_code, _locate_answer),
        _declare_stream("output", "stdout", lambda command: command.output),
        _declare_stream("error_output", "stderr", lambda command: command.error_output),
        Include(PRINTED, lambda step: step),
    ]
)

EXIT = Include[StepContainer](
    Record([_add_check(container_values.EXIT_CODE, _check_kill)]),
    lambda container: container if container.termination or container.unreported_kill else None,
)
CONTAINER_LOGS = Include[StepContainer](LOGS, lambda container: container.logs)
SAMPLES: Alias[Any] = declare_samples(OF_CGROUP, lambda owner: owner.samples)
CONTAINER = Record[Any](
    [
        Include(pod_values.CONTAINER, lambda container: container.observed),
        container_values.RESTARTS,
        replace(_add_check(container_values.ENDED, _check_end), convert=_convert_reason),
    ],
    extras=[
        EXIT,
        _add_check(container_values.READY, _check_kill),
        container_values.STARTED,
        CONTAINER_LOGS,
        replace(_add_check(container_values.REASON, _check_end), rule=NOT_COMPARED),
        replace(
            _add_check(container_values.OOM_KILLS, lambda container: container.load_doubt), rule=pod_values.COUNTER
        ),
        replace(_add_check(container_values.RUN_TIME, _check_kill), rule=SHUTDOWN),
        SAMPLES,
    ],
    locate=CONTAINER_TITLE,
)

POD = Record[PodSnapshot](
    [
        Include(pod_values.POD_ITSELF, lambda pod: pod.observed),
        Collection("containers", CONTAINER, lambda pod: add_samples(pod.containers, pod.samples), "container"),
        Include(pod_values.VOLUMES, lambda pod: pod.observed),
        # That of the first container. A pod's only container has this row itself.
        Field(
            "",
            lambda pod: pod.observed.containers[0].oom_score_adj,
            lambda pod: pod.observed.containers[0].oom_source,
            quantity="oom_score_adj",
            applies=lambda pod: len(pod.observed.containers) > 1,
        ),
        Field("uid", lambda pod: pod.listed.uid, lambda pod: pod.listed.source("metadata", "uid"), rule=NOT_COMPARED),
        Field("phase", lambda pod: pod.listed.status.phase, lambda pod: pod.locate("phase"), why_unknown=_check_phase),
        Field(
            "reason",
            lambda pod: pod.listed.status.reason,
            lambda pod: pod.locate("reason"),
            convert=_convert_reason,
        ),
        Field("message", lambda pod: pod.message, lambda pod: pod.locate("message"), rule=NOT_COMPARED),
        Field(
            "restarts",
            lambda pod: sum_restarts(list(pod.containers.values())),
            lambda pod: pod.locate("containerStatuses"),
            why_unknown=_check_starvation,
        ),
        Field("resize", lambda pod: pod.listed.resize, lambda pod: pod.locate("conditions")),
    ],
    extras=[
        Include(SHUTDOWN_TIME, lambda pod: pod.ending),
        Field(
            "ready",
            lambda pod: pod.listed.status.is_ready,
            lambda pod: pod.locate("conditions"),
            why_unknown=lambda pod: _check_kills(pod) or _check_starvation(pod),
        ),
        Include(EVENTS, lambda pod: pod.events),
        SAMPLES,
        Alias(Field("qos", lambda pod: pod.listed.status.qos_class)),
        Alias(
            Field(
                "status",
                lambda pod: view_status(pod.listed, pod.reader, is_phase_outdated=pod.is_phase_outdated),
                shape=lambda keys: describe_type(POD_STATUS),
                why_unknown=_check_status,
            )
        ),
    ],
    locate=locate_pod,
)

GONE_CONTAINER = Record[StepContainer]([EXIT], extras=[CONTAINER_LOGS, SAMPLES], locate=CONTAINER_TITLE)
GONE_POD = Record[GonePod](
    [
        Include(SHUTDOWN_TIME, lambda pod: pod.ending),
        Collection("containers", GONE_CONTAINER, _select_gone_containers, "container"),
    ],
    extras=[Include(EVENTS, lambda pod: pod.events), SAMPLES],
    locate=locate_pod,
)

NODE = Record[NodeStatus](
    [FieldPerKey("condition", lambda node: node.conditions, _declare_condition)],
    extras=[_declare_resources("capacity"), _declare_resources("allocatable")],
)

EVICTION = Record[Eviction](
    [Field("", lambda entry: entry.position, lambda entry: entry.event.source, quantity="evicted as number")],
    locate=lambda place, number, entry: replace(place, pod=entry.event.pod),
)

STATE = Record[Snapshot](
    [
        Nested("node", NODE, lambda state: state.node),
        Field(
            "available_mib",
            lambda state: state.available_mib,
            lambda state: f"{state.number}-available.txt:1",
            unit="MiB",
            rule=SAMPLED,
            why_unknown=_check_loads,
        ),
        Field(
            "killed",
            lambda state: _list_pods(state, Kind.OOM_KILL),
            lambda state: state.locate_first(Kind.OOM_KILL),
            quantity="OOM-killed pods",
            why_unknown=_check_loads,
            shape=lambda keys: PodNames(),
        ),
        Field(
            "killed_containers",
            _list_killed_containers,
            lambda state: state.locate_first(Kind.OOM_KILL),
            quantity="OOM-killed containers",
            why_unknown=_check_loads,
            shape=lambda keys: PodNames(has_containers=True),
        ),
        Field(
            "evicted",
            _list_evicted,
            lambda state: state.locate_first(Kind.EVICTING),
            shape=lambda keys: PodNames(),
        ),
        Field("ranked", lambda state: state.ranking, lambda state: state.ranking_source, shape=lambda keys: PodNames()),
        Collection(
            "pods",
            POD,
            lambda state: state.pods,
            "pod",
            unlisted=Collection("pods", GONE_POD, lambda state: state.gone_pods),
        ),
        Field("programs", lambda state: state.binaries, rule=NOT_COMPARED),
        Collection("", EVICTION, _select_evictions),
    ],
    extras=[
        Field(
            "preempted",
            _list_preempted,
            lambda state: state.locate_first(Kind.PREEMPTED),
            shape=lambda keys: PodNames(),
        ),
        Field(
            "rejected",
            lambda state: list(_list_pods(state, Kind.REJECTED)),
            lambda state: state.locate_first(Kind.REJECTED),
            view=_view_rejected,
            shape=lambda keys: PodNames(),
        ),
        Field(
            "became_ready",
            _list_newly_ready,
            lambda state: state.locate_first(Kind.READY) or f"{state.number}-pods.json:1",
            view=_view_newly_ready,
            shape=lambda keys: PodNames(),
            rule=NOT_COMPARED,
        ),
        declare_samples(OF_NODE, lambda state: Sampled(state.samples)),
    ],
)

STEP = Record[StepResult](
    [
        Field("number", lambda step: step.number, rule=NOT_COMPARED),
        Field("verb", lambda step: step.action, rule=NOT_COMPARED),
        Field("to", lambda step: ", ".join(step.upgrade.values()), rule=NOT_COMPARED),
        Field("answer", lambda step: step.answer, _locate_answer, rule=RESPONSE),
        Field(
            "message",
            lambda step: None if step.answer is None else step.message,
            _locate_answer,
            rule=NOT_COMPARED,
        ),
        # These texts contain times and UIDs, so the diff compares only whether there is one.
        Field(
            "problem",
            lambda step: step.problem,
            lambda step: step.locate("problem.txt"),
            rule=NOT_COMPARED,
            view=lambda step: None if step.is_lost else step.problem,
        ),
        Field("", lambda step: not step.problem, lambda step: step.locate("problem.txt"), quantity="finished"),
        Field("hangs", _read_hangs, _locate_hangs, rule=NOT_COMPARED, view=_view_hangs),
        Field(
            "",
            lambda step: bool(step.hangs),
            _locate_hangs,
            quantity="has stuck pods",
            why_unknown=check_hangs,
        ),
        Include(STATE, lambda step: step.state),
    ],
    extras=[
        Field(
            "duration_s",
            lambda step: step.duration_s if step.state else None,
            lambda step: step.locate("duration.txt"),
            unit="s",
            rule=SAMPLED,
            why_unknown=lambda step: to_unknown_part(step.timing_starvation),
        ),
        Include(COMMAND, lambda step: step if step.action == "exec" else None),
    ],
    locate=lambda place, name, step: replace(place, step=str(name), repetition=step.number),
)


def _select_steps(results: StepResults) -> dict[Any, StepResult]:
    """A step that is named by a number is addressed by that number."""
    return {step.name: step for step in results.steps.values()}


RECORD = Record[StepResults]([Collection("steps", STEP, _select_steps, "step")])
