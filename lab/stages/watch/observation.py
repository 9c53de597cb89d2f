"""Parse the raw output of the watch stage."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import Raw
from lab.kubernetes.status import StateDetails
from lab.observe.container_logs import ContainerLog
from lab.observe.engine import Engine
from lab.observe.lines import Record, filter_by_kind, parse_records
from lab.observe.pods import Container, ListedPod, parse_pod_list
from lab.observe.timeline import Event, Evidence, Kind, Timeline
from lab.rules.expected import CONTAINER, SIDECAR
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.contention import MachineLoad, compute_load, find_load_problems
from lab.stages.common.startup import NODE_FAULTS, STARTING, explain_stuck

_ROUTINE_EVENTS = ("MissingClusterDNS", "FailedScheduling", "BackOff", "Failed", "Unhealthy")
"""Events that every pod has, or that its status or its timeline repeat."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """The counters of a pod, or of all instances of a container. Unless ``is_exact``, they are lower bounds."""

    limit_mib: float | None = None
    peak_mib: float | None = None
    throttled_periods: int | None = None
    periods: int | None = None
    oom_kills: int | None = None
    is_exact: bool = False
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedContainer:
    """A container. Reason, exit code, run time and log are those of its last termination, if it had one."""

    kind: str = CONTAINER
    state: str | None = None
    ready: bool | None = None
    restarts: int | None = None
    reason: str | None = None
    exit_code: int | None = None
    message: str = ""
    run_s: float | None = None
    usage: Usage = Usage()
    log: Mapping[str, float | str | None] | None = None
    tail: Sequence[str] | None = None
    sources: Mapping[str, str] = field(default_factory=dict)
    events: Sequence[Event] = ()

    def find(self, *kinds: Kind) -> Event | None:
        """Return its last event of these kinds."""
        return next((event for event in reversed(self.events) if event.kind in kinds), None)

    @property
    def was_created(self) -> bool:
        """Whether the runtime has created it."""
        return self.restarts is not None

    @property
    def has_failed(self) -> bool:
        """Whether it was killed, failed or restarted. A sidecar is killed whenever its pod completes."""
        is_killed = self.find(Kind.OOM_KILL, Kind.PROBE_KILL)
        return bool(is_killed or self.restarts or (self.exit_code and self.kind != SIDECAR))


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedPod:
    """A pod in one repetition. ``problem`` says why it does not run; ``invalid`` why its timings do not count."""

    containers: Mapping[str, WatchedContainer]
    qos: str | None = None
    qos_source: str = ""
    is_cpu_shared: bool = False
    """Whether it has a pod-level CPU limit."""
    usage: Usage = Usage()
    problem: str = ""
    warnings: Sequence[str] = ()
    events: Sequence[Event] = ()
    invalid: Sequence[str] = ()
    has_services: bool = False
    node_causes: Sequence[str] = ()
    """How the node may have made it fail."""

    @property
    def has_trouble(self) -> bool:
        """Whether a container has failed, or is neither ready nor completed."""
        return any(item.has_failed or not (item.ready or item.exit_code == 0) for item in self.containers.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Watched:
    """The pods of every repetition. ``loads`` has this machine's load in every window with a neighbour."""

    runs: Sequence[Mapping[str, WatchedPod]]
    duration_s: float
    is_user_mode: bool
    loads: Sequence[MachineLoad]
    has_services: bool = False


def parse(raw: Raw) -> Watched:
    """Parse every window. A pod that was not measured has containers without values."""
    plan, loads = json.loads(raw["plan.json"]), []
    has_services = plan.get("services", False)
    runs: dict[int, dict[str, WatchedPod]] = {}
    for number, entry in enumerate(plan["windows"], start=1):
        run = runs.setdefault(entry["repetition"], {})
        window = _Window(raw, number, plan["neighbour"]) if f"watch-{number}.jsonl" in raw else None
        loads += [window.load] if window and window.load else []
        for name in entry["pods"]:
            problem = window.not_created.get(name, "was deleted or preempted") if window else "not measured"
            absent = WatchedPod(containers=dict.fromkeys(plan["containers"][name], WatchedContainer()), problem=problem)
            run[name] = window.read_pod(name, has_services) if window and name in window.pods else absent
    is_user_mode = plan["engine"] == "user-mode"
    return Watched(
        runs=list(runs.values()),
        duration_s=plan["duration_s"],
        is_user_mode=is_user_mode,
        loads=loads,
        has_services=has_services,
    )


class _Window:
    def __init__(self, raw: Raw, number: int, neighbour: str | None) -> None:
        self._file, pods_file = f"watch-{number}.jsonl", f"pods-{number}.json"
        self._records = parse_records(raw[self._file], "pod-watch")
        events = f"events-{number}.json", raw[f"events-{number}.json"]
        self._warnings = [event for event in json.loads(events[1])["items"] if event.get("type") != "Normal"]
        self._events = Timeline().add(Evidence(pods=(pods_file, raw[pods_file]), events=events))
        self.pods = {pod.name: pod for pod in parse_pod_list(raw[pods_file], pods_file) if pod.is_measured}
        controller = json.loads(raw[f"controller-{number}.json"])
        self.not_created, snapshots = controller["not_created"], controller["snapshots"]
        self.load = compute_load(snapshots, snapshots[0]["wall"], snapshots[-1]["wall"]) if neighbour else None
        self._engine = Engine.from_raw(raw)
        self._invalid = []
        if neighbour:
            self._invalid = find_load_problems(self.load)
            pod = self.pods.get(neighbour)
            statuses = [item.status for item in pod.containers if item.kind == CONTAINER] if pod else []
            if not pod or pod.status.restarts or not all(status.is_running for status in statuses):
                self._invalid.append("the neighbour did not run throughout")

    def read_pod(self, name: str, has_services: bool) -> WatchedPod:
        pod = self.pods[name]
        ordered = sorted(pod.containers, key=lambda container: container.kind == CONTAINER)
        containers = {container.name: self._read_container(pod, container) for container in ordered}
        problem = f"{pod.status.reason}: {pod.status.message}" if pod.status.reason else ""
        if not problem and not any(container.status.id for container in pod.containers):
            problem = explain_stuck(pod.item, self._warnings) or "did not start in time"
        warnings = {
            (event["reason"], event.get("message", "").partition(":")[0]): event.get("message", "").strip(": \n")
            for event in self._warnings
            if event["involvedObject"].get("uid") == pod.uid and event["reason"] not in _ROUTINE_EVENTS
        }
        watched = WatchedPod(
            containers=containers,
            qos=pod.status.qos_class,
            qos_source=pod.source("status", "qosClass"),
            is_cpu_shared="cpu" in pod.spec.get("resources", {}).get("limits", {}),
            usage=self._read_usage(pod, pod.spec, 1),
            problem=problem,
            warnings=list(warnings.values()),
            events=[event for event in self._events if event.uid == pod.uid],
            invalid=self._invalid,
            has_services=has_services,
        )
        if not watched.has_trouble:
            return watched
        return replace(watched, node_causes=self._find_node_causes(pod, watched))

    def _find_node_causes(self, pod: ListedPod, watched: WatchedPod) -> list[str]:
        messages = [watched.problem]
        for event in self._warnings:
            if event["involvedObject"].get("uid") == pod.uid:
                messages.append(event.get("message", ""))
        log: list[str] = []
        for container in watched.containers.values():
            messages.append(container.message)
            log += container.tail or ()
        return self._engine.explain(pod.spec, messages, log)

    def _select(self, kind: str, **fields: str) -> list[Record]:
        return [record for record in filter_by_kind(self._records, kind) if fields.items() <= record.items()]

    def _locate(self, record: Record) -> str:
        return f"{self._file}:{record['line']}"

    def _read_usage(self, pod: ListedPod, spec: Mapping[str, Any], instances: int) -> Usage:
        limit = parse_memory_bytes(spec.get("resources", {}).get("limits", {}).get("memory", "0"))
        usage = Usage(limit_mib=round(limit / MIB, 1) if limit else None)
        cgroups = self._select("cgroup", uid=pod.uid, container=spec.get("name", ""))
        records = [record for record in cgroups if "peak" in record]
        if not records:
            return usage

        def add(key: str) -> int | None:
            counts = [record[key] for record in records]
            return None if None in counts else sum(counts)

        highest = max(records, key=lambda record: record["peak"])
        return replace(
            usage,
            peak_mib=round(highest["peak"] / MIB, 1),
            throttled_periods=add("nr_throttled"),
            periods=add("nr_periods"),
            oom_kills=add("oom_kill"),
            is_exact=len(records) >= instances and all(record["final"] for record in records),
            source=self._locate(highest),
        )

    def _read_container(self, pod: ListedPod, container: Container) -> WatchedContainer:
        status, path = container.status, container.path
        if not path:
            return WatchedContainer(kind=container.kind)
        key = "state" if status.state.terminated else "lastState"
        ended, waiting = status.last_termination, status.state.waiting or StateDetails()
        state = "Running" if status.is_running else waiting.reason or "Terminated"
        cgroups = self._select("cgroup", id=status.id)
        # The status lags behind the exit of a container.
        is_stale = status.is_running and any(not record.get("populated") for record in cgroups)
        is_starting = state in STARTING and not any(item.status.ids for item in pod.containers)
        waits_for_node = is_starting or any(fault in state for fault in NODE_FAULTS)
        instance_id = ended.id if status.terminations else status.id
        instance = next(iter(self._select("instance", id=instance_id)), None)
        lines = self._select("log", id=instance_id)
        usage = self._read_usage(pod, container.spec, status.restart_count + 1)
        sources = {
            "ready": pod.source(*path, "ready"),
            "restarts": pod.source(*path, "restartCount"),
            "reason": pod.source(*path, key, "terminated", "reason") or pod.source(*path, "state"),
            "exit_code": pod.source(*path, key, "terminated", "exitCode"),
            "run_s": self._locate(instance) if instance else "",
        }
        log = ContainerLog.from_records(lines)
        for name, line in log.value_lines.items():
            sources[f"log {name}"] = f"{self._file}:{line}"
        events = [event for event in self._events if (event.uid, event.container) == (pod.uid, container.name)]
        if usage.oom_kills and all(event.kind is not Kind.OOM_KILL for event in events):
            # The status does not show every kill that the cgroup counts.
            events.insert(
                0, Event(kind=Kind.OOM_KILL, time_s=None, pod=pod.name, uid=pod.uid, container=container.name)
            )
        run_s = None
        if status.terminations and instance and 0 < (instance["started_ns"] or 0) < (instance["finished_ns"] or 0):
            run_s = round((instance["finished_ns"] - instance["started_ns"]) / 1e9, 3)
        return WatchedContainer(
            kind=container.kind,
            state="exited, status pending" if is_stale else state,
            ready=None if is_stale or waits_for_node else status.ready,
            # A container that never started must not satisfy `restarts == 0`.
            restarts=status.restart_count if status.ids else None,
            reason=ended.reason or (state if status.ids and not is_stale else None),
            exit_code=ended.exit_code,
            message=(ended if status.terminations else waiting).message,
            run_s=run_s,
            usage=usage,
            log=log.values if instance else None,
            tail=log.tail if instance else None,
            sources=sources,
            events=events,
        )
