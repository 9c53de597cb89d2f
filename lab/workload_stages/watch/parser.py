"""Parse the raw output of the watch stage."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import JSON, Raw
from lab.core.partial_text import TextReader
from lab.kubernetes.client.status import NOT_CREATED, ContainerStatus
from lab.manifest.workloads import get_limits
from lab.parsers.engine import Engine
from lab.parsers.events import EVENT_BURST, ApiEvent, parse_api_events
from lab.parsers.lines import Record, add_sources, filter_by_kind, parse_records
from lab.parsers.pods import Container, ListedPod, parse_pod_list
from lab.parsers.raw_lines import RawLine
from lab.parsers.starvation import Starvation, Waits
from lab.rules.expected import REGULAR_CONTAINER
from lab.rules.quantities import parse_memory_bytes
from lab.rules.statuses import HOOK_ERROR, STARTING
from lab.stages.common.collecting.startup import (
    IMAGE_FAULTS,
    StuckCause,
    describe_hook,
    explain_stuck,
    find_running_hook,
)
from lab.stages.common.other_work.contention import MachineLoad, compute_load, find_load_problems
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.containers import Run, count_restarts, find_timing_starvation, select_events
from lab.workload_stages.pod_history.jvm_kills import explain_jvm_kills
from lab.workload_stages.pod_history.starved_containers import find_starved_containers, has_definite_failure
from lab.workload_stages.pod_history.timeline import (
    PROBE_KILL_S,
    Event,
    Kind,
    PeriodOutput,
    Timeline,
    find_creation_s,
    parse_time,
)
from lab.workload_stages.watch import shutdown
from lab.workload_stages.watch.collect import NOT_REACHED
from lab.workload_stages.watch.history import History
from lab.workload_stages.watch.observation import ContainerPhase, Usage, Watched, WatchedContainer, WatchedPod
from lab.workload_stages.watch.probes import Life, OpenProbe, ProbeState, find_open_probes

MATCHES_FILE = "matches-1.jsonl"
"""The output of pod_log_search.py. Only `lab try` runs that script, and it has one window."""
LEAST_RUN_S = 2.0
"""A container that ran for less has no average CPU usage."""
_ROUTINE_EVENTS = ("MissingClusterDNS", "FailedScheduling", "BackOff", "Failed", "Unhealthy")
"""Events that every pod has, or that its status or its timeline repeat."""


def parse(raw: Raw) -> Watched:
    """Parse every window. A pod that was not measured has containers without values."""
    plan = json.loads(raw["plan.json"])
    loads = []
    watched_s = 0.0
    waits = Waits.from_raw(raw)
    has_services = plan.get("services", False)
    runs: dict[int, dict[str, WatchedPod]] = {}
    starvation = None
    starvations: dict[str, Starvation] = {}
    for number, entry in enumerate(plan["windows"], start=1):
        run = runs.setdefault(entry["repetition"], {})
        window = None
        if f"watch-{number}.jsonl" in raw:
            window = _Window(raw, number, plan["neighbour"], waits)
            watched_s = max(watched_s, window.duration_s)
            if window.load:
                loads.append(window.load)
            starvation = starvation or window.find_other_work()
        if starvation:
            starvations |= dict.fromkeys(entry["pods"], starvation)
        for name in entry["pods"]:
            containers = dict.fromkeys(plan["containers"][name], WatchedContainer())
            if window is None:
                run[name] = WatchedPod(containers=containers, problem="not measured")
            elif name in window.pods:
                run[name] = window.read_pod(name, has_services)
            else:
                problem = window.not_created.get(name, "was deleted or preempted")
                is_own = name in window.not_created and problem != NOT_REACHED
                run[name] = WatchedPod(containers=containers, problem=problem, is_problem_own=is_own)
    is_user_mode = plan["engine"] == "user-mode"
    return Watched(
        runs=list(runs.values()),
        duration_s=plan["duration_s"],
        is_user_mode=is_user_mode,
        loads=loads,
        has_services=has_services,
        watched_s=watched_s,
        starvations=starvations,
    )


def build_preview(pods: Sequence[JSON], events: str, history: History, now_s: float, duration_s: float) -> Raw:
    """Return the raw output of a watch that still runs, as if it ended now. It lacks logs and counters."""
    start_s = min((parse_time(pod["metadata"]["creationTimestamp"]) or now_s for pod in pods), default=now_s)
    records = [{"kind": "start", "program": "pod-watch", "version": 1, "t": start_s}, {"kind": "end", "t": now_s}]
    names = [pod["metadata"]["name"] for pod in pods]
    plan = {
        "windows": [{"repetition": 1, "pods": names}],
        "containers": dict.fromkeys(names, ()),
        "neighbour": None,
        "duration_s": duration_s,
        "engine": "",
    }
    snapshots = [{"wall": start_s}, {"wall": now_s}]
    return {
        "plan.json": json.dumps(plan),
        "pods-1.json": json.dumps({"items": pods}, indent=1),
        "events-1.json": events,
        "history-1.json": history.format(),
        "controller-1.json": json.dumps({"not_created": {}, "snapshots": snapshots}),
        "watch-1.jsonl": "\n".join(map(json.dumps, records)),
    }


class _Window:
    def __init__(self, raw: Raw, number: int, neighbour: str | None, waits: Waits) -> None:
        file = f"watch-{number}.jsonl"
        self._reader = TextReader.from_raw(raw)
        pods_file = f"pods-{number}.json"
        self._records = add_sources(parse_records(raw[file], "pod-watch"), file)
        self._matches = parse_records(raw[MATCHES_FILE], "pod-log-search") if MATCHES_FILE in raw else []
        self._api_events = parse_api_events(raw[f"events-{number}.json"])
        self._warnings = [event for event in self._api_events if event.is_warning]
        cgroups = [record for record in self._select("cgroup") if record.get("id")]
        instances = {record["id"]: (record["uid"], record["container"]) for record in cgroups}
        timeline = Timeline()
        self._events = timeline.add(replace(PeriodOutput.from_window(raw, number), containers=instances))
        listed = parse_pod_list(raw[pods_file], pods_file)
        self.pods = {pod.name: pod for pod in listed if pod.is_measured}
        self._statuses = [*parse_pod_list(raw.get(f"history-{number}.json", '{"items": []}')), *listed]
        self._exited = {record["id"] for record in cgroups if not record.get("populated")}
        local_record = json.loads(raw[f"controller-{number}.json"])
        self.not_created = local_record["not_created"]
        snapshots = local_record["snapshots"]
        lab_start_s: float = snapshots[0]["wall"] if snapshots else 0.0
        lab_end_s: float = snapshots[-1]["wall"] if snapshots else 0.0
        self.duration_s = lab_end_s - lab_start_s
        # The script prints one record when it starts, and the others when it is stopped.
        script_start, script_stop, *_ = self._records
        self._script_start_s: float = script_start["t"]
        self.end_s: float = script_stop["t"]
        self.start_s = self.end_s - self.duration_s
        lead_s = _estimate_lead_s(least_s=lab_end_s - self.end_s, most_s=lab_start_s - self._script_start_s)
        self._waits = waits.align(lead_s)
        self._shutdowns = shutdown.parse(raw, timeline, self.pods, self._waits, self._exited, self.end_s)
        self.load: MachineLoad | None = None
        self._invalid: list[str] = []
        if neighbour:
            self.load = compute_load(snapshots, lab_start_s, lab_end_s)
            self._invalid = find_load_problems(self.load)
            # The lab's own neighbour can be in another namespace.
            if not _has_run_throughout(next((pod for pod in listed if pod.name == neighbour), None)):
                self._invalid.append("the neighbour did not run throughout")
        self._engine = Engine.from_raw(raw)

    def find_other_work(self) -> Starvation | None:
        return self._waits.find_other_work(self.start_s, self.end_s)

    def read_pod(self, name: str, has_services: bool) -> WatchedPod:
        pod = self.pods[name]
        # Init containers and sidecars come first.
        ordered = sorted(pod.containers, key=lambda container: container.kind == REGULAR_CONTAINER)
        starved = self._find_starved_containers(pod)
        containers = {item.name: self._read_container(pod, item, starved.get(item.name)) for item in ordered}
        usage = self._read_usage(pod, pod.spec, 1)
        containers = _add_oom_kills(containers, usage)
        in_hook = find_running_hook(pod.item, self._api_events)
        problem = describe_hook(in_hook) if in_hook else self._find_problem(pod)
        if any(container.has_failed_hook for container in containers.values()) and not pod.status.reason:
            problem = ""
        events = [event for event in self._events if event.uid == pod.uid]
        watched = WatchedPod(
            containers=containers,
            qos=pod.status.qos_class,
            qos_source=pod.source("status", "qosClass"),
            status=pod.status,
            status_source=pod.source("status"),
            message=self._reader.read_message(pod.status.message),
            in_hook=in_hook,
            shutdown=self._shutdowns.get(name),
            is_cpu_shared="cpu" in get_limits(pod.spec),
            usage=usage,
            problem=problem,
            eviction=next((item.message for item in self._select_warnings(pod) if item.reason == "Evicted"), ""),
            warnings=self._summarize_warnings(pod),
            events=events,
            invalid=self._invalid,
            has_services=has_services,
            starvation=self._waits.find(self.start_s, self.end_s),
            spec=pod.spec,
            created_s=find_creation_s(pod, self._script_start_s),
            end_s=self.end_s,
            is_problem_own=bool(problem) and self._is_problem_own(pod),
            is_final=pod.status.is_finished or self._is_blocked(pod),
            ignored_sub_paths=self._engine.list_ignored_sub_paths(pod.spec),
        )
        started_s = watched.started_s
        first_ready_s = watched.find_first_s(Kind.READY)
        if started_s and first_ready_s:
            slow_start = self._waits.find(started_s, first_ready_s, pod.uid)
            watched = replace(watched, ready_s=max(0.0, first_ready_s - started_s), slow_start=slow_start)
        if not watched.has_trouble:
            return watched
        jvm_kills = explain_jvm_kills(self._engine, pod.spec, events)
        return replace(watched, node_causes=self._find_node_causes(pod, watched), jvm_kills=jvm_kills)

    def _find_starved_containers(self, pod: ListedPod) -> dict[str, Starvation]:
        """A pod that the kubelet has ended, or cannot start for another reason than a timeout, is not merely late."""
        has_container = any(container.status.id for container in pod.containers)
        obstacle = None if has_container else explain_stuck(pod.item, self._warnings)
        if pod.status.reason or (obstacle and not obstacle.is_timeout):
            return {}
        return find_starved_containers(pod, self._events, self._waits, self.end_s)

    def _find_problem(self, pod: ListedPod) -> str:
        if pod.status.reason:
            return f"{pod.status.reason}: {pod.status.message.strip()}"
        if any(container.status.id for container in pod.containers):
            return ""
        stuck = explain_stuck(pod.item, self._warnings)
        return stuck.text if stuck else "did not start in time"

    def _is_problem_own(self, pod: ListedPod) -> bool:
        stuck = explain_stuck(pod.item, self._api_events)
        return stuck is not None and not stuck.is_node_fault

    def _is_blocked(self, pod: ListedPod) -> bool:
        stuck = explain_stuck(pod.item, self._api_events)
        if stuck is None or stuck.is_timeout or stuck.cause is StuckCause.HOOK:
            return False
        return not (stuck.container and pod.status.containers[stuck.container].id)

    def _select_warnings(self, pod: ListedPod) -> list[ApiEvent]:
        return [event for event in self._warnings if event.uid == pod.uid]

    def _summarize_warnings(self, pod: ListedPod) -> list[str]:
        """Return the messages of unusual events. Of those with the same reason and beginning, the last one counts."""
        messages = {}
        for event in self._select_warnings(pod):
            if event.reason in _ROUTINE_EVENTS:
                continue
            message = event.message
            beginning, _, _ = message.partition(":")
            messages[event.reason, beginning] = message.strip(": \n")
        return list(messages.values())

    def _find_node_causes(self, pod: ListedPod, watched: WatchedPod) -> list[str]:
        messages = [watched.problem]
        messages += [event.message for event in self._select_warnings(pod)]
        log: list[str] = []
        for container in watched.containers.values():
            messages.append(container.message)
            log += container.tail or ()
        exit_codes = [event.exit_code for event in watched.events]
        return self._engine.explain(pod.spec, messages, log, exit_codes)

    def _select(self, kind: str, **fields: str) -> list[Record]:
        records = filter_by_kind(self._records, kind)
        return [record for record in records if fields.items() <= record.items()]

    def _read_usage(self, pod: ListedPod, spec: Mapping[str, Any], instances: int) -> Usage:
        limit = parse_memory_bytes(get_limits(spec).get("memory", "0"))
        usage = Usage(limit_mib=round(limit / MIB, 1) if limit else None)
        cgroups = self._select("cgroup", uid=pod.uid, container=spec.get("name", ""))
        records = [record for record in cgroups if "peak" in record]
        if not records:
            return usage

        def add(key: str) -> int | None:
            counts = [record.get(key) for record in records]
            return None if None in counts else sum(filter(None, counts))

        usage_usec = add("usage_usec")
        highest = max(records, key=lambda record: record["peak"])
        return replace(
            usage,
            peak_mib=round(highest["peak"] / MIB, 1),
            throttled_periods=add("nr_throttled"),
            periods=add("nr_periods"),
            oom_kills=add("oom_kill"),
            is_exact=len(records) >= instances and all(record["final"] for record in records),
            source=highest["source"],
            cpu_s=None if usage_usec is None else usage_usec / 1e6,
        )

    def _read_container(self, pod: ListedPod, container: Container, starvation: Starvation | None) -> WatchedContainer:
        if not container.path:
            return WatchedContainer(kind=container.kind, starvation=starvation)
        status = container.status
        ended = status.last_termination
        phase = self._read_phase(status)
        is_stale = phase is ContainerPhase.STALE
        events = select_events(self._events, pod.uid, container.name)
        termination = _select_termination(status, events)
        cgroups = self._select("cgroup", uid=pod.uid, container=container.name)
        restarts = count_restarts(status, was_seen=bool(cgroups))
        instance_id = termination.container_id if termination else status.id
        instances = self._select("instance", id=instance_id)
        instance = instances[0] if instances else None
        run = _read_run(instance) if instance else None
        usage = self._read_usage(pod, container.spec, (restarts or 0) + 1)
        matches = [record for record in filter_by_kind(self._matches, "log") if record["id"] == instance_id]
        log = None
        if instance:
            log = ContainerLog.from_records(self._select("log", id=instance_id), self._reader, instance["source"])
        return WatchedContainer(
            kind=container.kind,
            phase=phase,
            ready=None if is_stale or _waits_for_node(pod, status) else status.ready,
            restarts=restarts,
            reason=None if is_stale and not ended.reason else status.reason,
            exit_code=termination.exit_code if termination else ended.exit_code,
            message=_select_message(status),
            hook_output=self._find_hook_output(pod, container.name),
            run_s=run.duration_s if termination and run else None,
            usage=usage,
            log=log,
            tail=log.tail if log else None,
            matches=[self._reader.read_message(record["text"]) for record in matches],
            status=status,
            sources=self._locate_values(pod, container, instance, termination),
            events=_add_counted_kill(pod, container.name, events, usage),
            starvation=starvation,
            timing_starvation=find_timing_starvation(run, self._waits),
            restart_policy=container.spec.get("restartPolicy") or pod.spec.get("restartPolicy", "Always"),
            open_probes=self._find_open_probes(pod, container, events) if phase is ContainerPhase.RUNNING else (),
            cores=self._compute_cores(pod, container, usage),
        )

    def _find_hook_output(self, pod: ListedPod, name: str) -> str:
        """The event of a failed postStart hook has no output, and the status has it only until the next start."""
        for earlier in reversed(self._statuses):
            waiting = earlier.status.containers.get(name, NOT_CREATED).state.waiting
            if earlier.uid == pod.uid and waiting and waiting.reason == HOOK_ERROR:
                return waiting.message
        return ""

    def _find_open_probes(self, pod: ListedPod, container: Container, events: Sequence[Event]) -> list[OpenProbe]:
        running = container.status.state.running
        ready = pod.status.find("Ready")
        life = Life(
            started_s=parse_time(running.started_at if running else None) or self.start_s,
            ready_s=parse_time(ready.last_transition_time) if pod.status.is_ready else None,
            end_s=self.end_s,
            has_dropped_events=sum(event.count for event in self._select_warnings(pod)) >= EVENT_BURST,
            pod_events=[event for event in self._events if event.uid == pod.uid and not event.container],
        )
        probes = []
        for item in find_open_probes(container.spec, events, life):
            is_failing = item.state in (ProbeState.FAILING, ProbeState.UNCLEAR)
            is_definite = has_definite_failure([event for event in events if event.probe is item.probe])
            starvation = None
            if is_failing and not is_definite:
                starvation = self._waits.find(item.since_s - PROBE_KILL_S, item.since_s + 1, pod.uid)
            probes.append(replace(item, starvation=starvation))
        return probes

    def _compute_cores(self, pod: ListedPod, container: Container, usage: Usage) -> float | None:
        """Return None unless the run time of every instance is known."""
        run_s = 0.0
        for cgroup in self._select("cgroup", uid=pod.uid, container=container.name):
            instance = next(iter(self._select("instance", id=cgroup["id"])), None)
            if instance is None or not instance["started_ns"]:
                return None
            if cgroup.get("populated"):
                run_s += instance["t"] - instance["started_ns"] / 1e9
            elif run := _read_run(instance):
                run_s += run.duration_s
            else:
                return None
        # The runtime's own start counts against the cgroup too, and would dominate a short run.
        return usage.cpu_s / run_s if usage.cpu_s is not None and run_s >= LEAST_RUN_S else None

    def _read_phase(self, status: ContainerStatus) -> ContainerPhase:
        if status.is_running:
            return ContainerPhase.STALE if status.id in self._exited else ContainerPhase.RUNNING
        return ContainerPhase.TERMINATED if status.state.terminated else ContainerPhase.WAITING

    def _locate_values(
        self, pod: ListedPod, container: Container, instance: Record | None, end: Event | None
    ) -> dict[str, RawLine]:
        path = container.path
        key = "state" if container.status.state.terminated else "lastState"
        reason_source = pod.source(*path, key, "terminated", "reason") or pod.source(*path, "state")
        sources = {
            "ready": pod.source(*path, "ready"),
            "restarts": pod.source(*path, "restartCount"),
            "reason": reason_source,
            "ended": reason_source,
            "exit_code": pod.source(*path, key, "terminated", "exitCode"),
            "started": pod.source(*path, "started"),
            "run_s": instance["source"] if instance else "",
        }
        if end and container.status.last_termination.meaning.is_placeholder:
            sources["exit_code"] = end.source
        return sources


def _estimate_lead_s(*, least_s: float, most_s: float) -> float:
    """Return how far this machine's clock is ahead of the node's: the smallest offset within the bounds."""
    return min(max(0.0, least_s), most_s)


def _select_termination(status: ContainerStatus, events: Sequence[Event]) -> Event | None:
    """Return the termination that the status ends with. The logs are read later, and may already have another."""
    if not status.terminations:
        return None
    ended = status.last_termination
    running_id = status.id if status.is_running else None
    for event in reversed(events):
        if event.kind is not Kind.TERMINATED or event.container_id == running_id:
            continue
        if ended.meaning.is_placeholder or event.container_id == ended.id:
            return event
    return None


def _select_message(status: ContainerStatus) -> str:
    ended = status.last_termination
    if status.terminations:
        return "" if ended.meaning.is_placeholder else ended.message
    return status.state.waiting.message if status.state.waiting else ""


def _add_oom_kills(containers: Mapping[str, WatchedContainer], pod_usage: Usage) -> dict[str, WatchedContainer]:
    """The pod's counter includes those of its containers and outlives them, so it can prove them complete."""
    total = sum(container.usage.oom_kills or 0 for container in containers.values())
    are_complete = pod_usage.is_exact and pod_usage.oom_kills == total
    counted = {}
    for name, container in containers.items():
        is_known = are_complete or container.usage.is_exact
        counted[name] = replace(container, oom_kills=container.usage.oom_kills if is_known else None)
    return counted


def _add_counted_kill(pod: ListedPod, container: str, events: Sequence[Event], usage: Usage) -> Sequence[Event]:
    """The status and the kernel's log do not show every kill that the cgroup counts."""
    if not usage.oom_kills or any(event.kind is Kind.OOM_KILL for event in events):
        return events
    kill = Event(kind=Kind.OOM_KILL, time_s=None, pod=pod.name, uid=pod.uid, container=container)
    return [kill, *events]


def _has_run_throughout(pod: ListedPod | None) -> bool:
    if pod is None or pod.status.restarts:
        return False
    return all(item.status.is_running for item in pod.containers if item.kind == REGULAR_CONTAINER)


def _waits_for_node(pod: ListedPod, status: ContainerStatus) -> bool:
    """Return whether it is up to the node, and not to the pod, that a container does not run."""
    waiting = status.state.waiting
    if waiting is None:
        return False
    is_first = waiting.reason in STARTING and not any(item.status.ids for item in pod.containers)
    return is_first or waiting.reason in IMAGE_FAULTS


def _read_run(instance: Record) -> Run | None:
    started_ns: int = instance["started_ns"] or 0
    finished_ns: int = instance["finished_ns"] or 0
    if not 0 < started_ns < finished_ns:
        return None
    duration_s = round((finished_ns - started_ns) / 1e9, 3)
    return Run(started_ns / 1e9, finished_ns / 1e9, duration_s)
