"""Parse one repetition of the eviction stage, in which the kubelet evicts every pod that is not critical."""

import dataclasses
import itertools
import json
import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import Missing, Raw, UsageError
from lab.experiment.namespaces import SECOND_SHELTER, SYSTEM
from lab.experiment.schema import NAMESPACE
from lab.parsers.kubelet_log import EvictionEvent, parse_events
from lab.parsers.lines import Record, filter_by_kind, parse_records
from lab.parsers.pods import ListedPod, find_critical_pods, parse_lab_pods
from lab.rules import ranking
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.pods import compute_eviction_request
from lab.rules.quantities import parse_memory_bytes
from lab.rules.ranking import RankedPod
from lab.stages.eviction.crossing import find_miss

HELD_MIB = 100
"""The tolerance with which the lab must hold MemAvailable at its target level, for a repetition to be valid.

The lab checks the median of the samples after the first eviction.
"""
LEAST_DISTANCE_MIB = 2
"""The lab infers the kubelet's ranking rule only if the scores of any two pods differ by at least this much.

A pod's score is its memory usage minus its request. The observed eviction order is reported in any case.
"""
DRIFT_MIB = 12
"""The most that a pod's working set may change before its eviction.

After a larger change, the lab draws no conclusion about how the kubelet ranks pods, because it no longer knows the
pod's size.
"""
CRITICAL_PODS = (f"{SYSTEM}/critical", f"{SECOND_SHELTER}/critical")
KERNEL_OOM = re.compile(r"invoked oom-killer|Out of memory: Killed process|oom-kill:|Memory cgroup out of memory")


def shorten_names(cases: Sequence[str], pods: Mapping[str, ListedPod] = {}) -> dict[str, str]:
    """Map each pod's ``namespace/name`` to a short name, which lacks the prefix that all pod names in ``cases`` share.

    For example, the short names of ``evict-a`` and ``evict-b`` are ``a`` and ``b``. The namespaces are those of
    the stored ``pods``, and otherwise ``lab``.
    """
    length = 0
    if len(cases) > 1:
        length = _find_common_prefix(cases).rfind("-") + 1
    return {f"{pods[case].namespace if case in pods else NAMESPACE}/{case}": case[length:] for case in cases}


def _find_common_prefix(names: Sequence[str]) -> str:
    prefix = names[0]
    while not all(name.startswith(prefix) for name in names):
        prefix = prefix[:-1]
    return prefix


def parse_ranked_pods(working_sets: str, pod_list: str, cases: Sequence[str]) -> list[RankedPod]:
    """Return what may decide each pod's eviction rank: its QoS class, memory request, working set and priority.

    ``working_sets`` is the output of working_set.py, and ``pod_list`` is the JSON of a PodList. Raise Missing if the
    PodList lacks a pod that ``cases`` names.
    """
    polls = filter_by_kind(parse_records(working_sets, "working-set", 2), "poll")
    usage_bytes = polls[-1]["summary"]["pods"]
    pods = parse_lab_pods(pod_list)
    short_names = shorten_names(cases, pods)
    classes = {name: pod.status.qos_class for name, pod in pods.items() if pod.status.qos_class}
    if absent := sorted(set(cases) - set(classes)):
        raise Missing(f"the pod list does not have {', '.join(absent)}")
    ranked = []
    for name, qos in classes.items():
        if name not in cases:
            continue
        full_name = f"{pods[name].namespace}/{name}"
        pod = RankedPod(
            name=short_names[full_name],
            qos=qos,
            memory_request_bytes=compute_request_bytes(pods[name].spec),
            usage_bytes=int(usage_bytes[full_name]),
            priority=pods[name].priority,
        )
        ranked.append(pod)
    return ranked


def compute_request_bytes(spec: Mapping[str, Any]) -> int:
    """Return the memory request with which the kubelet ranks a pod."""
    return compute_eviction_request(read_pod(spec), parse_resource_list(spec, "overhead"))


PARTS = ("working-sets.jsonl", "pods-before.json", "hog.jsonl", "kubelet.log", "kernel.log")


@dataclass(frozen=True, slots=True, kw_only=True)
class Evicted:
    """One eviction in the kubelet's log.

    ``after_s`` is the time since the lab began to fill the node's memory. ``available_mib`` is the last
    ``memory.available`` that the kubelet logged before the eviction.
    """

    pod: str
    time_s: float
    after_s: float | None
    available_mib: float | None
    line: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Repetition:
    """The results of one repetition of the eviction stage. Unknown values are None, and ``problems`` says why.

    * ``order``: the evicted pods in order, by short names such as ``a`` for ``evict-a``
    * ``spared``: the pods that the kubelet refused to evict
    * ``models``: the hypotheses on the kubelet's ranking that fit the order, such as ``class_tiers`` (by QoS class)
    * ``undecided``: why the order cannot test those hypotheses, if it cannot
    * ``held``: whether the lab managed to hold MemAvailable at the level that it aimed at
    * ``held_mib``: the median MemAvailable
    """

    repetition: int
    problems: tuple[str, ...]
    order: tuple[str, ...] | None = None
    spared: tuple[str, ...] = ()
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
        """The working set of every pod in MiB, before the memory pressure began."""
        return {pod.name: round(pod.usage_bytes / MIB) for pod in self.pods}

    @property
    def gaps_s(self) -> list[float]:
        times = [eviction.time_s for eviction in self.evicted]
        return [round(later - earlier, 1) for earlier, later in itertools.pairwise(times)]


def parse_repetition(raw: Raw, number: int, cases: Sequence[str]) -> Repetition:
    if absent := [part for part in PARTS if f"{number}-{part}" not in raw]:
        not_collected = tuple(f"not collected: {part}" for part in absent)
        return Repetition(repetition=number, problems=not_collected)
    texts = {part: raw[f"{number}-{part}"] for part in PARTS}
    # The legacy version 2 differs only in how the hog allocates memory.
    hog = parse_records(texts["hog.jsonl"], "hog", 3, or_version=2)
    ranked = parse_ranked_pods(texts["working-sets.jsonl"], texts["pods-before.json"], cases)
    names = shorten_names(cases, parse_lab_pods(texts["pods-before.json"]))
    events, slow = resolve_slow_kills(parse_events(texts["kubelet.log"]), names)
    start = _find_start(hog)
    critical = find_critical_pods(texts["pods-before.json"])
    rankings = [event.pods for event in events if event.kind == "ranked"]

    problems: list[str] = []
    refused = _list_refused(events)
    spared = tuple(names[pod] for pod in refused if pod in names)
    order = _find_order(events, names, critical, spared, problems)
    if order is None and (completed := _list_completed(raw, number, cases)):
        problems.insert(0, f"{', '.join(completed)} exited before an eviction: raise or remove lives_s")
    config = json.loads(raw.get("configz.json", "{}")).get("kubeletconfig", {})
    if missed := find_miss(hog, config):
        problems.insert(0, f"the hog did not cross the threshold: {missed.describe()}")
    evicted = _list_evictions(events, start, names)
    kills = _count_oom_kills(hog, texts["kernel.log"], problems)
    held_mib = _measure_available(hog, _time_first_decision(events, evicted, start, names), problems)
    held = _judge_hog(hog, held_mib, problems)
    evictable = [pod for pod in ranked if pod.name not in spared]
    models, undecided = _match_models(order, evictable)
    if models is not None and (drift := _explain_drift(hog, events, names, evictable)):
        models = None
        undecided = drift
    critical_last = _judge_critical_pods(rankings, names, critical, problems)
    return Repetition(
        repetition=number,
        problems=tuple(problems),
        order=order,
        spared=spared,
        first_ranking=_find_first_ranking(rankings, names),
        models=models,
        undecided=undecided,
        oom_kills=kills,
        held=held,
        held_mib=held_mib,
        pods=tuple(ranked),
        first_reclaim_s=_time_first_reclaim(events, start),
        evicted=evicted,
        slow_kills=tuple(slow),
        ranked_critical=_list_other_pods(rankings, names),
        refused_critical=refused,
        critical_last=critical_last,
    )


def resolve_slow_kills(
    events: Sequence[EvictionEvent], names: Mapping[str, str]
) -> tuple[list[EvictionEvent], list[str]]:
    """Count a slow kill, in which a pod stops only after the kubelet's timeout, as an eviction.

    The kubelet logs "pod failed to evict" when the timeout expires. If the log later shows that the pod is gone, that
    failure is replaced with an eviction.

    Return the corrected events, and the short names of the pods that were killed slowly.
    """
    resolved: list[EvictionEvent] = []
    slow: list[str] = []
    for position, event in enumerate(events):
        if event.kind in ("failed", "evicted") and names.get(event.pods[0]) in slow:
            continue
        if event.kind == "failed" and event.pods[0] in names:
            cleaned = _find_cleanup(events[position:], event.pods[0])
            if cleaned is not None:
                slow.append(names[event.pods[0]])
                eviction = dataclasses.replace(event, kind="evicted", time_s=cleaned.time_s, line=cleaned.line)
                resolved.append(eviction)
                continue
        resolved.append(event)
    return resolved, slow


def _find_cleanup(events: Sequence[EvictionEvent], pod: str) -> EvictionEvent | None:
    for event in events:
        if event.kind == "cleaned_up" and pod in event.pods:
            return event
        # The kubelet waits only 30 seconds for a cleanup, and logs none after that.
        if event.kind == "ranked" and pod not in event.pods:
            return event
    return None


def _find_order(
    events: Sequence[EvictionEvent],
    names: Mapping[str, str],
    critical: set[str],
    spared: Sequence[str],
    problems: list[str],
) -> tuple[str, ...] | None:
    """Return the pods' eviction order, or None if it is incomplete or contradicts the kubelet's ranking."""
    order: list[str] = []
    head = ""
    resource = ""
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
    expected = sorted(name for pod, name in names.items() if pod not in critical)
    if sorted(order) != expected:
        evicted = ", ".join(order) or "no pod"
        problems.append(f"the log shows evictions of {evicted}, expected all of {', '.join(expected)}")
        return None
    if untried := sorted(set(names.values()).difference(order, spared)):
        problems.append(f"the log does not show that the kubelet tried to evict {', '.join(untried)}")
        return None
    return tuple(order) if consistent else None


def _list_completed(raw: Raw, number: int, cases: Sequence[str]) -> list[str]:
    """Return the pods that exited by themselves (phase ``Succeeded``) in repetition ``number``."""
    file = f"{number}-pods-after.json"
    pods = parse_lab_pods(raw[file]) if file in raw else {}
    return [name for name, pod in pods.items() if name in cases and pod.status.phase == "Succeeded"]


def _find_first_ranking(rankings: Sequence[Sequence[str]], names: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return the stage's pods in the order of the kubelet's first eviction ranking, or None if a pod is not in it."""
    pods = rankings[0] if rankings else ()
    first = tuple(names[pod] for pod in pods if pod in names)
    return first if sorted(first) == sorted(names.values()) else None


def _list_other_pods(rankings: Sequence[Sequence[str]], known: Iterable[str]) -> tuple[str, ...]:
    ranked = set(itertools.chain.from_iterable(rankings))
    return tuple(sorted(ranked.difference(known)))


def _list_refused(events: Sequence[EvictionEvent]) -> tuple[str, ...]:
    """Return the critical pods that the kubelet would not evict."""
    pods: set[str] = set()
    for event in events:
        if event.kind == "critical_refused":
            pods.update(event.pods)
    return tuple(sorted(pods))


def _match_models(order: Sequence[str] | None, ranked: Sequence[RankedPod]) -> tuple[tuple[str, ...] | None, str]:
    """Test hypotheses on how the kubelet ranks pods, such as "by QoS class", against the observed eviction order.

    Return the names of the hypotheses that fit, and an empty string. If the pods are too similar to tell, return None
    and a message that says so. If the order is unknown, return None and an empty string.
    """
    if order is None:
        return None, ""
    try:
        ranking.check_sizes(ranked, LEAST_DISTANCE_MIB * MIB)
    except UsageError as error:
        return None, str(error)
    fitting = []
    for name, model in ranking.select_applicable_models(ranked).items():
        if ranking.is_consistent(order, model.rank(ranked)):
            fitting.append(name)
    return tuple(sorted(fitting)), ""


def _explain_drift(
    hog: Sequence[Record], events: Sequence[EvictionEvent], names: Mapping[str, str], pods: Sequence[RankedPod]
) -> str:
    """Return a message if a pod's working set changed between the start of the pressure and the pod's eviction.

    A container restart or a loss of page cache can cause such a change. The lab then cannot predict the eviction order.
    Return an empty string if no working set changed.
    """
    waiting = {pod.name: pod.usage_bytes for pod in pods}
    samples = filter_by_kind(hog, "sample")
    for event in events:
        if event.kind == "evicted":
            waiting.pop(names.get(event.pods[0], ""), None)
        if event.kind != "ranked":
            continue
        for pod, size_bytes in _find_usage(samples, event.time_s).items():
            name = names.get(pod, "")
            if name in waiting and abs(size_bytes - waiting[name]) > DRIFT_MIB * MIB:
                change = f"from {waiting[name] // MIB} to {size_bytes // MIB} MiB"
                return f"the working set of {name} changed {change} before its eviction"
    return ""


def _find_usage(samples: Sequence[Record], time_s: float) -> dict[str, int]:
    """Return each pod's working set in bytes, from the last sample before ``time_s``."""
    for sample in reversed(samples):
        if sample["t"] < time_s:
            sizes = sample.get("summary", {}).get("pods", {})
            return {pod: size for pod, size in sizes.items() if size is not None}
    return {}


def _find_start(hog: Sequence[Record]) -> float | None:
    pressed = filter_by_kind(hog, "press")
    return float(pressed[0]["t"]) if pressed else None


def _compute_elapsed(start: float | None, moment: float) -> float | None:
    return None if start is None else round(moment - start, 1)


def _time_first_reclaim(events: Sequence[EvictionEvent], start: float | None) -> float | None:
    for event in events:
        if event.kind == "reclaim":
            return _compute_elapsed(start, event.time_s)
    return None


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
    available = None
    for event in events:
        if event is evicted:
            break
        if event.kind == "observation" and event.detail.get("signal") == "memory.available":
            available = event.detail["available"]
    if available is None:
        return None
    return round(parse_memory_bytes(available) / MIB, 1)


def _count_oom_kills(hog: Sequence[Record], kernel_log: str, problems: list[str]) -> int | None:
    """Return the number of OOM kills during the memory pressure, from vmstat, memory.events and the kernel log.

    The highest of the three counts is used. Return None if any of them does not cover the whole period.
    """
    lines = [line for line in kernel_log.splitlines() if KERNEL_OOM.search(line)]
    problems += [f"kernel log: {line.strip()}" for line in lines[:3]]
    begin = kernel_log.find("lab-hog press")
    end = kernel_log.find("lab-hog release")
    if begin < 0 or end < begin:
        problems.append("the kernel log does not cover the whole window")
        return None
    edges = [*filter_by_kind(hog, "press"), *filter_by_kind(hog, "release")]
    node_counts = [record["oom_kill"] for record in edges]
    pod_counts = [_parse_oom_count(record["pod_events"]) for record in filter_by_kind(hog, "sample")]
    node_kills = _compute_increase(node_counts) if len(node_counts) == 2 else None
    pod_kills = _compute_increase(pod_counts)
    if node_kills is None or pod_kills is None:
        problems.append("the kill counters were not read at both ends of the window")
        return None
    logged_kills = 1 if lines else 0
    return max(node_kills, pod_kills, logged_kills)


def _compute_increase(counts: Sequence[int | None]) -> int | None:
    """Return the last reading of a counter minus the first, or None if either reading is missing."""
    if len(counts) < 2:
        return None
    first, *_, last = counts
    if first is None or last is None:
        return None
    return int(last) - int(first)


def _parse_oom_count(text: str | None) -> int | None:
    match = re.search(r"^oom_kill (\d+)$", text or "", flags=re.MULTILINE)
    return int(match[1]) if match else None


def _time_first_decision(
    events: Sequence[EvictionEvent], evicted: Sequence[Evicted], start: float | None, names: Mapping[str, str]
) -> float | None:
    """Return the seconds from the start of the memory pressure to the first eviction, or None if that is unknown.

    If no pod was evicted, the time runs to the kubelet's first refusal to evict a critical pod.
    """
    if evicted:
        return evicted[0].after_s
    for event in events:
        if event.kind == "critical_refused" and event.pods[0] in names:
            return _compute_elapsed(start, event.time_s)
    return None


def _measure_available(hog: Sequence[Record], after_s: float | None, problems: list[str]) -> float | None:
    """Return the median MemAvailable in MiB, leaving out the first ``after_s`` seconds of memory pressure."""
    start = _find_start(hog)
    if start is None or after_s is None:
        return None
    watcher_statuses = [record["watcher_status"] for record in filter_by_kind(hog, "release")]
    if watcher_statuses != [0]:
        problems.append("the hog's memory watcher failed")
        return None
    samples_mib = []
    for record in filter_by_kind(hog, "sample"):
        available_kib = record["mem_available_kib"]
        if available_kib is not None and record["t"] >= start + after_s:
            samples_mib.append(float(available_kib) / 1024)
    return statistics.median_high(samples_mib) if samples_mib else None


def _judge_hog(hog: Sequence[Record], held_mib: float | None, problems: list[str]) -> bool | None:
    """Return whether the hog, the process that fills the node's memory, held MemAvailable near its target.

    ``hog`` is its output, and ``held_mib`` is the measured median. If that is None, return None. The reason for a
    failure is appended to ``problems``.
    """
    target_mib = int(hog[0]["options"]["target_mib"])
    end = hog[-1]
    if not end["ok"]:
        problems.append(f"hog: {end['reason']}")
    if held_mib is None:
        return None
    held = abs(held_mib - target_mib) <= HELD_MIB
    if not held:
        problems.append(f"the hog did not hold its target: the median was {held_mib:.0f} MiB, not {target_mib}")
    return held


def _judge_critical_pods(
    rankings: Sequence[Sequence[str]], names: Mapping[str, str], critical: set[str], problems: list[str]
) -> bool | None:
    """Return whether the kubelet always ranked the system's critical pods last for eviction; None if unknown.

    If one of the user's own pods has a critical priority, it may be ranked anywhere.
    """
    ignored = critical.intersection(names)
    remaining = []
    for pods in rankings:
        remaining.append([pod for pod in pods if pod not in ignored])
    critical_last = _are_critical_last(remaining, critical)
    foreign = _list_other_pods(rankings, [*names, *CRITICAL_PODS])
    if critical_last is False and foreign:
        # The kubelet ranks a pod without statistics first, whatever its priority.
        problems.append(f"the rankings include pods that the lab did not create: {', '.join(foreign)}")
        return None
    return critical_last


def _are_critical_last(rankings: Sequence[Sequence[str]], critical: set[str]) -> bool | None:
    """Return whether critical pods are last in every ranking, or None if none was ranked."""
    with_critical = [pods for pods in rankings if critical.intersection(pods)]
    if not with_critical:
        return None
    for pods in with_critical:
        for earlier, later in itertools.pairwise(pods):
            if earlier in critical and later not in critical:
                return False
    return True
