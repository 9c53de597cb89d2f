"""Parse the raw output of the steps stage: the response to every step and the snapshot after it."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.claims.judge import VALID_STEPS
from lab.core.formatting import count
from lab.core.model import JSON, Raw
from lab.core.old_rules import OldRule
from lab.core.partial_text import TextReader, UnknownPart
from lab.core.reads import Read
from lab.experiment.schema import ACTIONS, to_tuple
from lab.kubernetes.node_facts import parse_kubelet_version
from lab.parsers import inside
from lab.parsers.engine import Engine
from lab.parsers.kubelet_log import RANKING, parse_events
from lab.parsers.node import ObservedPod, parse_snapshot
from lab.parsers.pods import ListedPod
from lab.parsers.raw_lines import JsonFile, RawLine
from lab.parsers.starvation import Starvation, Waits, to_unknown_part
from lab.rules.cgroups import WEIGHT
from lab.rules.quantities import parse_quantity
from lab.workload_stages.pod_history import container_logs
from lab.workload_stages.pod_history.timeline import Event, File, Kind, PeriodOutput, Timeline
from lab.workload_stages.steps.answers import NO_EFFECT
from lab.workload_stages.steps.changes import CHANGES_FILE, ChangeReader
from lab.workload_stages.steps.containers import Ending, StepContainer, read_containers
from lab.workload_stages.steps.late_values import UNFINISHED_LOADS_FILE, check_loads
from lab.workload_stages.steps.pod_events import (
    EventTracker,
    PodEvents,
    find_limited_pods,
    find_step_doubts,
    read_pod_events,
)
from lab.workload_stages.steps.replaced import explain_replaced
from lab.workload_stages.steps.samples.kills import add_kills
from lab.workload_stages.steps.samples.parser import SAMPLES_FILE, StepSampleReader, StepSamples
from lab.workload_stages.steps.samples.values import NO_SAMPLES, Sampled
from lab.workload_stages.steps.unseen_pressure import PressTracker

PER_STEP = (
    "evictions.log",
    "lifecycle.log",
    "events.json",
    CHANGES_FILE,
    inside.INSIDE_FILE,
    container_logs.LOGS_FILE,
    SAMPLES_FILE,
    UNFINISHED_LOADS_FILE,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStatus:
    """The conditions of the node, and its ``capacity`` and ``allocatable`` resources."""

    conditions: Mapping[str, str]
    resources: Mapping[str, dict[str, str]]
    file: JsonFile

    def locate(self, *path: str | int) -> RawLine:
        return self.file.locate("status", *path)

    def locate_condition(self, name: str) -> RawLine:
        position = list(self.conditions).index(name)
        return self.locate("conditions", position, "status")


@dataclass(frozen=True, slots=True, kw_only=True)
class PodSnapshot:
    """A pod after a step: its API object and its state on the node."""

    listed: ListedPod
    observed: ObservedPod
    ending: Ending
    message: str
    """That of its status, with its gaps."""
    reader: TextReader
    containers: Mapping[str, StepContainer]
    events: PodEvents
    samples: Sampled = NO_SAMPLES

    @property
    def container_starvation(self) -> Starvation | None:
        """The evidence that the node may have decided the state of one of its containers."""
        return _find_container_starvation(self.containers)

    @property
    def is_phase_outdated(self) -> bool:
        """Whether its containers have all ended for good, although its phase does not say so yet."""
        killed = [kill.container for kill in self.ending.oom_kills if kill.is_group_kill]
        return self.listed.status.is_phase_outdated(self.listed.spec, killed)

    @property
    def incarnation(self) -> tuple[str, int]:
        """A value that changes on a restart or recreation. A kubelet upgrade can change the UID of a static pod."""
        return self.listed.uid, self.listed.status.restarts

    @property
    def state(self) -> str:
        """A summary based on the cgroup, because a mirror pod's status can remain stale after a kubelet upgrade."""
        status = self.listed.status
        cgroup_class = self.observed.cgroup_class
        if cgroup_class is None:
            return str(status.reason or status.phase)
        text = f"{cgroup_class}, weight {self.observed.cgroup.files[WEIGHT]}"
        if status.qos_class != cgroup_class:
            text += f" (status: {status.qos_class})"
        restarted = [item for item in self.listed.containers if item.status.restarts]
        if restarted:
            text += f", {count(status.restarts, 'restart')}"
            if len(self.listed.containers) > 1:
                counts = [f"{item.name} {item.status.restarts}" for item in restarted]
                text += f" ({', '.join(counts)})"
        return text

    def locate(self, field: str) -> RawLine:
        return self.listed.source("status", field)


def _find_container_starvation(containers: Mapping[str, StepContainer]) -> Starvation | None:
    return next((container.starvation for container in containers.values() if container.starvation), None)


@dataclass(frozen=True, slots=True, kw_only=True)
class GonePod:
    """A pod that no longer exists after a step."""

    ending: Ending
    events: PodEvents
    samples: Sampled = NO_SAMPLES


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The state after step ``number``, and the events since the previous one. What was not collected is None.

    ``ranking`` is the kubelet's first eviction ranking.
    """

    number: int
    node: NodeStatus
    available_mib: int | None
    events: tuple[Event, ...]
    has_api_events: bool
    ranking: tuple[str, ...] | None
    ranking_source: str
    pods: Mapping[str, PodSnapshot]
    gone_pods: Mapping[str, GonePod]
    binaries: tuple[str, ...]
    time_s: float = 0.0
    """When it was taken, on the node's clock."""
    has_gap: bool = False
    """Whether the watch may have missed a change of a pod since the previous snapshot."""
    samples: StepSamples | None = None
    unfinished_loads: Sequence[str] = ()
    """The containers, such as ``web/app``, that had not taken their memory at the step's deadline."""

    def select(self, kind: Kind) -> list[Event]:
        return [event for event in self.events if event.kind is kind]

    def find_starved_pods(self) -> dict[str, UnknownPart]:
        """Return the pods whose state a starved node may have decided, each with the reason."""
        doubts = {name: to_unknown_part(pod.container_starvation) for name, pod in self.pods.items()}
        return {name: doubt for name, doubt in doubts.items() if doubt}

    def locate_first(self, kind: Kind) -> RawLine:
        return next((event.source for event in self.select(kind)), "")


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """What the command of an ``exec`` step returned. ``cut`` names the streams that were too long to store."""

    exit_code: int
    output: str
    error_output: str
    values: container_logs.PrintedValues
    cut: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class StepResult:
    """The result of a step. ``answer`` is ``accepted``, ``refused`` or None.

    A ``problem`` means that the step did not finish, and hides the snapshot from claims. ``hangs`` lists unsettled
    pods.
    """

    name: str
    number: int
    table: JSON
    """The step as cases.toml had it."""
    action: str
    upgrade: Mapping[str, str]
    answer: str | None
    message: str
    has_no_effect: bool = False
    """Whether the API server is known to have refused all of the step."""
    command: CommandResult | None
    problem: str
    hangs: str
    duration_s: float | None
    snapshot: Snapshot | None
    files: frozenset[str]
    """The names of its raw files that have content, without the number of the step."""
    timing_starvation: Starvation | None = None
    """The evidence that work outside the node has distorted its duration."""
    has_unseen_pressure: bool = False
    """Whether its problem is that the kubelet saw no shortage under a ``press``."""
    is_lost: bool = False
    """Whether a component exited or the connection was lost, in this step or an earlier one. It then has no values."""

    @property
    def state(self) -> Snapshot | None:
        """The snapshot, if the step finished."""
        return None if self.problem else self.snapshot

    def locate(self, file: str) -> str:
        """Return the source of the first line of one of its files, or an empty string if there is none."""
        return f"{self.number}-{file}:1" if file in self.files else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepResults:
    """The results of all steps by name, in execution order."""

    steps: Mapping[str, StepResult]
    has_slow_images: bool = False
    """Whether real images ran under User-Mode Linux."""
    engine: Engine = field(default_factory=Engine)
    starvations: Mapping[str, Starvation] = frozendict()
    """For each step that other work or steal time has starved, the evidence."""

    def find_starvation(self, read: Read) -> Starvation | None:
        """Return the evidence that other work starved the node in the step of a value, or in an earlier one."""
        for name in self.steps:
            if name in self.starvations or name == read.step:
                return self.starvations.get(name)
        return None

    def explain_unseen_pressure(self) -> str:
        """Say why the kubelet saw no shortage under a ``press``; empty if there is no such step."""
        return next((step.problem for step in self.steps.values() if step.has_unseen_pressure), "")


def parse(raw: Raw) -> StepResults:
    """Parse every step. Output about the components remains current until a later step replaces it."""
    files = {file: text for file, text in raw.items() if not file[0].isdigit()}
    plan = json.loads(raw["plan.json"])
    steps = {}
    timeline = Timeline()
    changes = ChangeReader()
    tracker = EventTracker()
    presses = PressTracker()
    waits = Waits.from_raw(raw)
    engine = Engine.from_raw(raw)
    samples = StepSampleReader(waits, is_user_mode=engine.is_user_mode)
    applied: set[str] = set()
    valid_steps = int(raw.get(VALID_STEPS, len(plan["steps"])))
    for number, step in enumerate(plan["steps"], start=1):
        if number > valid_steps:
            steps[str(step["name"])] = _describe_lost_step(step, number, valid_steps, waits)
            continue
        prefix = f"{number}-"
        step_files = {file.removeprefix(prefix): text for file, text in raw.items() if file.startswith(prefix)}
        lasting = {file: text for file, text in files.items() if file not in PER_STEP}
        files = lasting | step_files
        # The kernel log is the last file of a snapshot.
        snapshot = None
        if "kernel.log" in step_files:
            snapshot = _parse_snapshot(files, number, timeline, changes, tracker, samples, waits)
        result = _parse_step(step, number, step_files, files, snapshot, waits)
        applied.update(to_tuple(step.get("apply")))
        # Releases up to 0.11.2 took such a step, and stored the refusal.
        if result.answer == "refused" and (problem := explain_replaced(step.get("patch", {}).get("object"), applied)):
            result = replace(result, answer=None, problem=problem)
        if snapshot and result.answer:
            end_s = 0.0 if result.problem else snapshot.time_s
            has_victims = bool(snapshot.ranking or snapshot.select(Kind.OOM_KILL))
            if problem := presses.explain(step, files, end_s, snapshot.available_mib, has_victims=has_victims):
                result = replace(result, problem=problem, has_unseen_pressure=True)
        steps[str(step["name"])] = result
    has_real_images = any(name.endswith(container_logs.LOGS_FILE) for name in raw)
    has_slow_images = has_real_images and engine.is_user_mode
    starvations = _find_starvations(steps.values(), waits)
    return StepResults(steps=steps, has_slow_images=has_slow_images, engine=engine, starvations=starvations)


def _find_starvations(steps: Iterable[StepResult], waits: Waits) -> dict[str, Starvation]:
    """A step lasts from the previous snapshot to its own. One that has none lasts until the samples end."""
    start_s, last_s = waits.sampled_period
    starvations = {}
    for step in steps:
        end_s = step.snapshot.time_s if step.snapshot else last_s
        starts_s = [start_s, end_s - step.duration_s] if step.snapshot and step.duration_s else [start_s]
        for from_s in starts_s:
            if starvation := waits.find_other_work(from_s, end_s):
                starvations[step.name] = starvation
        start_s = end_s
    return starvations


def _describe_lost_step(step: JSON, number: int, valid_steps: int, waits: Waits) -> StepResult:
    """Return a step without values. Whatever it has saved, no check of the node has followed."""
    not_taken = _parse_step(step, number, {}, {}, None, waits)
    problem = "the node failed during the step" if number == valid_steps + 1 else not_taken.problem
    return replace(not_taken, problem=problem, is_lost=True)


def _parse_step(
    step: JSON, number: int, step_files: Raw, current: Raw, snapshot: Snapshot | None, waits: Waits
) -> StepResult:
    """Parse a step from ``step_files``. The ``current`` files also include those of earlier steps that still hold."""
    answer = json.loads(step_files["answer.json"]) if "answer.json" in step_files else None
    reader = TextReader.from_raw(current)
    response = None
    if answer is not None:
        response = "refused" if answer["exit"] else "accepted"
    default_problem = "" if answer else "the step was not taken"
    if snapshot and step.get("after") and OldRule.STEP_WITHOUT_AFTER in current:
        # The status also shows the kills before a step. Only those in its part of the kernel's log are its own.
        logged = tuple(event for event in snapshot.events if event.kind is not Kind.OOM_KILL or event.source)
        snapshot = replace(snapshot, events=logged)
    duration_s = float(step_files["duration.txt"]) if "duration.txt" in step_files else None
    timing_starvation = None
    if snapshot and duration_s:
        timing_starvation = waits.find_outside(snapshot.time_s - duration_s, snapshot.time_s)
    return StepResult(
        name=step["name"],
        number=number,
        table=step,
        action=next(action for action in ACTIONS if action in step),
        upgrade=step.get("upgrade", {}),
        answer=response,
        message="" if answer is None else reader.read(answer["text"]),
        has_no_effect=answer is not None and NO_EFFECT in answer,
        command=_parse_command(answer, number, reader) if answer and "exit_code" in answer else None,
        problem=reader.read_error(step_files.get("problem.txt", default_problem).strip()),
        hangs=reader.read_error(step_files.get("hangs.txt", "").strip()),
        duration_s=duration_s,
        snapshot=snapshot,
        timing_starvation=timing_starvation,
        files=frozenset(file for file, text in step_files.items() if text),
    )


def _parse_command(answer: JSON, number: int, reader: TextReader) -> CommandResult:
    def read_stream(name: str) -> str:
        read = reader.read_start if name in answer["cut"] else reader.read
        return read(answer[name].strip())

    source = f"{number}-answer.json:1"
    is_cut = "stdout" in answer["cut"]
    return CommandResult(
        exit_code=answer["exit_code"],
        output=read_stream("stdout"),
        error_output=read_stream("stderr"),
        values=container_logs.PrintedValues.from_output(answer["stdout"], reader, source, is_cut=is_cut),
        cut=answer["cut"],
    )


def _parse_snapshot(
    files: Raw,
    number: int,
    timeline: Timeline,
    changes: ChangeReader,
    tracker: EventTracker,
    samples: StepSampleReader,
    waits: Waits,
) -> Snapshot:
    def locate(name: str) -> File:
        return f"{number}-{name}", files[name]

    unfinished_loads = tuple(files.get(UNFINISHED_LOADS_FILE, "").split())
    load_doubt = check_loads(unfinished_loads)
    observed = parse_snapshot(files, f"{number}-", load_doubt).pods
    listed = {name: pod.listed for name, pod in observed.items() if pod.listed}
    statuses = None
    has_gap = OldRule.ONLY_SNAPSHOTS not in files
    if CHANGES_FILE in files:
        statuses, has_gap = changes.read(locate(CHANGES_FILE), list(listed.values()))
    output = PeriodOutput(
        changes=statuses,
        containers=changes.later_containers,
        pods=locate("pods.json"),
        events=locate("events.json") if "events.json" in files else None,
        kubelet_logs=[locate(name) for name in ("evictions.log", "lifecycle.log") if name in files],
        kernel_log=locate("kernel.log"),
    )
    events = timeline.add(output)
    reader = TextReader.from_raw(files)
    logs = {}
    if container_logs.LOGS_FILE in files:
        logs = container_logs.parse_logs(*locate(container_logs.LOGS_FILE), reader)
    endings = _find_endings(listed, timeline, logs, waits)
    time_s = _read_time_s(files)
    counts_unstarted = OldRule.UNSTARTED_RESTARTS in files
    adjusted = tracker.adjust(events, statuses or (), list(listed.values()))
    doubts = find_step_doubts(files, is_watched=statuses is not None, has_gap=has_gap)
    if load_doubt:
        doubts = {**doubts, Kind.OOM_KILL: load_doubt}
    limited = find_limited_pods(files)
    sampled = None
    if SAMPLES_FILE in files:
        sampled = samples.read(*locate(SAMPLES_FILE), timeline.names, time_s)
        sampled = add_kills(replace(sampled, usage_doubt=load_doubt), events, timeline.single_container_uids)

    def select_events(name: str, late: Starvation | None = None) -> PodEvents:
        pod_events = [event for event in adjusted if event.pod == name]
        source = f"{number}-{'pods.json' if statuses is None else CHANGES_FILE}:1"
        return read_pod_events(pod_events, doubts, waits, late=late, is_limited=name in limited, source=source)

    gone_pods = {}
    for name, ending in endings.items():
        if name not in listed:
            gone_pods[name] = GonePod(ending=ending, events=select_events(name), samples=Sampled(sampled, name))
    pods = {}
    for name, pod in listed.items():
        containers = read_containers(
            observed[name], endings[name], timeline.events, waits, now_s=time_s, counts_unstarted=counts_unstarted
        )
        pods[name] = PodSnapshot(
            listed=pod,
            observed=observed[name],
            ending=endings[name],
            message=reader.read_message(pod.status.message),
            reader=reader,
            containers=containers,
            events=select_events(name, _find_container_starvation(containers)),
            samples=Sampled(sampled, name),
        )
    ranking = None
    ranking_source = ""
    if "evictions.log" in files:
        ranking, ranking_source = _find_ranking(locate("evictions.log"), timeline)
    return Snapshot(
        number=number,
        node=_parse_node(locate("node.json")),
        available_mib=_parse_available_mib(files),
        events=events,
        has_api_events=output.events is not None,
        ranking=ranking,
        ranking_source=ranking_source,
        pods=pods,
        gone_pods=gone_pods,
        binaries=_describe_binaries(files),
        time_s=time_s,
        has_gap=has_gap,
        samples=sampled,
        unfinished_loads=unfinished_loads,
    )


def _read_time_s(files: Raw) -> float:
    """Return when the node began to read the cgroups of a snapshot."""
    start, _, _ = files["cgroups.jsonl"].partition("\n")
    return float(json.loads(start).get("t", 0.0))


def _find_endings(
    listed: Mapping[str, ListedPod],
    timeline: Timeline,
    logs: Mapping[str, Mapping[str, Sequence[container_logs.ContainerLog]]],
    waits: Waits,
) -> dict[str, Ending]:
    """Return the ending of the newest pod of every name, even if it no longer exists."""
    uids = {event.pod: event.uid for event in timeline.events}
    uids |= {name: pod.uid for name, pod in listed.items()}
    running = {name for name, pod in listed.items() if not pod.status.is_finished}
    endings = {}
    for name, uid in uids.items():
        shutdown_s = None if name in running else timeline.compute_shutdown_s(uid)
        start = timeline.find_shutdown_start(uid)
        start_s = (start and start.time_s) or 0.0
        end_s = start_s + (shutdown_s or 0.0)
        endings[name] = Ending(
            shutdown_s=shutdown_s,
            starvation=waits.find(start_s, end_s, uid),
            program_starvation=waits.find_for_program(start_s, end_s, uid),
            source=start.source if start else "",
            terminations=timeline.find_terminations(uid),
            oom_kills=[event for event in timeline.events if event.uid == uid and event.kind is Kind.OOM_KILL],
            logs=logs.get(uid, {}),
        )
    return endings


def _parse_available_mib(files: Raw) -> int | None:
    if "available.txt" not in files:
        return None
    available_kib = int(files["available.txt"].split()[1])
    return available_kib // 1024


def _parse_node(file: File) -> NodeStatus:
    """Return the conditions and the resources. Like cgroup files, quantities are plain numbers in strings."""
    node = JsonFile(*file)
    status = node.document["status"]
    resources = {}
    for key in ("capacity", "allocatable"):
        if key in status:
            resources[key] = {name: _format_quantity(value) for name, value in status[key].items()}
    conditions = {entry["type"]: entry["status"] for entry in status["conditions"]}
    return NodeStatus(conditions=conditions, resources=resources, file=node)


def _format_quantity(quantity: str) -> str:
    number = float(parse_quantity(quantity))
    return f"{number:.3f}".rstrip("0").rstrip(".")


def _find_ranking(log: File, timeline: Timeline) -> tuple[tuple[str, ...], str]:
    name, text = log
    for event in parse_events(text, marks=[RANKING]):
        if event.kind == "ranked":
            pods = tuple(map(timeline.name_pod, event.pods))
            return pods, f"{name}:{event.line}"
    return (), ""


def _describe_binaries(files: Raw) -> tuple[str, ...]:
    """Return the version and abbreviated SHA-256 of the API server and the kubelet."""
    digests = json.loads(files["binaries.json"])
    versions = {
        "kube-apiserver": json.loads(files["apiserver-version.json"])["gitVersion"],
        "kubelet": parse_kubelet_version(files["node-facts.txt"]),
    }
    k3s_digest = digests.get("k3s", "")
    descriptions = []
    for name, version in versions.items():
        digest = digests.get(name, k3s_digest)
        descriptions.append(f"{name} {version} ({digest[:12]})")
    return tuple(descriptions)
