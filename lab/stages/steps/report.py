"""The tables and notes of the steps stage."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.observe.engine import Engine
from lab.observe.timeline import Event, Kind
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, WEIGHT
from lab.stages.common.contract import Entry, Labels, Table, Tone, format_known, format_range, label_pods
from lab.stages.common.real_images import UNREPRESENTATIVE
from lab.stages.kernel import format_file, format_with_unit
from lab.stages.qos_class import choose_tone
from lab.stages.steps.observation import PodSnapshot, StepResult, StepResults
from lab.stages.steps.values import POD

ROUTINE = (Kind.STARTED, Kind.READY, Kind.UNREADY)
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
MAX_OUTPUT_CHARS = 300


def tables(results: StepResults, labels: Labels) -> list[Table]:
    """Return the outcome and the events of every step, and the pods and values that it changed."""
    outcomes, states, seen = list[Entry](), list[Entry](), list[Entry]()
    previous: dict[tuple[str, ...], list[tuple[str, str]]] = {}

    def hide_unchanged(*entries: Entry) -> Sequence[Entry]:
        key, texts = entries[0].row[1:], [(entry.column, entry.text) for entry in entries]
        is_unchanged, previous[key] = previous.get(key) == texts, texts
        return [replace(entry, is_default=True) for entry in entries] if is_unchanged else entries

    snapshots = [step.snapshot for step in results.steps.values() if step.snapshot]
    all_pods = [pod for snapshot in snapshots for pod in snapshot.pods.values()]
    names_containers = any(len(pod.listed.containers) > 1 for pod in all_pods)
    for name, step in results.steps.items():
        outcomes += _iter_outcomes(step)
        pods = step.snapshot.pods if step.snapshot else {}
        for pod, label in label_pods(pods, labels):
            states += hide_unchanged(*_iter_state((name, label), pods[pod], names_containers=names_containers))
            for value in POD.list_table_values(pods[pod]):
                text = format_with_unit(value.value, value.unit)
                seen += hide_unchanged(Entry((name, label, value.quantity), text))
    return [
        Table(("Step",), outcomes),
        Table(("Step", "Pod", "Event"), list(_iter_events(results, labels))),
        Table(("Step", "New or changed pod"), states, has_versions_in_rows=True),
        Table(("Step", "Pod", "New or changed value"), seen),
    ]


def _iter_outcomes(step: StepResult) -> Iterator[Entry]:
    outcome = "did not finish" if step.problem else format_known(step.answer)
    tones: dict[str, Tone] = {"accepted": "", "refused": "bad-if-changed"}
    tone = tones.get(outcome, "bad")
    is_routine = outcome == "accepted" and step.action not in ("apply", "resize", "patch", "exec")
    if step.command and not step.problem:
        outcome = f"exit code {step.command.exit_code}"
    yield Entry((step.name,), outcome, "Outcome", tone, is_default=is_routine)


def _iter_events(results: StepResults, labels: Labels) -> Iterator[Entry]:
    """Yield the time of every event. Equal events of one step, such as the kills of several processes, share a row."""
    events = [(step, event) for step in results.steps.values() if step.snapshot for event in step.snapshot.events]
    origin = min((event.time_s for _, event in events if event.time_s), default=0.0)
    # These fix the order of the steps, whichever version has an event first.
    yield from (Entry((name, "", ""), "", is_default=True) for name in results.steps)
    times: dict[tuple[str, str, str], list[float | None]] = {}
    for step, event in events:
        if event.kind not in ROUTINE:
            row = step.name, labels.get(event.pod, event.pod), _describe_event(event)
            times.setdefault(row, []).append(event.time_s and event.time_s - origin)
    for row, seconds in times.items():
        count = f" ({len(seconds)} times)" if len(seconds) > 1 else ""
        when = "time unknown" if set(seconds) == {None} else f"at {format_range(seconds, '{:.0f}')} s"
        yield Entry(row, when + count)


def _describe_event(event: Event) -> str:
    text = f"container {event.container} {event.kind}" if event.container else str(event.kind)
    if event.kind is Kind.TERMINATED and event.exit_code is not None:
        return f"{text} with exit code {event.exit_code}"
    if event.kind is Kind.PROBE_FAILED:
        return f"container {event.container} failed its {event.message.split()[0].lower()} probe"
    return f"{text}: the {event.message}" if event.kind is Kind.PROBE_KILL else text


def _iter_state(row: tuple[str, str], pod: PodSnapshot, *, names_containers: bool) -> Iterator[Entry]:
    listed, observed = pod.listed, pod.observed
    state = format_known(listed.status.reason or listed.status.phase)
    yield Entry(row, state, "State", is_default=state == "Running")
    is_unready = state == "Running" and listed.status.is_ready is False
    yield Entry(row, "yes" if listed.status.is_ready else "no", "Ready", is_default=not is_unready)
    yield Entry(row, listed.resize or "none", "Resize", is_default=not listed.resize)
    if qos := observed.cgroup_class:
        yield Entry(row, qos, "Class of the cgroup", choose_tone(qos, listed.spec))
        yield Entry(
            row, format_known(listed.status.qos_class), "status.qosClass", is_default=listed.status.qos_class == qos
        )
        for file in (WEIGHT, CPU_MAX, MEMORY_MAX):
            text = format_file(file, observed.cgroup)
            yield Entry(row, text, f"pod {file}", is_default=text == "max")
    for container in listed.containers:
        column = f"Restarts of {container.name}" if names_containers else "Restarts"
        yield Entry(
            row, format_known(container.status.restart_count), column, is_default=not container.status.restart_count
        )


def notes(results: StepResults, labels: Labels) -> list[str]:
    """List rejections, timeouts, the output of commands, and the components' messages about events."""
    lines = [UNREPRESENTATIVE] if results.has_slow_images else []
    reported: set[str] = set()
    for name, step in results.steps.items():
        texts = [step.problem, step.hangs, *_iter_answer(step)]
        for event in step.snapshot.events if step.snapshot else ():
            text = f"{labels.get(event.pod, event.pod)}, {event.kind}: {event.message}"
            # A probe that keeps failing has the same message in every step.
            if event.kind in WITH_MESSAGE and not (event.container and text in reported):
                reported.add(text)
                texts.append(text)
        for pod, cause in _iter_node_causes(step, results.engine):
            text = f"{labels.get(pod, pod)}: {cause}"
            if text not in reported:
                reported.add(text)
                texts.append(text)
        lines += [f"{name}: {text}" for text in texts if text]
    return lines


def _iter_node_causes(step: StepResult, engine: Engine) -> Iterator[tuple[str, str]]:
    """Yield the pods in trouble that the engine may have caused, each with the explanation."""
    if step.snapshot is None:
        return
    for name, pod in step.snapshot.pods.items():
        messages = [event.message for event in step.snapshot.events if event.pod == name]
        if not pod.listed.status.is_ready:
            messages += [step.problem, step.hangs]
        log: list[str] = []
        if pod.listed.status.restarts or not pod.listed.status.is_ready:
            for instances in pod.ending.logs.values():
                log += [line for instance in instances for line in instance.log.tail]
        for cause in engine.explain(pod.listed.spec, messages, log):
            yield name, cause


def _iter_answer(step: StepResult) -> Iterator[str]:
    # The API server only warns about a field that it does not know, and drops it from a patch.
    if step.answer == "refused" or (step.action == "patch" and "Warning: " in step.message):
        yield step.message
    if step.command:
        for title, text in (("output", step.command.output), ("error output", step.command.error_output)):
            if text is None:
                yield f"the {title} is too long to be stored, so claims cannot read it"
            elif text:
                yield f"{title}: {text[:MAX_OUTPUT_CHARS]}{'…' if len(text) > MAX_OUTPUT_CHARS else ''}"
