"""The tables and notes of the steps stage."""

import re
from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from functools import partial

from lab.core.formatting import format_mib
from lab.core.markdown import protect
from lab.parsers.engine import Engine
from lab.parsers.pods import has_readiness_probes
from lab.preparation.real_images import UNREPRESENTATIVE
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, WEIGHT
from lab.stages.common.values.notes import Note
from lab.stages.common.values.tables import Entry, Labels, Shown, Table, Tone, format_known, label_pods
from lab.stages.kernel import format_file
from lab.stages.qos_class import choose_tone
from lab.workload_stages.pod_history.jvm_kills import explain_jvm_kills
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.steps.descriptions import describe_action, describe_conditions
from lab.workload_stages.steps.observation import CommandResult, PodSnapshot, Snapshot, StepResult, StepResults
from lab.workload_stages.steps.outcomes import describe_outcome
from lab.workload_stages.steps.refusals import omit_quotations
from lab.workload_stages.steps.samples.values import UNREPRESENTATIVE_CPU
from lab.workload_stages.steps.value_rows import list_value_entries

GAP = "the watch of the API server had a gap, so a state that did not last may be missing"
CLOCK = "Times are seconds since the first event of the stage, which is usually the start of its first container"
WITH_MESSAGE = (
    Kind.REJECTED,
    Kind.PREEMPTED,
    Kind.EVICTING,
    Kind.HOOK_FAILED,
    Kind.PROBE_ERROR,
    Kind.PROBE_FAILED,
    Kind.RESIZE_PENDING,
    Kind.RESIZE_FAILED,
)
MAX_SHOWN_CHARS = 300
_BYTES = re.compile(r"(?<=memory limit \()\d+(?=\))|(?<=current usage \()\d+(?=\))")
"""The sizes in the kubelet's refusal to lower a memory limit. In bytes, they differ in each retry and version."""
_LISTS = {
    Kind.OOM_KILL: ("killed", "killed_containers"),
    Kind.EVICTING: ("evicted",),
    Kind.PREEMPTED: ("preempted",),
    Kind.REJECTED: ("rejected",),
}
"""The lists of a step that have the pod of an event."""
_IN_OUTCOME = ("answer", "message", "exit_code", "output", "error_output", "phase", "evicted", "killed")


def tables(results: StepResults, labels: Labels, claimed: Set[str] = frozenset()) -> list[Table]:
    """Return what every step did, its events, and the pods and values that it changed or that claims read."""
    step_results = []
    states: list[Entry] = []
    previous: dict[str, list[tuple[str, str, object]]] = {}
    snapshots = [step.snapshot for step in results.steps.values() if step.snapshot]
    names_containers = any(_has_several_containers(snapshot) for snapshot in snapshots)
    before = None
    for name, step in results.steps.items():
        step_results.append(_describe_result(step, before, labels))
        before = step.snapshot
        pods = step.snapshot.pods if step.snapshot else {}
        for pod, label in label_pods(pods, labels):
            state = list(_iter_state((name, label), pods[pod], names_containers=names_containers))
            texts = [(entry.column, entry.text, entry.exact) for entry in state]
            if previous.get(label) == texts:
                # Hide a row that is the same as after the previous step.
                state = [replace(entry, is_default=True) for entry in state]
            previous[label] = texts
            states += state
    return [
        Table(("Step", "Action", "Waited for"), step_results),
        Table(("Step", "Pod", "Event"), list(_iter_events(results, labels)), caption=CLOCK, collapse="if-repeated"),
        Table(("Step", "New or changed pod"), states, has_versions_in_rows=True, collapse="always"),
        Table(("Step", "Pod", "New or changed value"), list_value_entries(results, labels, claimed), collapse="always"),
    ]


def _has_several_containers(snapshot: Snapshot) -> bool:
    return any(len(pod.listed.containers) > 1 for pod in snapshot.pods.values())


def _get_events(step: StepResult) -> Sequence[Event]:
    return step.snapshot.events if step.snapshot else ()


def _describe_result(step: StepResult, before: Snapshot | None, labels: Labels) -> Entry:
    tones: dict[str | None, Tone] = {"accepted": "", "refused": "bad-if-changed"}
    tone = "bad" if step.problem else tones.get(step.answer, "bad")
    row = (step.name, protect(describe_action(step.table)), protect(describe_conditions(step.table)))
    shows = Shown("", _IN_OUTCOME, step.name)
    return Entry(row, describe_outcome(step, before, labels), "What happened", tone, shows=shows)


def find_origin(results: StepResults) -> float:
    """Return the time of the first event, from which reports count seconds. Without one, it is the first snapshot's."""
    events = [event for step in results.steps.values() for event in _get_events(step)]
    times = [time_s for event in events for time_s in (event.first_time_s, event.time_s) if time_s]
    return min(times or [step.snapshot.time_s for step in results.steps.values() if step.snapshot], default=0.0)


def list_notable_events(snapshot: Snapshot) -> list[Event]:
    return [event for event in snapshot.events if not _is_routine(event, snapshot)]


def _iter_events(results: StepResults, labels: Labels) -> Iterator[Entry]:
    """Yield the time of every event. Equal events of one step, such as the kills of several processes, share a row."""
    origin = find_origin(results)

    # These fix the order of the steps, whichever version has an event first.
    for name in results.steps:
        yield Entry((name, "", ""), "", is_default=True)

    rows: dict[tuple[str, str, str], list[Event]] = {}
    for step in results.steps.values():
        for event in list_notable_events(step.snapshot) if step.snapshot else ():
            row = (step.name, labels.get(event.pod, event.pod), describe_event(event))
            rows.setdefault(row, []).append(event)
    for row, events in rows.items():
        shows = Shown(events[0].pod, _LISTS.get(events[0].kind, ()), row[0])
        yield Entry(row, _format_times(events, origin), is_time=True, shows=shows)


def _is_routine(event: Event, snapshot: Snapshot) -> bool:
    """Return whether an event is a first start, or the readiness that follows it in a pod without probes and lasts."""
    pod = snapshot.pods.get(event.pod)
    if event.kind is not Kind.READY or pod is None:
        return event.kind is Kind.STARTED
    kinds = [other.kind for other in snapshot.events if other.uid == event.uid]
    has_lasted = kinds.count(Kind.READY) == 1 and Kind.UNREADY not in kinds and bool(pod.listed.status.is_ready)
    return Kind.STARTED in kinds and has_lasted and not has_readiness_probes(pod.listed.spec)


def _format_times(events: Sequence[Event], origin: float) -> str:
    """Return ``at 5 s``, or for repetitions ``from 5 to 9 s (3 times)``."""
    total = sum(event.count for event in events)
    repeated = [event for event in events if event.count > 1]
    times = [event.time_s for event in events] + [event.first_time_s for event in repeated]
    seconds = [f"{time_s - origin:.0f}" for time_s in sorted(filter(None, times))]
    if not seconds:
        text = "time unknown"
    elif any(event.first_time_s is None for event in repeated):
        text = f"until {seconds[-1]} s"
    elif seconds[0] == seconds[-1]:
        text = f"at {seconds[0]} s"
    else:
        text = f"from {seconds[0]} to {seconds[-1]} s"
    return text if total == 1 else f"{text} ({total} times)"


def describe_event(event: Event) -> str:
    text = f"container {event.container} {event.kind}" if event.container else str(event.kind)
    if event.kind is Kind.TERMINATED and event.exit_code is not None:
        return f"{text} with exit code {event.exit_code}"
    if event.kind is Kind.PROBE_FAILED:
        return f"container {event.container} failed its {event.probe} probe"
    if event.kind is Kind.PROBE_KILL:
        return f"{text}: the {event.probe} probe"
    return text


def _iter_state(row: tuple[str, str], pod: PodSnapshot, *, names_containers: bool) -> Iterator[Entry]:
    listed = pod.listed
    status = listed.status
    state = "ended" if pod.is_phase_outdated else format_known(status.reason or status.phase)
    show = partial(Shown, listed.name, step=row[0])
    yield Entry(row, state, "State", is_default=state == "Running", shows=show(("phase", "reason", "status.phase")))
    is_unready = state == "Running" and status.is_ready is False
    yield Entry(row, "yes" if status.is_ready else "no", "Ready", is_default=not is_unready, shows=show(("ready",)))
    yield Entry(row, listed.resize or "none", "Resize", is_default=not listed.resize, shows=show(("resize",)))
    if qos := pod.observed.cgroup_class:
        yield Entry(row, qos, "Class of the cgroup", choose_tone(qos, listed.spec), shows=show(("cgroup_class",)))
        stored_qos = status.qos_class
        yield Entry(
            row,
            format_known(stored_qos),
            "status.qosClass",
            is_default=stored_qos == qos,
            shows=show(("status_class", "qos")),
        )
        for file in (WEIGHT, CPU_MAX, MEMORY_MAX):
            text = format_file(file, pod.observed.cgroup)
            yield Entry(row, text, f"pod {file}", is_default=text == "max", exact=pod.observed.cgroup.files[file])
    for name, container in pod.containers.items():
        column = f"Restarts of {name}" if names_containers else "Restarts"
        restarts = container.restarts
        yield Entry(row, format_known(restarts), column, is_default=not restarts, shows=show(("restarts",)))


def notes(results: StepResults, labels: Labels) -> list[Note]:
    """List rejections, timeouts, the output of commands, and the components' messages about events."""
    lines = [Note("", UNREPRESENTATIVE)] if results.has_slow_images else []
    if results.engine.is_user_mode and any(step.state and step.state.samples for step in results.steps.values()):
        lines.append(Note("", f"the samples of CPU usage are {UNREPRESENTATIVE_CPU}"))
    for name, step in results.steps.items():
        texts = [step.problem, step.hangs, *_iter_answer(step)]
        if step.snapshot and step.snapshot.has_gap:
            texts.append(GAP)
        for event in _get_events(step):
            if event.kind in WITH_MESSAGE:
                message = _BYTES.sub(lambda size: format_mib(int(size[0])), event.message)
                texts.append(f"{labels.get(event.pod, event.pod)}, {event.kind}: {message}")
        texts += [f"{labels.get(pod, pod)}: {cause}" for pod, cause in _iter_node_causes(step, results.engine)]
        lines += [Note(name, text) for text in texts if text]
        lines += _iter_outputs(name, step.command) if step.command else ()
    return lines


def _iter_node_causes(step: StepResult, engine: Engine) -> Iterator[tuple[str, str]]:
    """Yield the pods in trouble that the engine or a starved node may have caused, each with the explanation."""
    if step.snapshot is None:
        return
    for name, pod in step.snapshot.pods.items():
        events = [event for event in step.snapshot.events if event.pod == name]
        messages = [event.message for event in events]
        if not pod.listed.status.is_ready:
            messages += [step.problem, step.hangs]
        log: list[str] = []
        if pod.listed.status.restarts or not pod.listed.status.is_ready:
            for instances in pod.ending.logs.values():
                for instance in instances:
                    log += instance.tail
        if pod.container_starvation:
            yield name, f"its probes and its start say nothing, because {pod.container_starvation.describe()}"
        spec = pod.listed.spec
        exit_codes = [event.exit_code for event in events]
        for cause in engine.explain(spec, messages, log, exit_codes) + explain_jvm_kills(engine, spec, events):
            yield name, cause


def _iter_answer(step: StepResult) -> Iterator[str]:
    # The API server only warns about a field that it does not know, and drops it from a patch.
    has_warning = step.action == "patch" and "Warning: " in step.message
    if step.answer == "refused" or has_warning:
        yield omit_quotations(step.message) if step.action == "patch" else step.message


def _iter_outputs(step: str, command: CommandResult) -> Iterator[Note]:
    """Yield a note about each stream to which a command has printed."""
    for name, stream, text in (("output", "stdout", command.output), ("error_output", "stderr", command.error_output)):
        title = name.replace("_", " ")
        if stream in command.cut:
            yield Note(step, f"the {title} is too long to be stored, so claims can read only its start")
        elif text:
            shown = f"{text[:MAX_SHOWN_CHARS]}…" if len(text) > MAX_SHOWN_CHARS else text
            yield Note(step, f"{title}: {shown}", quotes=name)
