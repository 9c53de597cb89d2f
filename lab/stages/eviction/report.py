"""The tables, notes and values of the eviction stage."""

from __future__ import annotations

import dataclasses
import statistics
from collections.abc import Iterable, Iterator, Mapping, Sequence

from lab.core.formatting import MIB
from lab.rules import ranking
from lab.stages.common.contract import (
    UNKNOWN,
    Entry,
    Labels,
    Table,
    Tone,
    Value,
    format_known,
    format_range,
)
from lab.stages.eviction.observation import Evictions, view
from lab.stages.eviction.repetition import Repetition


def tables(evictions: Evictions, labels: Labels) -> list[Table]:
    """Return the position of every pod next to the prediction of every rule, which rules fit, and the timing."""
    repetitions, combined = evictions.repetitions, view(evictions)
    # Predictions follow from the working sets as they are shown, so that a few pages do not decide a tie.
    measured = next((entry.pods for entry in repetitions if entry.pods), ())
    sizes = {
        pod.name: statistics.median_low(entry.working_sets_mib[pod.name] for entry in repetitions if entry.pods)
        for pod in measured
    }
    pods = [dataclasses.replace(pod, usage_bytes=sizes[pod.name] * MIB) for pod in measured]
    models = ranking.select_applicable_models(pods)
    entries = []
    for name, short in evictions.pods.items():
        row = (labels.get(name, name),)
        requests = [pod.memory_request_bytes / MIB for pod in pods if pod.name == short]
        places = [entry.order.index(short) + 1 if entry.order else None for entry in repetitions]
        entries += [
            Entry(row, format_range(requests, "{:g} MiB"), "Request"),
            Entry(row, format_range([sizes.get(short)], "{} MiB"), "Working set"),
            Entry(row, " or ".join(dict.fromkeys(map(format_known, places))), "Evicted as number"),
        ]
        for model in models.values():
            allowed = ranking.list_positions(short, model.rank(pods))
            tone: Tone = "" if None in places else "good" if set(places) <= set(allowed) else "bad"
            entries.append(Entry(row, format_range(allowed, "{}"), f"Predicted by {model.title}", tone))
    fitting = combined["models"]
    checks = {
        f"The order fits {model.title} (`{name}`)": UNKNOWN if fitting is None else "yes" if name in fitting else "no"
        for name, model in models.items()
    }
    checks |= {"Repetitions": str(len(repetitions)), "Kernel OOM kills": format_known(combined["oom_kills"])}
    return [
        Table(("Pod",), entries),
        Table(("Result",), [Entry((name,), text) for name, text in checks.items()]),
        Table.from_diagnostics(_summarize_repetitions(repetitions)),
    ]


def _summarize_repetitions(entries: Sequence[Repetition]) -> dict[str, str]:
    evicted = [entry.evicted for entry in entries if entry.evicted]

    def join(names: Iterable[str]) -> str:
        return ", ".join(sorted(set(names))) or ("none" if evicted else UNKNOWN)

    return {
        "first reclaim (s after the hog started)": format_range([entry.first_reclaim_s for entry in entries]),
        "first eviction (s)": format_range([pods[0].after_s for pods in evicted]),
        "last eviction (s)": format_range([pods[-1].after_s for pods in evicted]),
        "between evictions (s)": format_range([gap for entry in entries for gap in entry.gaps_s]),
        "kills that timed out, dated by their cleanup": format_known(
            sum(len(entry.slow_kills) for entry in entries) if evicted else None
        ),
        "memory.available at the first eviction (MiB)": format_range(
            [pods[0].available_mib for pods in evicted], "{:.0f}"
        ),
        "MemAvailable after it, median (MiB)": format_range([entry.held_mib for entry in entries], "{:.0f}"),
        "critical pods ranked": join(pod for entry in entries for pod in entry.ranked_critical),
        "critical pods spared": join(pod for entry in entries for pod in entry.refused_critical),
    }


def notes(evictions: Evictions, labels: Labels) -> list[str]:
    """List the problems of every repetition."""
    lines = []
    for entry in evictions.repetitions:
        undecided = [f"the ranking model cannot be determined: {entry.undecided}"] if entry.undecided else []
        lines += [f"repetition {entry.repetition}: {text}" for text in (*undecided, *entry.problems)]
    return lines


def values(evictions: Evictions) -> list[Value]:
    """Return the position, time and available memory of every eviction, the working sets and the OOM kills."""
    return [
        Value(pod=pod, quantity=quantity, value=value, unit=unit, repetition=entry.repetition, source=source)
        for entry in evictions.repetitions
        for pod, quantity, value, unit, source in _iter_values(entry, evictions.pods)
    ]


def _iter_values(entry: Repetition, pods: Mapping[str, str]) -> Iterator[tuple[str, str, float | None, str, str]]:
    positions = {eviction.pod: (position, eviction) for position, eviction in enumerate(entry.evicted, start=1)}
    for name, short in pods.items():
        position, eviction = positions.get(name, (None, None))
        source = f"{entry.repetition}-kubelet.log:{eviction.line}" if eviction else ""
        yield name, "evicted as number", position, "", source
        yield name, "evicted after", eviction.after_s if eviction else None, "s", source
        yield name, "available when evicted", eviction.available_mib if eviction else None, "MiB", source
        yield name, "working set", entry.working_sets_mib.get(short), "MiB", ""
    yield "", "first reclaim after", entry.first_reclaim_s, "s", ""
    yield "", "kills by the kernel", entry.oom_kills, "", ""
