"""The tables and notes of the eviction stage."""

import dataclasses
import statistics
from collections.abc import Sequence

from lab.core.formatting import MIB, format_mib
from lab.rules import ranking
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.ranking import RankedPod
from lab.stages.common.values.notes import Note
from lab.stages.common.values.tables import (
    TENTHS,
    UNKNOWN,
    WHOLE,
    Entry,
    Labels,
    Measurement,
    Notation,
    Table,
    TableSubject,
    format_known,
    format_range,
)
from lab.stages.eviction.observation import Evictions
from lab.stages.eviction.repetition import Repetition

USAGE_NOISE_MIB = 6
"""Reports merge a pod's working sets on two Kubernetes versions into one range if they differ by no more than this."""
SPARED = "spared"
TIMES_CAPTION = "The times depend on the machine, on the eviction threshold and on how fast the hog allocates"


def tables(evictions: Evictions, labels: Labels) -> list[Table]:
    """Return the tables of the eviction stage: memory usage and requests, measured and predicted order, and times."""
    evictions = _sort_by_eviction(evictions)
    pods = _compute_median_pods(evictions.repetitions)
    evictable = [pod for pod in pods if not _is_spared(evictions, pod.name)]
    return [
        _compare_with_requests(evictions, pods, labels),
        _list_predictions(evictions, evictable, labels),
        _list_fitting_models(evictions, evictable),
        _list_times(evictions.repetitions),
        Table.from_diagnostics(_summarize_repetitions(evictions.repetitions)),
    ]


def _sort_by_eviction(evictions: Evictions) -> Evictions:
    """Sort the pods by their position in the first repetition that has an order. Those without one come last."""
    order = next((entry.order for entry in evictions.repetitions if entry.order), ())
    positions = {short: position for position, short in enumerate(order)}
    pods = sorted(evictions.pods.items(), key=lambda pod: positions.get(pod[1], len(order)))
    return dataclasses.replace(evictions, pods=dict(pods))


def _is_spared(evictions: Evictions, pod: str) -> bool:
    return any(pod in entry.spared for entry in evictions.repetitions)


def _compute_median_pods(repetitions: Sequence[Repetition]) -> list[RankedPod]:
    """Return the pods, each with its median working set over the repetitions.

    The size is rounded to whole MiB, so that a few pages do not decide the predicted eviction order.
    """
    measured = [entry for entry in repetitions if entry.pods]
    if not measured:
        return []
    pods = []
    for pod in measured[0].pods:
        usage_mib = statistics.median_low(entry.working_sets_mib[pod.name] for entry in measured)
        pods.append(dataclasses.replace(pod, usage_bytes=usage_mib * MIB))
    return pods


def _compare_with_requests(evictions: Evictions, pods: Sequence[RankedPod], labels: Labels) -> Table:
    by_name = {pod.name: pod for pod in pods}
    entries = []
    for name, short in evictions.pods.items():
        row = (labels.get(name, name),)
        positions = _format_positions(evictions, short)
        entries.append(Entry(row, positions, "Evicted as number", subject=TableSubject(name, "evicted as number")))
        entries += _describe_pod(row, name, by_name.get(short))
    return Table(("Pod",), entries, caption="Usage is the working set before the memory pressure")


def _describe_pod(row: tuple[str], name: str, pod: RankedPod | None) -> list[Entry]:
    if pod is None:
        titles = ("QoS class", "Memory request", "Memory usage", "Usage minus request")
        return [Entry(row, UNKNOWN, title) for title in titles]
    usage = Measurement(value=pod.usage_bytes / MIB, tolerance=USAGE_NOISE_MIB, notation=WHOLE, unit="MiB")
    excess = dataclasses.replace(
        usage, value=round(pod.above_request_bytes / MIB), notation=Notation(decimals=0, has_sign=True)
    )
    has_wrong_class = pod.qos == BEST_EFFORT and pod.memory_request_bytes > 0
    return [
        Entry(row, pod.qos, "QoS class", "bad-if-changed" if has_wrong_class else ""),
        Entry(row, str(pod.priority), "Priority", is_default=pod.priority == 0),
        Entry(row, format_mib(pod.memory_request_bytes), "Memory request"),
        Entry.from_measurement(row, usage, "Memory usage", subject=TableSubject(name, "working set")),
        Entry.from_measurement(row, excess, "Usage minus request"),
    ]


def _format_positions(evictions: Evictions, pod: str) -> str:
    texts = []
    for entry in evictions.repetitions:
        position = entry.order.index(pod) + 1 if entry.order and pod in entry.order else None
        text = SPARED if pod in entry.spared else format_known(position)
        if text not in texts:
            texts.append(text)
    return " or ".join(texts)


def _list_predictions(evictions: Evictions, pods: Sequence[RankedPod], labels: Labels) -> Table:
    entries = []
    for name, short in evictions.pods.items():
        row = (labels.get(name, name),)
        for model in ranking.select_applicable_models(pods).values():
            predicted = SPARED
            if not _is_spared(evictions, short):
                allowed = ranking.list_positions(short, model.rank(pods))
                predicted = format_range(allowed, WHOLE)
            entries.append(Entry(row, predicted, f"Predicted by {model.title}"))
    return Table(("Pod",), entries, "explanation", caption="The position that each ranking model predicts")


def _list_fitting_models(evictions: Evictions, pods: Sequence[RankedPod]) -> Table:
    fitting = evictions.models
    texts = {}
    for name, model in ranking.select_applicable_models(pods).items():
        answer = UNKNOWN
        if fitting is not None:
            answer = "yes" if name in fitting else "no"
        texts[f"The order fits {model.title} (`{name}`)"] = answer
    texts["Repetitions"] = str(len(evictions.repetitions))
    entries = [Entry((name,), text) for name, text in texts.items()]
    kills = format_known(evictions.oom_kills)
    entries.append(Entry(("Kernel OOM kills",), kills, subject=TableSubject("", "kills by the kernel")))
    return Table(("Result",), entries, "details")


def _list_times(repetitions: Sequence[Repetition]) -> Table:
    first = [entry.evicted[0] for entry in repetitions if entry.evicted]
    last = [entry.evicted[-1] for entry in repetitions if entry.evicted]
    gaps_s = []
    for entry in repetitions:
        gaps_s += entry.gaps_s
    reclaim = format_range([entry.first_reclaim_s for entry in repetitions])
    end = format_range([eviction.after_s for eviction in last])
    available = format_range([eviction.available_mib for eviction in first], WHOLE)
    reclaim_subject = TableSubject("", "first reclaim after", TENTHS)
    end_subject = TableSubject(last[0].pod, "evicted after", TENTHS) if last else None
    available_subject = TableSubject(first[0].pod, "available when evicted") if first else None
    entries = [
        Entry(("first reclaim (s after the hog started)",), reclaim, subject=reclaim_subject, is_time=True),
        Entry(("first eviction (s)",), format_range([eviction.after_s for eviction in first]), is_time=True),
        Entry(("last eviction (s)",), end, subject=end_subject, is_time=True),
        Entry(("between evictions (s)",), format_range(gaps_s), is_time=True),
        Entry(("memory.available at the first eviction (MiB)",), available, subject=available_subject),
    ]
    if all(entry.order == () for entry in repetitions):
        # Every pod was spared, so only the first reclaim has a time.
        del entries[1:]
    return Table(("Timing",), entries, "details", caption=TIMES_CAPTION)


def _summarize_repetitions(entries: Sequence[Repetition]) -> dict[str, str]:
    has_decided = any(entry.evicted or entry.spared for entry in entries)
    slow_kills = 0
    ranked: set[str] = set()
    spared: set[str] = set()
    for entry in entries:
        slow_kills += len(entry.slow_kills)
        ranked.update(entry.ranked_critical)
        spared.update(entry.refused_critical)
    no_pods = "none" if has_decided else UNKNOWN
    return {
        "kills that timed out, dated by their cleanup": format_known(slow_kills if has_decided else None),
        "MemAvailable after the first eviction, median (MiB)": format_range(
            [entry.held_mib for entry in entries], WHOLE
        ),
        "critical pods ranked": ", ".join(sorted(ranked)) or no_pods,
        "critical pods spared": ", ".join(sorted(spared)) or no_pods,
    }


def notes(evictions: Evictions, labels: Labels) -> list[Note]:
    """Return a note for each critical pod that the kubelet refused to evict, and for each problem of a repetition."""
    lines = []
    for name, short in evictions.pods.items():
        if _is_spared(evictions, short):
            lines.append(Note(labels.get(name, name), "the kubelet refused to evict this pod, because it is critical"))
    for entry in evictions.repetitions:
        # The error of the stage explains a repetition that never began.
        if entry.pods:
            lines += [Note(f"repetition {entry.repetition}", problem) for problem in entry.problems]
    return lines


def remarks(evictions: Evictions) -> list[Note]:
    """Return a note for each repetition in which the eviction order cannot show how the kubelet ranks pods."""
    undecided = [entry for entry in evictions.repetitions if entry.undecided]
    return [
        Note(f"repetition {entry.repetition}", f"the ranking model cannot be determined: {entry.undecided}")
        for entry in undecided
    ]
