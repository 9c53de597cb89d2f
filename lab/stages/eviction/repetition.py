"""Parse one repetition of the eviction stage, in which every pod is evicted once."""

from __future__ import annotations

import dataclasses
import itertools
import re
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.core.model import Missing, Raw, UsageError
from lab.experiment import NAMESPACE
from lab.observe.kubelet_log import EvictionEvent, parse_events
from lab.observe.lines import Record, filter_by_kind, parse_records
from lab.observe.pods import find_critical_pods, parse_lab_pods
from lab.rules import ranking
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.pods import compute_eviction_request
from lab.rules.quantities import parse_memory_bytes
from lab.rules.ranking import RankedPod

HELD_MIB = 100
"""The tolerance between the hog's target and the median MemAvailable after the first eviction."""
LEAST_DISTANCE_MIB = 2
"""The minimum difference between pods, in usage above requests, that distinguishes ranking models."""
CRITICAL_POD = "kube-system/critical"
KERNEL_OOM = re.compile(r"invoked oom-killer|Out of memory: Killed process|oom-kill:|Memory cgroup out of memory")


def shorten_names(cases: Sequence[str]) -> dict[str, str]:
    """Map ``namespace/name`` to the name without the common prefix of all pods, such as ``evict-``."""
    same = itertools.takewhile(lambda letters: len(set(letters)) == 1, zip(*cases, strict=False))
    length = "".join(letters[0] for letters in same).rfind("-") + 1 if len(cases) > 1 else 0
    return {f"{NAMESPACE}/{case}": case[length:] for case in cases}


def parse_ranked_pods(working_sets: str, pod_list: str, cases: Sequence[str]) -> list[RankedPod]:
    """Return the inputs of the kubelet's ranking; raise Missing if a pod is not in the pod list."""
    last = filter_by_kind(parse_records(working_sets, "working-set", 2), "poll")[-1]["summary"]["pods"]
    short = shorten_names(cases)
    pods = {name: (pod, qos) for name, pod in parse_lab_pods(pod_list).items() if (qos := pod.status.qos_class)}
    if absent := sorted(set(cases) - set(pods)):
        raise Missing(f"the pod list does not have {', '.join(absent)}")
    return [
        RankedPod(
            name=short[f"{NAMESPACE}/{name}"],
            qos=qos,
            memory_request_bytes=compute_eviction_request(
                read_pod(pod.spec), parse_resource_list(pod.spec, "overhead")
            ),
            usage_bytes=int(last[f"{NAMESPACE}/{name}"]),
            priority=pod.priority,
        )
        for name, (pod, qos) in pods.items()
        if name in cases
    ]


PARTS = ("working-sets.jsonl", "pods-before.json", "hog.jsonl", "kubelet.log", "kernel.log")


@dataclass(frozen=True, slots=True, kw_only=True)
class Evicted:
    """An eviction in the kubelet log, ``after_s`` after the hog started, with the last reported available memory."""

    pod: str
    time_s: float
    after_s: float | None
    available_mib: float | None
    line: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Repetition:
    """One repetition, with pods under their short names. Unknown values are None, and ``problems`` explains them.

    ``models`` are the ranking models that fit the order; ``undecided`` explains why the pods cannot distinguish them.
    ``held`` is whether the hog kept MemAvailable at its target, and ``held_mib`` its median.
    """

    repetition: int
    problems: tuple[str, ...]
    order: tuple[str, ...] | None = None
    first_ranking: tuple[str, ...] | None = None
    models: tuple[str, ...] | None = None
    undecided: str = ""
    oom_kills: int | None = None
    held: bool | None = None
    held_mib: float | None = None
    pods: tuple[RankedPod, ...] = ()
    first_reclaim_s: float | None = None
    evicted: tuple[Evicted, ...] = ()
    slow_kills: tuple[str, ...] = ()
    ranked_critical: tuple[str, ...] = ()
    refused_critical: tuple[str, ...] = ()
    critical_last: bool | None = None

    @property
    def working_sets_mib(self) -> dict[str, int]:
        """The working set of every pod before the hog started."""
        return {pod.name: round(pod.usage_bytes / MIB) for pod in self.pods}

    @property
    def gaps_s(self) -> list[float]:
        """Seconds between evictions."""
        return [round(later.time_s - earlier.time_s, 1) for earlier, later in itertools.pairwise(self.evicted)]


def parse_repetition(raw: Raw, number: int, cases: Sequence[str]) -> Repetition:
    """Parse the raw output of a repetition."""
    if absent := [part for part in PARTS if f"{number}-{part}" not in raw]:
        return Repetition(repetition=number, problems=tuple(f"not collected: {part}" for part in absent))
    texts = {part: raw[f"{number}-{part}"] for part in PARTS}
    # The legacy version 2 differs only in how the hog allocates memory.
    hog = parse_records(texts["hog.jsonl"], "hog", 3, or_version=2)
    ranked = parse_ranked_pods(texts["working-sets.jsonl"], texts["pods-before.json"], cases)
    names = shorten_names(cases)
    events, slow = resolve_slow_kills(parse_events(texts["kubelet.log"]), names)
    start = _find_start(hog)
    problems: list[str] = []
    critical = find_critical_pods(texts["pods-before.json"])
    order = _find_order(events, names, critical, problems)
    evicted = _list_evictions(events, start, names)
    kills = _count_oom_kills(hog, texts["kernel.log"], problems)
    held_mib, target_mib = _measure_available(hog, evicted, problems), int(hog[0]["options"]["target_mib"])
    held = None if held_mib is None else abs(held_mib - target_mib) <= HELD_MIB
    models, undecided = (None, "") if order is None else _match_models(order, ranked)
    if not hog[-1]["ok"]:
        problems.append(f"hog: {hog[-1]['reason']}")
    if held is False:
        problems.append(f"the hog did not hold its target: the median was {held_mib:.0f} MiB, not {target_mib}")
    reclaimed = [event.time_s for event in events if event.kind == "reclaim"]
    rankings = [event.pods for event in events if event.kind == "ranked"]
    first = tuple(names[pod] for pod in rankings[0] if pod in names) if rankings else ()
    critical_last = _are_critical_last(rankings, critical)
    foreign = sorted({pod for pods in rankings for pod in pods} - {*names, CRITICAL_POD})
    if critical_last is False and foreign:
        # The kubelet ranks a pod without statistics first, whatever its priority.
        problems.append(f"the rankings include pods that the lab did not create: {', '.join(foreign)}")
        critical_last = None
    return Repetition(
        repetition=number,
        problems=tuple(problems),
        order=order,
        first_ranking=first if sorted(first) == sorted(names.values()) else None,
        models=models,
        undecided=undecided,
        oom_kills=kills,
        held=held,
        held_mib=held_mib,
        pods=tuple(ranked),
        first_reclaim_s=_compute_elapsed(start, reclaimed[0]) if reclaimed else None,
        evicted=evicted,
        slow_kills=tuple(slow),
        ranked_critical=tuple(sorted({pod for pods in rankings for pod in pods if pod not in names})),
        refused_critical=tuple(
            sorted({pod for event in events if event.kind == "critical_refused" for pod in event.pods})
        ),
        critical_last=critical_last,
    )


def resolve_slow_kills(
    events: Sequence[EvictionEvent], names: Mapping[str, str]
) -> tuple[list[EvictionEvent], list[str]]:
    """Convert kills that timed out into evictions; return the events and the names of those pods.

    After a timeout the kubelet logs "pod failed to evict", but ``evictPod`` in eviction_manager.go still returns true.
    Such a pod is considered evicted only once its cleanup is logged.
    """
    resolved: list[EvictionEvent] = []
    slow: list[str] = []
    for position, event in enumerate(events):
        if event.kind == "failed" and event.pods[0] in names:
            later = (other for other in events[position:] if other.kind == "cleaned_up" and event.pods[0] in other.pods)
            cleaned = next(later, None)
            if cleaned is not None:
                slow.append(names[event.pods[0]])
                resolved.append(dataclasses.replace(event, kind="evicted", time_s=cleaned.time_s, line=cleaned.line))
                continue
        resolved.append(event)
    return resolved, slow


def _find_order(
    events: Sequence[EvictionEvent], names: Mapping[str, str], critical: set[str], problems: list[str]
) -> tuple[str, ...] | None:
    """Return the eviction order, or None if it is incomplete or contradicts the logged rankings."""
    order: list[str] = []
    head = resource = ""
    consistent = True
    for event in events:
        if event.kind == "reclaim":
            resource = event.detail["resourceName"]
        elif event.kind == "ranked":
            # The kubelet skips critical pods.
            head = next((pod for pod in event.pods if pod not in critical), "")
        elif event.kind == "evicted" and event.pods[0] in names:
            name = names[event.pods[0]]
            if event.pods[0] != head:
                problems.append(f"{name} was evicted, but the ranking before named {names.get(head)} as next")
                consistent = False
            if resource not in ("", "memory"):
                problems.append(f"{name} was evicted to reclaim {resource}")
                consistent = False
            order.append(name)
    expected = sorted(names.values())
    if sorted(order) != expected:
        problems.append(f"the log shows evictions of {order or 'no pod'}, expected all of {expected}")
    return tuple(order) if sorted(order) == expected and consistent else None


def _match_models(order: Sequence[str], ranked: Sequence[RankedPod]) -> tuple[tuple[str, ...] | None, str]:
    """Return the models that fit an order, or None and the reason if these pods cannot distinguish them."""
    try:
        ranking.check_sizes(ranked, LEAST_DISTANCE_MIB * MIB)
    except UsageError as error:
        return None, str(error)
    models = ranking.select_applicable_models(ranked)
    return tuple(sorted(name for name, model in models.items() if ranking.is_consistent(order, model.rank(ranked)))), ""


def _find_start(hog: Sequence[Record]) -> float | None:
    pressed = filter_by_kind(hog, "press")
    return float(pressed[0]["t"]) if pressed else None


def _compute_elapsed(start: float | None, moment: float) -> float | None:
    return None if start is None else round(moment - start, 1)


def _list_evictions(
    events: Sequence[EvictionEvent], start: float | None, names: Mapping[str, str]
) -> tuple[Evicted, ...]:
    return tuple(
        Evicted(
            pod=event.pods[0].partition("/")[2],
            time_s=event.time_s,
            after_s=_compute_elapsed(start, event.time_s),
            available_mib=_find_available(events, event),
            line=event.line,
        )
        for event in events
        if event.kind == "evicted" and event.pods[0] in names
    )


def _find_available(events: Sequence[EvictionEvent], evicted: EvictionEvent) -> float | None:
    """Return the kubelet's last memory.available before an eviction, in MiB."""
    before = itertools.takewhile(lambda event: event is not evicted, events)
    quantities = [
        event.detail["available"]
        for event in before
        if event.kind == "observation" and event.detail.get("signal") == "memory.available"
    ]
    return round(parse_memory_bytes(quantities[-1]) / MIB, 1) if quantities else None


def _count_oom_kills(hog: Sequence[Record], kernel_log: str, problems: list[str]) -> int | None:
    """Return the highest OOM kill count of vmstat, memory.events and the kernel log; None if one is incomplete."""
    lines = [line for line in kernel_log.splitlines() if KERNEL_OOM.search(line)]
    problems += [f"kernel log: {line.strip()}" for line in lines[:3]]
    begin, end = kernel_log.find("lab-hog press"), kernel_log.find("lab-hog release")
    if begin < 0 or end < begin:
        problems.append("the kernel log does not cover the whole window")
        return None
    counts = [record["oom_kill"] for kind in ("press", "release") for record in filter_by_kind(hog, kind)]
    events = [_parse_oom_count(record["pod_events"]) for record in filter_by_kind(hog, "sample")]
    if len(counts) != 2 or None in counts or len(events) < 2 or None in (events[0], events[-1]):
        problems.append("the kill counters were not read at both ends of the window")
        return None
    first, last = events[0] or 0, events[-1] or 0
    return max(int(counts[1]) - int(counts[0]), last - first, 1 if lines else 0)


def _parse_oom_count(text: str | None) -> int | None:
    match = re.search(r"^oom_kill (\d+)$", text or "", flags=re.MULTILINE)
    return int(match[1]) if match else None


def _measure_available(hog: Sequence[Record], evicted: Sequence[Evicted], problems: list[str]) -> float | None:
    """Return the median MemAvailable after the first eviction, in MiB."""
    start = _find_start(hog)
    if start is None or not evicted or evicted[0].after_s is None:
        return None
    if [record["watcher_status"] for record in filter_by_kind(hog, "release")] != [0]:
        problems.append("the hog's memory watcher failed")
        return None
    samples = [
        float(record["mem_available_kib"]) / 1024
        for record in filter_by_kind(hog, "sample")
        if record["mem_available_kib"] is not None and record["t"] >= start + evicted[0].after_s
    ]
    return statistics.median_high(samples) if samples else None


def _are_critical_last(rankings: Sequence[Sequence[str]], critical: set[str]) -> bool | None:
    """Return whether critical pods are last in every ranking, or None if none was ranked."""
    with_critical = [[pod in critical for pod in pods] for pods in rankings if critical.intersection(pods)]
    return all(flags == sorted(flags) for flags in with_critical) if with_critical else None
