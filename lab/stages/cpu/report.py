"""The tables, notes and chart of the cpu stage."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from typing import Any

from lab.core.formatting import count
from lab.rules import cgroups
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.pods import compute_pod_request
from lab.stages.common.other_work.contention import summarize_load
from lab.stages.common.values.tables import (
    UNKNOWN,
    Columns,
    Entry,
    Labels,
    Measurement,
    Table,
    TableSubject,
    Tone,
    format_range,
    label_pods,
)
from lab.stages.cpu import steal
from lab.stages.cpu.observation import (
    Shares,
    compute_ratio,
    group_cores,
    is_complete,
    list_valid,
    select_valid,
)
from lab.stages.cpu.window import MIN_BUSY, WindowUsage
from lab.stages.qos_class import choose_tone

RELATIVE_NOISE = 0.15
LEAST_NOISE = 0.04
"""Two CPU figures that differ by no more than this, such as 0.50 and 0.53 cores, always count as equal in reports.

If the figures of two Kubernetes versions count as equal, a report shows them as one range.
"""
WEIGHTS_CAPTION = (
    "The weights while each pod ran next to the neighbour. "
    "The kernel divides the CPU between the QoS slices and the Guaranteed pods first, and then within a slice"
)
MARKERS = "oDs^v"


def tables(shares: Shares, labels: Labels) -> list[Table]:
    """Return four tables: requested and received CPU, ``cpu.weight`` values, exact figures, and diagnostics."""
    return [
        _compare_with_requests(shares, labels),
        _list_weights(shares, labels),
        _list_exact_shares(shares, labels),
        Table.from_diagnostics(_summarize_windows(shares)),
    ]


def _compare_with_requests(shares: Shares, labels: Labels) -> Table:
    entries = []
    has_result = is_complete(shares)
    for name, cores in group_cores(shares).items():
        row = (labels.get(name, name),)
        request = _read_request(shares, name)
        received = _measure_share(statistics.median(cores), "{:.3f}", "cores") if has_result else None
        entries += [
            Entry(row, format_range([request], "{:.2f} cores"), "Requested"),
            Entry.from_measurement(row, received, "Received", _choose_tone(shares, name), _name_cores(name)),
        ]
    if len(shares.compare) > 1:
        last = shares.compare[-1]
        position = "second" if len(shares.compare) == 2 else "last"
        row = (f"{position} pod relative to the first",)
        ratio = compute_ratio(shares)
        relative = None if ratio is None else _measure_share(ratio, "{:.1%}")
        entries += [
            Entry(row, "", "Requested"),
            Entry.from_measurement(row, relative, "Received", _choose_tone(shares, last), _name_ratio(last)),
        ]
    return Table(("Pod",), entries, caption="The received CPU is the median of a version's repetitions")


def _name_cores(pod: str) -> TableSubject:
    return TableSubject(pod, "CPU received", "{:.3f}")


def _name_ratio(pod: str) -> TableSubject:
    return TableSubject(pod, "CPU against the first pod", "{:.1%}")


def _measure_share(value: float, template: str, unit: str = "") -> Measurement:
    tolerance = max(LEAST_NOISE, value * RELATIVE_NOISE)
    return Measurement(value=value, tolerance=tolerance, template=template, unit=unit)


def _read_request(shares: Shares, pod: str) -> float | None:
    """Return the cores that a pod requests, or None if it never ran."""
    spec = shares.specs.get(pod)
    if spec is None:
        return None
    request = compute_pod_request(read_pod(spec), "cpu", parse_resource_list(spec, "overhead"))
    return float(request)


def _choose_tone(shares: Shares, pod: str) -> Tone:
    windows = list_valid(shares, pod)
    return choose_tone(windows[0].usage.target_class, shares.specs.get(pod)) if windows else ""


def _list_weights(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name in shares.compare:
        label = labels.get(name, name)
        usages = [window.usage for window in list_valid(shares, name)]
        target_class = usages[0].target_class if usages else None
        neighbour_class = usages[0].neighbour_class if usages else None
        tone = _choose_tone(shares, name)
        entries += [
            Entry((label, "its slice"), _format_slice_weight(usages, target_class), tone=tone),
            Entry((label, "the neighbour's slice"), _format_slice_weight(usages, neighbour_class)),
            Entry((label, "its pod cgroup"), _format_weight(usages, "target-pod"), tone=tone),
            Entry((label, "the neighbour's pod cgroup"), _format_weight(usages, "neighbour-pod")),
        ]
    return Table(("Pod", "cpu.weight of"), entries, "explanation", caption=WEIGHTS_CAPTION)


def _format_slice_weight(usages: Sequence[WindowUsage], qos: str | None) -> str:
    if qos is None:
        return UNKNOWN
    if qos == cgroups.GUARANTEED:
        return "none: the pod competes with the slices"
    name = qos.lower()
    weight = _format_weight(usages, name)
    return UNKNOWN if weight == UNKNOWN else f"{weight} ({name})"


def _format_weight(usages: Sequence[WindowUsage], cgroup: str) -> str:
    texts = [usage.weights.get(cgroup) for usage in usages]
    weights = [float(text) for text in texts if text is not None]
    return format_range(weights, "{:.0f}")


def _list_exact_shares(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name, cores in group_cores(shares).items():
        median = statistics.median(cores) if cores else None
        label = labels.get(name, name)
        by_weight = compute_share_by_weight(shares, name)
        entries += [
            Entry((label, "cores received, median"), format_range([median], "{:.3f}"), subject=_name_cores(name)),
            Entry((label, "cores received, range"), format_range(cores, "{:.3f}")),
            Entry((label, "cores by cpu.weight alone"), format_range([by_weight], "{:.3f}")),
        ]
        if name == shares.compare[-1] and len(shares.compare) > 1:
            ratio = format_range([compute_ratio(shares)], "{:.1%}")
            entries.append(Entry((label, "relative to the first pod"), ratio, subject=_name_ratio(name)))
    return Table(("Pod", "CPU"), entries, "details")


def _summarize_windows(shares: Shares) -> dict[str, str]:
    usages = [window.usage for window in select_valid(shares) if window is not None]
    outside_pods = [usage.outside_pods for usage in usages]
    stolen = [usage.steal for usage in usages]
    loads = [usage.machine_load for usage in usages if usage.machine_load is not None]
    return {
        "valid windows": f"{len(usages)} of {len(shares.turns)}",
        "order of the pods": f"random, seed {shares.seed}" if shares.order == "random" else shares.order,
        "neighbour (cores)": _format_cores(usages, ["neighbour-pod"]),
        "node: system and user slices (cores)": _format_cores(usages, ["system", "user"]),
        "node: all load outside the pods (cores)": format_range(outside_pods, "{:.2f}"),
        "node: CPU steal time": format_range(stolen, "{:.1%}"),
        **summarize_load(loads),
    }


def _format_cores(usages: Sequence[WindowUsage], names: Sequence[str]) -> str:
    """Sum the CPU usage of the named cgroups per measurement, and format the lowest and highest sum: ``0.02-0.05``."""
    totals = []
    for usage in usages:
        readings = [usage.cores.get(name) for name in names]
        known = [cores for cores in readings if cores is not None]
        if known:
            totals.append(sum(known))
    return format_range(totals, "{:.2f}")


def list_rival_weights(usage: WindowUsage) -> list[tuple[str, str | None]]:
    """Return (cgroup, ``cpu.weight``) for the two cgroups that competed in a CPU measurement, the measured pod's first.

    If both pods have the same QoS class, the pod cgroups compete: ``[("target-pod", "20"), ("neighbour-pod", "39")]``.
    Otherwise the QoS slices compete, such as ``besteffort`` and ``burstable``. A Guaranteed pod has no QoS slice, so
    its pod cgroup competes directly with the other pod's slice.
    """
    rivals = []
    for pod, qos in (("target-pod", usage.target_class), ("neighbour-pod", usage.neighbour_class)):
        competes_itself = usage.target_class == usage.neighbour_class or qos == cgroups.GUARANTEED
        cgroup = pod if competes_itself else str(qos).lower()
        rivals.append((cgroup, usage.weights.get(cgroup)))
    return rivals


def compute_share_by_weight(shares: Shares, pod: str) -> float | None:
    """Return the cores that ``cpu.weight`` alone would give a pod, if it and the competing pod could use every CPU.

    For example, weights of 20 and 60 on a node with two CPUs give the pod 0.5 cores.
    """
    window = next(iter(list_valid(shares, pod)), None)
    if window is None or None in (window.usage.target_class, window.usage.neighbour_class):
        return None
    (_, weight), (_, rival_weight) = list_rival_weights(window.usage)
    if weight is None or rival_weight is None:
        return None
    return shares.cpus * float(weight) / (float(weight) + float(rival_weight))


def notes(shares: Shares, labels: Labels) -> list[str]:
    """Return the report's notes on idle CPUs, invalid measurements and CPU steal time, if there were any."""
    return [note for note in (_describe_idle(shares), _describe_invalid(shares), steal.write_note(shares)) if note]


def _describe_idle(shares: Shares) -> str:
    busy = [window.usage.busy for window in select_valid(shares) if window]
    if min(busy, default=1.0) >= MIN_BUSY:
        return ""
    return f"the loads kept the node's CPUs only {format_range(busy, '{:.0%}')} busy, so the pods may not have competed"


def _describe_invalid(shares: Shares) -> str:
    """Return a note that counts the invalid CPU measurements and gives an example cause; empty if all were valid."""
    invalid = [window for window in shares.windows if window.problems and window.number]
    if not invalid:
        return ""
    example = max(invalid, key=lambda window: window.number or 0)
    fate = "measured again" if is_complete(shares) else "discarded"
    verb = "was" if len(invalid) == 1 else "were"
    subject = "as" if len(invalid) == 1 else "one of them as"
    return f"{count(len(invalid), 'invalid window')} {verb} {fate}, {subject} {' and '.join(example.problems)}"


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Plot the CPU cores that each pod received, with a point for each repetition.

    Each combination of Kubernetes version and feature gates gets a row. Dashed lines mark the CPU requests. The last
    pod's usage relative to the baseline pod is written on the right.
    """
    cells = [shares for _, shares in columns]
    names: list[str] = []
    for shares in cells:
        names += shares.compare
    pods = dict(label_pods(dict.fromkeys(names), labels))
    requests = _list_requests(cells)
    for request in requests:
        axes.axvline(request, color="C6", linestyle="--", linewidth=1, zorder=0)
    right = max(requests, default=0.0)
    for y, shares in enumerate(cells):
        _draw_cell(axes, y, shares, pods)
        right = max([right, *_list_points(shares)])
    axes.set_yticks(range(len(columns)), [label for label, _ in columns])
    caption = "CPU cores received, one point per repetition"
    if requests:
        caption += "; dashed: requested"
    if len(pods) > 1:
        caption += "; on the right: the ratio to the first pod"
    width = right * 1.05 if right else 1
    axes.set(xlim=(0, width), ylim=(len(columns) - 0.5, -0.5), xlabel=caption)
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(axis="x", alpha=0.3)
    axes.legend(loc="lower center", bbox_to_anchor=(0.5, 1.0), ncols=len(pods), frameon=False)


def _list_requests(cells: Sequence[Shares]) -> list[float]:
    """Return the distinct CPU requests of the measured pods, in cores and in ascending order."""
    requests = set()
    for shares in cells:
        for name in shares.compare:
            if request := _read_request(shares, name):
                requests.add(request)
    return sorted(requests)


def _list_points(shares: Shares) -> list[float]:
    points = []
    for cores in group_cores(shares).values():
        points += cores
    return points


def _draw_cell(axes: Any, y: int, shares: Shares, pods: Labels) -> None:
    if points := _list_points(shares):
        axes.plot([min(points), max(points)], [y, y], color="C7", alpha=0.4, lw=4, zorder=1)
    received = group_cores(shares)
    for name, cores in received.items():
        # The baseline gets the first colour of the palette.
        index = list(pods).index(name)
        marker = MARKERS[index % len(MARKERS)]
        label = pods[name] if y == 0 else None
        axes.plot(cores, [y] * len(cores), linestyle="none", label=label, color=f"C{index}", marker=marker)
    ratio = compute_ratio(shares)
    if ratio is not None and len(received) > 1:
        axes.annotate(f"{ratio:.1%}", (1.02, y), xycoords=("axes fraction", "data"), va="center")
