"""What the texts of the stage steps say: each step's answer, and everything that was seen after it. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import Raw
from lab.experiment import NAMESPACE
from lab.kubernetes.node_facts import kubelet_version
from lab.observe.kubelet_log import parse_events
from lab.observe.node import PodSeen, see
from lab.observe.pods import ListedPod
from lab.stages.kernel import shown
from lab.stages.steps.actions import verb_of

VICTIM = re.compile(r"task_memcg=\S*?pod([0-9a-f_]{36})(?:\S*?([0-9a-f]{64}))?")
POD_OVER_TIME = ("uid", "phase", "reason", "message", "restarts", "resize")
CONTAINER_OVER_TIME = ("restarts", "ended")
"""What claims may ask for besides the names of other stages."""
USED = re.compile(r"Container (\S+) was using (\S+), request is ([^\s,]+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Eviction:
    """One pod that the kubelet chose to evict. ``message`` has its own figures; ``source`` is the raw line."""

    pod: str
    message: str
    source: str

    @property
    def figures(self) -> str:
        """What each container used and had requested, as the kubelet says it."""
        return ", ".join(f"{name} used {used} of {request}" for name, used, request in USED.findall(self.message))


@dataclass(frozen=True, slots=True, kw_only=True)
class PodAfter:
    """A pod after a step, as the API server lists it and as node and rules show it."""

    listed: ListedPod
    seen: PodSeen

    @property
    def life(self) -> tuple[str, int]:
        """What changes when it starts anew. A kubelet that reads a static pod's file in another way changes the UID."""
        return self.listed.uid, self.listed.restarts

    @property
    def state(self) -> str:
        """What the node has counts: after a change of the kubelet a static pod's status may stay behind for ever."""
        if self.seen.cgroup_class is None:
            return str(self.listed.reason or self.listed.phase)
        counts = [f"{each.name} {each.restarts}" for each in self.listed.containers if each.restarts]
        of_whom = f" ({', '.join(counts)})" if len(self.listed.containers) > 1 else ""
        restarts = f", {self.listed.restarts} restart{'s' * (self.listed.restarts > 1)}{of_whom}" if counts else ""
        is_same = self.listed.status_class == self.seen.cgroup_class
        status = "" if is_same else f" (its status says {self.listed.status_class})"
        return f"{self.seen.cgroup_class}, weight {self.seen.files.cpu_weight}{status}{restarts}"

    @property
    def limits(self) -> str:
        """What its cgroup limits, such as ``CPU 0.2, memory 64 MiB``; empty when nothing is limited."""
        files = self.seen.files
        found = {"CPU": shown("cpu.max", files), "memory": shown("memory.max", files)}
        return ", ".join(f"{name} {text}" for name, text in found.items() if text not in ("max", "-"))

    def view(self) -> dict[str, Any]:
        """The names that claims use: those of every stage, and what becomes of a pod over time."""
        view = self.seen.view()
        for container in self.listed.containers:
            view["containers"][container.name] |= {name: getattr(container, name) for name in CONTAINER_OVER_TIME}
        return view | {name: getattr(self.listed, name) for name in POD_OVER_TIME}


@dataclass(frozen=True, slots=True, kw_only=True)
class Look:
    """Everything that was seen after a step.

    ``killed``: pods whose processes the kernel killed, in order, or ``node`` for what is no pod; ``killed_containers``:
    the same as ``pod/container``. ``evictions`` and ``ranking`` (the first, next victim first) are None where the
    kubelet's log was not collected. ``number`` is the step's. ``available_mib``: memory that the kernel calls
    available; None in results from before it was collected.
    """

    number: int
    node: Mapping[str, str]
    available_mib: int | None
    killed: tuple[str, ...]
    killed_containers: tuple[str, ...]
    evictions: tuple[Eviction, ...] | None
    ranking: tuple[str, ...] | None
    pods: Mapping[str, PodAfter]
    programs: tuple[str, ...]

    def source(self, source: str) -> str:
        """Where something stands among the texts of all steps."""
        return f"{self.number}-{source}" if source else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepSeen:
    """One step. ``upgrade``: component to the version or gate that it got. ``answer``: accepted, refused, or None.

    ``problem``: why it was not taken to its end; then nothing that was seen after it proves anything. ``hangs``: what
    has not settled, with the kubelet's reason.
    """

    name: str
    number: int
    verb: str
    upgrade: Mapping[str, str]
    answer: str | None
    message: str
    problem: str
    hangs: str
    look: Look | None

    def view(self) -> dict[str, Any]:
        """The names that claims use."""
        look = None if self.problem else self.look
        return {
            "number": self.number,
            "verb": self.verb,
            "to": ", ".join(self.upgrade.values()),
            "answer": self.answer,
            "message": None if self.answer is None else self.message,
            "problem": self.problem,
            "hangs": self.hangs,
            "node": look and look.node,
            "available_mib": look and look.available_mib,
            "killed": look and look.killed,
            # Whom nobody can name may be anybody.
            "killed_containers": look and (None if "?" in str(look.killed_containers) else look.killed_containers),
            "evicted": look and look.evictions and tuple(each.pod for each in look.evictions),
            "ranked": look and look.ranking,
            "pods": look and {name: pod.view() for name, pod in look.pods.items()},
            "programs": look and look.programs,
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class StepsSeen:
    """All steps by name, in the order in which they were taken."""

    steps: Mapping[str, StepSeen]


def parse(raw: Raw) -> StepsSeen:
    """Every step with what was seen after it. Texts of the components stand until a step collects newer ones."""
    now = {file: text for file, text in raw.items() if not file[0].isdigit()}
    steps = {}
    for number, step in enumerate(json.loads(raw["plan.json"])["steps"], start=1):
        own = {file.partition("-")[2]: text for file, text in raw.items() if file.startswith(f"{number}-")}
        now = {**{file: text for file, text in now.items() if file != "evictions.log"}, **own}
        answer = json.loads(own["answer.json"]) if "answer.json" in own else None
        # The last text that is collected after a step.
        is_whole = "kernel.log" in own
        steps[step["name"]] = StepSeen(
            name=step["name"],
            number=number,
            verb=verb_of(step),
            upgrade=step.get("upgrade", {}),
            answer=None if answer is None else "refused" if answer["exit"] else "accepted",
            message="" if answer is None else answer["text"],
            problem=own.get("problem.txt", "" if answer else "the step was not taken").strip(),
            hangs=own.get("hangs.txt", "").strip(),
            look=_look(now, number) if is_whole else None,
        )
    return StepsSeen(steps=steps)


def _look(now: Raw, number: int) -> Look:
    seen = see(now).pods
    pods = {name: PodAfter(listed=pod.listed, seen=pod) for name, pod in seen.items() if pod.listed}
    killed, killed_containers = _killed([pod.listed for pod in pods.values()], now["kernel.log"])
    evictions, ranking = _evictions(now["evictions.log"], number) if "evictions.log" in now else (None, None)
    return Look(
        number=number,
        node={entry["type"]: entry["status"] for entry in json.loads(now["node.json"])["status"]["conditions"]},
        available_mib=int(now["available.txt"].split()[1]) >> 10 if "available.txt" in now else None,
        killed=killed,
        killed_containers=killed_containers,
        evictions=evictions,
        ranking=ranking,
        pods=pods,
        programs=_programs(now),
    )


def _programs(now: Raw) -> tuple[str, ...]:
    """What API server and kubelet were, each with the start of its sha256."""
    sha256 = json.loads(now["binaries.json"])
    version = json.loads(now["apiserver-version.json"])["gitVersion"]
    found = {"kube-apiserver": version, "kubelet": kubelet_version(now["node-facts.txt"])}
    return tuple(
        f"{name} {version} ({sha256.get(name, sha256.get('k3s', ''))[:12]})" for name, version in found.items()
    )


def _killed(pods: Sequence[ListedPod], log: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Pods and containers that the kernel chose.

    A container has another id each time it starts, of which the list has the last two. An older one is told by who has
    started more often than that; ``web/?`` when several have.
    """
    names = {pod.uid.replace("-", "_"): pod.name for pod in pods}
    containers = {id: f"{pod.name}/{each.name}" for pod in pods for each in pod.containers for id in each.ids}
    older = {pod.name: [each.name for each in pod.containers if each.restarts >= len(each.ids)] for pod in pods}
    killed, killed_containers = [], []
    for found in [VICTIM.search(line) for line in log.splitlines() if "oom-kill:" in line]:
        pod = names.get(found[1], found[1]) if found else "node"
        candidates = older.get(pod, []) if found and found[2] else []
        killed.append(pod)
        unlisted = f"{pod}/{candidates[0] if len(candidates) == 1 else '?'}"
        killed_containers.append(containers.get(found[2], unlisted) if found else pod)
    return tuple(killed), tuple(killed_containers)


def _evictions(log: str, number: int) -> tuple[tuple[Eviction, ...], tuple[str, ...]]:
    events = parse_events(log)
    rankings = [event.pods for event in events if event.kind == "ranked"]
    evictions = tuple(
        Eviction(
            pod=_short(event.pods[0]),
            message=event.detail.get("message", ""),
            source=f"{number}-evictions.log:{event.line}",
        )
        for event in events
        if event.kind == "evicting"
    )
    return evictions, tuple(map(_short, rankings[0])) if rankings else ()


def _short(pod: str) -> str:
    return pod.removeprefix(f"{NAMESPACE}/")
