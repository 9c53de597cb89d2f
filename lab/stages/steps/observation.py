"""Parse the raw output of the steps stage: the response to every step and the snapshot after it."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import count
from lab.core.model import Extended, Raw
from lab.experiment.schema import ACTIONS
from lab.kubernetes.node_facts import parse_kubelet_version
from lab.observe import inside
from lab.observe.kubelet_log import parse_events
from lab.observe.node import ObservedPod, parse_snapshot
from lab.observe.pods import ListedPod
from lab.observe.timeline import UNKNOWN_CONTAINER, Event, Evidence, File, Kind, Timeline, strip_namespace
from lab.rules.cgroups import WEIGHT
from lab.rules.quantities import parse_quantity

PER_STEP = ("evictions.log", "lifecycle.log", "events.json", inside.FILE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Ending:
    """How a pod and its containers have ended so far. ``shutdown_s`` is None until an eviction or deletion is over."""

    shutdown_s: float | None
    exit_codes: Mapping[str, int | None]


@dataclass(frozen=True, slots=True, kw_only=True)
class PodSnapshot:
    """A pod after a step: its API object and its state on the node."""

    listed: ListedPod
    observed: ObservedPod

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

    def view(self, ending: Ending) -> dict[str, Any]:
        """Return the names available to claims."""
        view, status = self.observed.view(), self.listed.status
        for container in self.listed.containers:
            values = view["containers"][container.name]
            values |= {"restarts": container.status.restart_count, "ended": container.status.last_termination.reason}
            view["containers"][container.name] = Extended(values, {"exit_code": ending.exit_codes.get(container.name)})
        view |= {"uid": self.listed.uid, "phase": status.phase, "reason": status.reason, "message": status.message}
        view |= {"restarts": status.restarts, "resize": self.listed.resize}
        return Extended(view, {"shutdown_s": ending.shutdown_s})


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """The state after step ``number``, and the events since the previous one. What was not collected is None.

    ``ranking`` is the kubelet's first eviction ranking. ``endings`` also covers the pods that no longer exist.
    """

    number: int
    node: Mapping[str, Any]
    available_mib: int | None
    events: tuple[Event, ...]
    has_api_events: bool
    ranking: tuple[str, ...] | None
    pods: Mapping[str, PodSnapshot]
    endings: Mapping[str, Ending]
    binaries: tuple[str, ...]

    def select(self, kind: Kind) -> list[Event]:
        """Return the events of one kind."""
        return [event for event in self.events if event.kind is kind]

    def view(self) -> dict[str, Any]:
        """Return the names available to claims. A pod that is gone can be named, but is not listed in ``pods``."""
        kills = self.select(Kind.OOM_KILL)
        containers = tuple("/".join(filter(None, (event.pod, event.container))) for event in kills)
        gone = {
            name: {
                "shutdown_s": ending.shutdown_s,
                "containers": {key: {"exit_code": code} for key, code in ending.exit_codes.items()},
            }
            for name, ending in self.endings.items()
            if name not in self.pods
        }
        return {
            "node": self.node,
            "available_mib": self.available_mib,
            "killed": tuple(event.pod for event in kills),
            "killed_containers": None if any(event.container == UNKNOWN_CONTAINER for event in kills) else containers,
            "evicted": None if self.ranking is None else tuple(event.pod for event in self.select(Kind.EVICTING)),
            "ranked": self.ranking,
            "pods": Extended({name: pod.view(self.endings[name]) for name, pod in self.pods.items()}, gone),
            "programs": self.binaries,
        }

    def source(self, source: str) -> str:
        """Prefix a source location with the step number."""
        return f"{self.number}-{source}" if source else ""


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
    problem: str
    hangs: str
    duration_s: float | None
    snapshot: Snapshot | None

    def view(self) -> dict[str, Any]:
        """Return the names available to claims."""
        state = None if self.problem else self.snapshot
        missing = ("node", "available_mib", "killed", "killed_containers", "evicted", "ranked", "pods", "programs")
        values = {
            "number": self.number,
            "verb": self.action,
            "to": ", ".join(self.upgrade.values()),
            "answer": self.answer,
            "message": None if self.answer is None else self.message,
            "problem": self.problem,
            "hangs": self.hangs,
            **(state.view() if state else dict.fromkeys(missing)),
        }
        # The scheduler's victims are deleted, so only events tell of them.
        victims = [event.pod for event in state.select(Kind.PREEMPTED)] if state and state.has_api_events else None
        return Extended(values, {"duration_s": self.duration_s if state else None, "preempted": victims})


@dataclass(frozen=True, slots=True, kw_only=True)
class StepResults:
    """The results of all steps by name, in execution order."""

    steps: Mapping[str, StepResult]

    def view(self) -> dict[str, Any]:
        """Return the names available to claims."""
        # A step that is named by a number is addressed by that number.
        return {"steps": {step.name: step.view() for step in self.steps.values()}}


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
            problem=step_files.get("problem.txt", "" if answer else "the step was not taken").strip(),
            hangs=step_files.get("hangs.txt", "").strip(),
            duration_s=float(step_files["duration.txt"]) if "duration.txt" in step_files else None,
            snapshot=_parse_snapshot(files, number, timeline) if is_complete else None,
        )
    return StepResults(steps=steps)


def _parse_snapshot(files: Raw, number: int, timeline: Timeline) -> Snapshot:
    def locate(name: str) -> File:
        return f"{number}-{name}", files[name]

    observed = parse_snapshot(files).pods
    pods = {name: PodSnapshot(listed=pod.listed, observed=pod) for name, pod in observed.items() if pod.listed}
    evidence = Evidence(
        pods=locate("pods.json"),
        events=locate("events.json") if "events.json" in files else None,
        kubelet_logs=[locate(name) for name in ("evictions.log", "lifecycle.log") if name in files],
        kernel_log=locate("kernel.log"),
    )
    events = timeline.add(evidence)
    uids = {event.pod: event.uid for event in timeline.events} | {name: pod.listed.uid for name, pod in pods.items()}
    running = {name for name, pod in pods.items() if not pod.listed.status.is_finished}
    return Snapshot(
        number=number,
        node=_parse_node(files["node.json"]),
        available_mib=int(files["available.txt"].split()[1]) >> 10 if "available.txt" in files else None,
        events=events,
        has_api_events=evidence.events is not None,
        ranking=_find_ranking(files["evictions.log"]) if "evictions.log" in files else None,
        pods=pods,
        endings={
            name: Ending(
                shutdown_s=None if name in running else timeline.compute_shutdown_s(uid),
                exit_codes=timeline.find_exit_codes(uid),
            )
            for name, uid in uids.items()
        },
        binaries=_describe_binaries(files),
    )


def _parse_node(text: str) -> Mapping[str, Any]:
    """Return the conditions and the resources. Like cgroup files, quantities are plain numbers in strings."""
    status = json.loads(text)["status"]
    resources = {
        key: {
            name: f"{float(parse_quantity(value)):.3f}".rstrip("0").rstrip(".") for name, value in status[key].items()
        }
        for key in ("capacity", "allocatable")
        if key in status
    }
    return Extended({entry["type"]: entry["status"] for entry in status["conditions"]}, resources)


def _find_ranking(log: str) -> tuple[str, ...]:
    rankings = [event.pods for event in parse_events(log) if event.kind == "ranked"]
    return tuple(map(strip_namespace, rankings[0])) if rankings else ()


def _describe_binaries(files: Raw) -> tuple[str, ...]:
    """Return the version and abbreviated SHA-256 of the API server and the kubelet."""
    sha256 = json.loads(files["binaries.json"])
    version = json.loads(files["apiserver-version.json"])["gitVersion"]
    versions = {"kube-apiserver": version, "kubelet": parse_kubelet_version(files["node-facts.txt"])}
    return tuple(
        f"{name} {version} ({sha256.get(name, sha256.get('k3s', ''))[:12]})" for name, version in versions.items()
    )
