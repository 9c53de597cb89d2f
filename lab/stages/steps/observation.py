"""Parse the raw output of the steps stage: the response to every step and the snapshot after it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.formatting import count
from lab.core.model import JSON, Raw
from lab.experiment.schema import ACTIONS
from lab.kubernetes.node_facts import parse_kubelet_version
from lab.observe import container_logs, inside
from lab.observe.engine import Engine
from lab.observe.kubelet_log import parse_events
from lab.observe.node import ObservedPod, parse_snapshot
from lab.observe.pods import ListedPod, PodLines
from lab.observe.timeline import Event, Evidence, File, Kind, Timeline, strip_namespace
from lab.rules.cgroups import WEIGHT
from lab.rules.quantities import parse_quantity

PER_STEP = ("evictions.log", "lifecycle.log", "events.json", inside.FILE, container_logs.FILE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Ending:
    """How a pod and its containers have ended so far. ``shutdown_s`` is None until an eviction or deletion is over."""

    shutdown_s: float | None
    source: str
    terminations: Mapping[str, Event]
    logs: Mapping[str, Sequence[container_logs.Instance]]
    """The last instances of every container that has one, the newest last. Only pods with real images have logs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStatus:
    """The conditions of the node, and its ``capacity`` and ``allocatable`` resources."""

    conditions: Mapping[str, str]
    resources: Mapping[str, dict[str, str]]
    lines: PodLines

    def locate(self, *path: str | int) -> str:
        """Return the source of a field of the status."""
        return self.lines.source("status", *path)

    def locate_condition(self, name: str) -> str:
        """Return the source of a condition."""
        return self.locate("conditions", list(self.conditions).index(name), "status")


@dataclass(frozen=True, slots=True, kw_only=True)
class PodSnapshot:
    """A pod after a step: its API object and its state on the node."""

    listed: ListedPod
    observed: ObservedPod
    ending: Ending

    @property
    def incarnation(self) -> tuple[str, int]:
        """A value that changes on a restart or recreation. A kubelet upgrade can change the UID of a static pod."""
        return self.listed.uid, self.listed.status.restarts

    @property
    def state(self) -> str:
        """A summary based on the cgroup, because a mirror pod's status can remain stale after a kubelet upgrade."""
        status, containers = self.listed.status, self.listed.containers
        if self.observed.cgroup_class is None:
            return str(status.reason or status.phase)
        counts = [f"{item.name} {item.status.restart_count}" for item in containers if item.status.restart_count]
        breakdown = f" ({', '.join(counts)})" if len(containers) > 1 else ""
        restarts = f", {count(status.restarts, 'restart')}{breakdown}" if counts else ""
        mismatch = "" if status.qos_class == self.observed.cgroup_class else f" (status: {status.qos_class})"
        return f"{self.observed.cgroup_class}, weight {self.observed.cgroup.files[WEIGHT]}{mismatch}{restarts}"

    def locate(self, field: str) -> str:
        """Return the source of a field of the status."""
        return self.listed.source("status", field)


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The state after step ``number``, and the events since the previous one. What was not collected is None.

    ``ranking`` is the kubelet's first eviction ranking. ``endings`` also covers the pods that no longer exist.
    """

    number: int
    node: NodeStatus
    available_mib: int | None
    events: tuple[Event, ...]
    has_api_events: bool
    ranking: tuple[str, ...] | None
    ranking_source: str
    pods: Mapping[str, PodSnapshot]
    endings: Mapping[str, Ending]
    binaries: tuple[str, ...]

    def select(self, kind: Kind) -> list[Event]:
        """Return the events of one kind."""
        return [event for event in self.events if event.kind is kind]

    def locate_first(self, kind: Kind) -> str:
        """Return the source of the first event of one kind, or an empty string."""
        return next((event.source for event in self.select(kind)), "")


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """What the command of an ``exec`` step returned. Output that was too long to store is None."""

    exit_code: int
    output: str | None
    error_output: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class StepResult:
    """The result of a step. ``answer`` is ``accepted``, ``refused`` or None.

    A ``problem`` means that the step did not finish, and hides the snapshot from claims. ``hangs`` lists unsettled
    pods.
    """

    name: str
    number: int
    action: str
    upgrade: Mapping[str, str]
    answer: str | None
    message: str
    command: CommandResult | None
    problem: str
    hangs: str
    duration_s: float | None
    snapshot: Snapshot | None
    files: frozenset[str]
    """The names of its raw files that have content, without the number of the step."""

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


def parse(raw: Raw) -> StepResults:
    """Parse every step. Output about the components remains current until a later step replaces it."""
    files = {file: text for file, text in raw.items() if not file[0].isdigit()}
    steps, timeline = {}, Timeline()
    for number, step in enumerate(json.loads(raw["plan.json"])["steps"], start=1):
        step_files = {file.partition("-")[2]: text for file, text in raw.items() if file.startswith(f"{number}-")}
        files = {**{file: text for file, text in files.items() if file not in PER_STEP}, **step_files}
        answer = json.loads(step_files["answer.json"]) if "answer.json" in step_files else None
        # The kernel log is the last file of a snapshot.
        is_complete = "kernel.log" in step_files
        steps[str(step["name"])] = StepResult(
            name=step["name"],
            number=number,
            action=next(action for action in ACTIONS if action in step),
            upgrade=step.get("upgrade", {}),
            answer=None if answer is None else "refused" if answer["exit"] else "accepted",
            message="" if answer is None else answer["text"],
            command=_parse_command(answer) if answer and "exit_code" in answer else None,
            problem=step_files.get("problem.txt", "" if answer else "the step was not taken").strip(),
            hangs=step_files.get("hangs.txt", "").strip(),
            duration_s=float(step_files["duration.txt"]) if "duration.txt" in step_files else None,
            snapshot=_parse_snapshot(files, number, timeline) if is_complete else None,
            files=frozenset(file for file, text in step_files.items() if text),
        )
    has_real_images = any(name.endswith(container_logs.FILE) for name in raw)
    engine = Engine.from_raw(raw)
    return StepResults(steps=steps, has_slow_images=has_real_images and engine.is_user_mode, engine=engine)


def _parse_command(answer: JSON) -> CommandResult:
    def read_stream(name: str) -> str | None:
        return None if name in answer["cut"] else answer[name].strip()

    return CommandResult(
        exit_code=answer["exit_code"], output=read_stream("stdout"), error_output=read_stream("stderr")
    )


def _parse_snapshot(files: Raw, number: int, timeline: Timeline) -> Snapshot:
    def locate(name: str) -> File:
        return f"{number}-{name}", files[name]

    observed = parse_snapshot(files, f"{number}-").pods
    listed = {name: pod.listed for name, pod in observed.items() if pod.listed}
    evidence = Evidence(
        pods=locate("pods.json"),
        events=locate("events.json") if "events.json" in files else None,
        kubelet_logs=[locate(name) for name in ("evictions.log", "lifecycle.log") if name in files],
        kernel_log=locate("kernel.log"),
    )
    events = timeline.add(evidence)
    uids = {event.pod: event.uid for event in timeline.events} | {name: pod.uid for name, pod in listed.items()}
    running = {name for name, pod in listed.items() if not pod.status.is_finished}
    logs = container_logs.parse_logs(*locate(container_logs.FILE)) if container_logs.FILE in files else {}
    endings = {
        name: Ending(
            shutdown_s=None if name in running else timeline.compute_shutdown_s(uid),
            source=timeline.locate_shutdown(uid),
            terminations=timeline.find_terminations(uid),
            logs=logs.get(uid, {}),
        )
        for name, uid in uids.items()
    }
    pods = {
        name: PodSnapshot(listed=pod, observed=observed[name], ending=endings[name]) for name, pod in listed.items()
    }
    ranking, ranking_source = _find_ranking(locate("evictions.log")) if "evictions.log" in files else (None, "")
    return Snapshot(
        number=number,
        node=_parse_node(locate("node.json")),
        available_mib=int(files["available.txt"].split()[1]) >> 10 if "available.txt" in files else None,
        events=events,
        has_api_events=evidence.events is not None,
        ranking=ranking,
        ranking_source=ranking_source,
        pods=pods,
        endings=endings,
        binaries=_describe_binaries(files),
    )


def _parse_node(file: File) -> NodeStatus:
    """Return the conditions and the resources. Like cgroup files, quantities are plain numbers in strings."""
    status = json.loads(file[1])["status"]
    resources = {
        key: {
            name: f"{float(parse_quantity(value)):.3f}".rstrip("0").rstrip(".") for name, value in status[key].items()
        }
        for key in ("capacity", "allocatable")
        if key in status
    }
    conditions = {entry["type"]: entry["status"] for entry in status["conditions"]}
    return NodeStatus(conditions=conditions, resources=resources, lines=PodLines(*file))


def _find_ranking(log: File) -> tuple[tuple[str, ...], str]:
    """Return the first ranking and its source."""
    name, text = log
    for event in parse_events(text):
        if event.kind == "ranked":
            return tuple(map(strip_namespace, event.pods)), f"{name}:{event.line}"
    return (), ""


def _describe_binaries(files: Raw) -> tuple[str, ...]:
    """Return the version and abbreviated SHA-256 of the API server and the kubelet."""
    sha256 = json.loads(files["binaries.json"])
    version = json.loads(files["apiserver-version.json"])["gitVersion"]
    versions = {"kube-apiserver": version, "kubelet": parse_kubelet_version(files["node-facts.txt"])}
    return tuple(
        f"{name} {version} ({sha256.get(name, sha256.get('k3s', ''))[:12]})" for name, version in versions.items()
    )
