"""Say how the ``cpu`` and ``eviction`` stages measured, in a paragraph for each.

Every figure comes from the raw output of the attempts in the stage's table. The stage's parameters would be wrong: they
say 2Gi even if the user has set another eviction threshold. Figures that differ between repetitions become a range.
"""

import json
import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import count, join_with_and
from lab.core.model import Raw
from lab.manifest.workloads import get_mapping
from lab.parsers.lines import filter_by_kind, parse_records
from lab.results.tables import StageTable
from lab.stages.common.values.tables import WHOLE
from lab.stages.cpu.observation import Shares, ValidWindow, group_cores, select_valid
from lab.stages.eviction.observation import Evictions
from lab.stages.eviction.repetition import Repetition
from lab.stages.eviction.threshold import SIGNAL

DISABLED = ("0%", "100%")
"""The kubelet ignores an eviction threshold with one of these values."""


def describe_stage_method(table: StageTable) -> list[str]:
    """Return the sentences of the paragraph. There are none for another stage, or if nothing was measured."""
    shown = [result.shown for result in table.attempts]
    attempts = [(attempt.observation, attempt.raw()) for attempt in shown if attempt.observation is not None]
    describe = _DESCRIBERS.get(table.stage)
    return list(describe(attempts)) if describe else []


def _format_amount(numbers: Sequence[float], singular: str, plural: str = "") -> str:
    """Return, for example, ``1 CPU`` or ``2 to 4 CPUs``. A unit such as ``MiB`` needs no ``plural``."""
    amount = WHOLE.format(numbers)
    return f"{amount} {singular if amount == '1' else plural or singular}"


@dataclass(frozen=True, slots=True, kw_only=True)
class CpuLoad:
    """One valid CPU measurement: its seconds, and the median number of runnable processes in each of the two pods."""

    warmup_s: float
    window_s: float
    pod_processes: int
    neighbour_processes: int


def _read_cpu_load(raw: Raw, window: ValidWindow) -> CpuLoad:
    file, _, _ = window.source.partition(":")
    records = parse_records(raw[file], "cpu-window", 2)
    runnable = [sample["running"] for sample in filter_by_kind(records, "sample")]
    return CpuLoad(
        warmup_s=float(records[0]["options"]["warmup_s"]),
        window_s=window.usage.seconds,
        pod_processes=statistics.median_low(counts["target"] for counts in runnable),
        neighbour_processes=statistics.median_low(counts["neighbour"] for counts in runnable),
    )


def _describe_cpu(attempts: Sequence[tuple[Shares, Raw]]) -> Iterator[str]:
    loads: list[CpuLoad] = []
    windows_per_pod: list[int] = []
    for shares, raw in attempts:
        for part in shares.rounds:
            loads += [_read_cpu_load(raw, window) for window in select_valid(part) if window]
            windows_per_pod += map(len, group_cores(part).values())
    if not loads:
        return
    cpus = _format_amount([shares.cpus for shares, _ in attempts], "CPU", "CPUs")
    own = _format_amount([load.pod_processes for load in loads], "busy process", "busy processes")
    competing = WHOLE.format([load.neighbour_processes for load in loads])
    yield f"On a node with {cpus}, one pod at a time ran {own} next to a neighbour pod that ran {competing}."
    has_several = any(shares.further for shares, _ in attempts)
    if has_several:
        yield "Only one of the neighbours existed at a time."
    warmup = _format_amount([load.warmup_s for load in loads], "s")
    duration = _format_amount([load.window_s for load in loads], "s")
    yield f"After a warm-up of {warmup}, the lab measured the pod's CPU usage from `cpu.stat` for {duration}."
    measurements = _format_amount(windows_per_pod, "valid measurement", "valid measurements")
    yield f"Each pod has {measurements} per version{' and neighbour' if has_several else ''}."


def _describe_eviction(attempts: Sequence[tuple[Evictions, Raw]]) -> Iterator[str]:
    repetitions: list[Repetition] = []
    repetitions_per_version: list[int] = []
    durations_s: list[float] = []
    thresholds: list[str] = []
    for evictions, raw in attempts:
        with_hog = []
        for repetition in evictions.repetitions:
            if repetition.pods and (seconds := _read_hog_seconds(raw, repetition)) is not None:
                with_hog.append(repetition)
                durations_s.append(seconds)
        repetitions += with_hog
        repetitions_per_version.append(len(with_hog))
        thresholds.append(_read_thresholds(raw))
    if not repetitions:
        return
    pods = _format_amount([len(repetition.pods) for repetition in repetitions], "pod", "pods")
    repeated = _format_amount(repetitions_per_version, "repetition", "repetitions")
    yield (
        f"In {repeated} per version, the lab started the {pods} below, and then filled the node's memory for "
        f"{_format_amount(durations_s, 's')} with the *hog*, a process outside all pods."
    )
    yield f"The kubelet's eviction threshold for `{SIGNAL}` was {' or '.join(dict.fromkeys(thresholds))}."
    yield _describe_available(repetitions)
    yield "A pod counts as evicted only if the kubelet's log says so."
    yield _describe_oom_kills(repetitions)


def _read_hog_seconds(raw: Raw, repetition: Repetition) -> float | None:
    """Return for how long the hog took memory, or None if it gave up before it began."""
    records = parse_records(raw[f"{repetition.repetition}-hog.jsonl"], "hog", 3, or_version=2)
    times = {record["kind"]: float(record["t"]) for record in records if record["kind"] in ("press", "release")}
    return times["release"] - times["press"] if len(times) == 2 else None


def _read_thresholds(raw: Raw) -> str:
    """Return the thresholds for ``memory.available`` as the kubelet reported them, such as ``2Gi (`evictionHard`)``."""
    try:
        config = json.loads(raw["configz.json"])["kubeletconfig"]
    except KeyError, ValueError:
        return "not recorded"
    texts = []
    for setting in ("evictionHard", "evictionSoft"):
        value = get_mapping(config, setting).get(SIGNAL)
        if value is None or value in DISABLED:
            continue
        amount = f"{value} of the node's memory" if value.endswith("%") else value
        grace = get_mapping(config, f"{setting}GracePeriod").get(SIGNAL)
        texts.append(f"{amount} (`{setting}`, with a grace period of {grace})" if grace else f"{amount} (`{setting}`)")
    return join_with_and(texts) if texts else "not set"


def _describe_available(repetitions: Sequence[Repetition]) -> str:
    medians_mib = [repetition.held_mib for repetition in repetitions if repetition.held_mib is not None]
    if not medians_mib:
        return "How much memory the hog left available is unknown."
    unknown = len(repetitions) - len(medians_mib)
    gap = f"; for {count(unknown, 'repetition')} that figure is unknown" if unknown else ""
    return f"The hog left {_format_amount(medians_mib, 'MiB')} available (a repetition's median `MemAvailable`){gap}."


def _describe_oom_kills(repetitions: Sequence[Repetition]) -> str:
    kills = [repetition.oom_kills for repetition in repetitions]
    results = []
    if with_kill := sum(1 for number in kills if number):
        results.append(f"show one or more in {count(with_kill, 'repetition')}")
    if unknown := kills.count(None):
        results.append(f"are incomplete for {count(unknown, 'repetition')}")
    result = " and ".join(results) or "show none"
    return f"OOM kills are read from the kernel's log and its `oom_kill` counters, which {result}."


_DESCRIBERS: Mapping[str, Callable[[Sequence[tuple[Any, Raw]]], Iterator[str]]] = {
    "cpu": _describe_cpu,
    "eviction": _describe_eviction,
}
