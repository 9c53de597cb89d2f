"""The chart of the cpu stage."""

import textwrap
from collections.abc import Sequence
from typing import Any

from lab.core.formatting import format_percent
from lab.stages.common.values.tables import Columns, Labels, label_pods
from lab.stages.cpu.observation import Shares, compute_ratio, group_cores, read_request

MARKERS = "oDs^v"
NEIGHBOUR_CHARS = 40


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Plot the CPU cores that each pod received, with a point for each repetition.

    Each combination of Kubernetes version and feature gates gets a row, and several neighbours each get a group of
    rows. Dashed lines mark the CPU requests. The last pod's usage relative to the baseline pod is written on the right.
    """
    rows = _list_rows(columns, labels)
    cells = [shares for _, shares in rows if shares]
    pods = dict(label_pods(dict.fromkeys(name for shares in cells for name in shares.compare), labels))
    requests = _list_requests(cells)
    for request in requests:
        axes.axvline(request, color="C6", linestyle="--", linewidth=1, zorder=0)
    right = max(requests, default=0.0)
    for y, (label, shares) in enumerate(rows):
        if shares is None:
            axes.annotate(label, (0.01, y), xycoords=("axes fraction", "data"), va="center", fontweight="bold")
            continue
        _draw_cell(axes, y, shares, pods, has_legend=shares is cells[0])
        right = max([right, *_list_points(shares)])
    axes.set_yticks(range(len(rows)), [label if shares else "" for label, shares in rows])
    caption = "CPU cores received, one point per repetition"
    if requests:
        caption += "; dashed: requested"
    if len(pods) > 1:
        caption += "; on the right: the ratio to the first pod"
    width = right * 1.05 if right else 1
    axes.set(xlim=(0, width), ylim=(len(rows) - 0.5, -0.5), xlabel=caption)
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(axis="x", alpha=0.3)
    axes.legend(loc="lower center", bbox_to_anchor=(0.5, 1.0), ncols=len(pods), frameon=False)


def _list_rows(columns: Columns, labels: Labels) -> list[tuple[str, Shares | None]]:
    """Return the label and the values of each row. The heading of a group has no values."""
    rows: list[tuple[str, Shares | None]] = []
    for rounds in zip(*(shares.rounds for _, shares in columns), strict=True):
        if rounds[0].is_one_of_several:
            heading = f"Neighbour: {labels.get(rounds[0].neighbour, rounds[0].neighbour)}"
            rows.append((textwrap.fill(heading, NEIGHBOUR_CHARS), None))
        rows += [(version, shares) for (version, _), shares in zip(columns, rounds, strict=True)]
    return rows


def _list_requests(cells: Sequence[Shares]) -> list[float]:
    """Return the distinct CPU requests of the measured pods, in cores and in ascending order."""
    return sorted({request for shares in cells for name in shares.compare if (request := read_request(shares, name))})


def _list_points(shares: Shares) -> list[float]:
    return [point for cores in group_cores(shares).values() for point in cores]


def _draw_cell(axes: Any, y: int, shares: Shares, pods: Labels, *, has_legend: bool) -> None:
    if points := _list_points(shares):
        axes.plot([min(points), max(points)], [y, y], color="C7", alpha=0.4, lw=4, zorder=1)
    received = group_cores(shares)
    for name, cores in received.items():
        # The baseline gets the first colour of the palette.
        index = list(pods).index(name)
        marker = MARKERS[index % len(MARKERS)]
        label = pods[name] if has_legend else None
        axes.plot(cores, [y] * len(cores), linestyle="none", label=label, color=f"C{index}", marker=marker)
    ratio = compute_ratio(shares)
    if ratio is not None and len(received) > 1:
        axes.annotate(format_percent(ratio), (1.02, y), xycoords=("axes fraction", "data"), va="center")
