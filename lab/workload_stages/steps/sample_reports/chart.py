"""Draw memory and CPU against time. Each version has its own time axis, because its node may have been busier."""

import math
import textwrap
from collections.abc import Sequence, Set
from dataclasses import dataclass
from itertools import batched, groupby
from typing import Any

from lab.core.formatting import format_number
from lab.core.sampled_quantities import (
    CORES,
    CPU_LIMIT,
    MEMORY_CURRENT,
    MEMORY_HIGH,
    MEMORY_MAX,
    RATE_LISTS,
    WORKING_SET,
    SampledQuantity,
)
from lab.core.texts import printable
from lab.stages.common.values.tables import Columns, Labels
from lab.workload_stages.pod_history.timeline import Event, Kind, Limit
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.report import find_origin
from lab.workload_stages.steps.sample_reports import series as lines
from lab.workload_stages.steps.sample_reports.series import Line, Series
from lab.workload_stages.steps.samples.parser import StepSamples
from lab.workload_stages.steps.samples.values import UNREPRESENTATIVE_CPU

COLOURS = 6
"""Further series get panels of their own, so that no two lines of a panel share a colour."""
NEUTRAL = "C6"
MEMORY_INCHES = 2.0
CPU_INCHES = 0.75
AROUND_INCHES = 1.0
"""The height of a version's title, its step names and its time axis."""
LINE_INCHES = 0.24
CHARACTER_INCHES = 0.085
AXIS_INCHES = 0.9
"""The width of the labels on the left."""
MOST_NAME_LINES = 2
LEAST_CORES = 0.1
"""A pod that stays below this is idle. The CPU axis reaches at least this far, so that it also looks idle."""
USAGE: dict[str, Any] = {"lw": 2.2}
WITH_CACHE: dict[str, Any] = {"lw": 1.4, "linestyle": ":"}
THROTTLING: dict[str, Any] = {"lw": 1.0, "linestyle": "-.", "drawstyle": "steps-post"}
MARKERS = {
    Kind.OOM_KILL: "X",
    Kind.PROBE_KILL: "P",
    Kind.EVICTING: "v",
    Kind.RESIZE_PENDING: "s",
    Kind.RESIZE_FAILED: "D",
    Kind.RESIZED: "o",
}
RESIZES = (Kind.RESIZE_PENDING, Kind.RESIZE_FAILED, Kind.RESIZED)

type LegendKeys = list[tuple[str, dict[str, Any]]]
"""The label and the style of each entry of a legend."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Panel:
    """The axes of one version, and what they show. Times are drawn as seconds since ``origin_s``."""

    memory: Any
    cpu: Any | None
    origin_s: float
    steps: Sequence[StepSamples]
    events: Sequence[Event]

    def list_axes(self) -> list[tuple[Any, SampledQuantity, SampledQuantity]]:
        """Return each of the axes with the usage and the limit that it shows."""
        memory = (self.memory, WORKING_SET, MEMORY_MAX)
        return [memory] if self.cpu is None else [memory, (self.cpu, CORES, CPU_LIMIT)]

    def plot(self, axes: Any, line: Line, **style: Any) -> None:
        """Draw a line in one of the axes."""
        axes.plot([time_s - self.origin_s for time_s, _ in line], [value for _, value in line], **style)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Trace:
    """The memory or the CPU of one series."""

    axes: Any
    series: Series
    colour: str
    usage: Line
    limit: Line


def has_samples(results: StepResults) -> bool:
    """Return whether an attempt has anything to draw."""
    return any(step.node for _, step in lines.list_sampled_steps(results))


def draw(figure: Any, columns: Columns, labels: Labels, claimed: Set[str]) -> float:
    """Draw a panel for each version, and return the height of the figure in inches."""
    attempts = [results for _, results in columns]
    pods, omission = lines.choose_pods(attempts, labels, claimed)
    groups = list(batched(lines.list_series(attempts, pods, labels), COLOURS, strict=False)) or [()]
    width = figure.get_figwidth()
    characters = int(width / CHARACTER_INCHES)
    has_cpu = _has_cpu_panels(attempts, claimed)
    axes_inches = [MEMORY_INCHES, CPU_INCHES] if has_cpu else [MEMORY_INCHES]
    legends = [_list_keys(group, attempts, has_cpu=has_cpu) for group in groups]
    legend_inches = [LINE_INCHES * (1 + _count_legend_rows(keys, characters)) for keys in legends]
    heights = [inches + len(columns) * (sum(axes_inches) + AROUND_INCHES) for inches in legend_inches]
    numbered = _list_numbered_steps(attempts, width)
    caption = textwrap.wrap(printable(_write_caption(attempts, numbered, omission, has_cpu=has_cpu)), characters)
    heights.append(LINE_INCHES * len(caption))
    *parts, foot = figure.subfigures(len(heights), height_ratios=heights)
    for part, group, keys in zip(parts, groups, legends, strict=True):
        _draw_versions(part, columns, group, numbered, axes_inches)
        _draw_legend(part, keys, characters)
    foot.text(0.01, 1, "\n".join(caption), va="top", size="small", color="#555555")
    return sum(heights)


def _has_cpu_panels(attempts: Sequence[StepResults], claimed: Set[str]) -> bool:
    """The first step does not count, because most containers are busy while they start."""
    if not claimed.isdisjoint(RATE_LISTS):
        return True
    later = [samples for results in attempts for step, samples in lines.list_sampled_steps(results) if step.number > 1]
    usage = (lines.trace([step], *cgroup, CORES) for step in later for cgroup in step.cgroups)
    return any(cores > LEAST_CORES for line in usage for _, cores in line)


def _draw_versions(
    figure: Any, columns: Columns, group: Sequence[Series], numbered: Set[str], axes_inches: list[float]
) -> None:
    """``axes_inches`` has the height of the memory axes, and then that of the CPU axes, if there are any."""
    per_version = len(axes_inches)
    grid = figure.subplots(per_version * len(columns), height_ratios=axes_inches * len(columns), squeeze=False)[:, 0]
    for (version, results), (memory, *below) in zip(columns, batched(grid, per_version, strict=True), strict=True):
        cpu = below[0] if below else None
        steps = [step for _, step in lines.list_sampled_steps(results)]
        panel = _Panel(memory=memory, cpu=cpu, origin_s=find_origin(results), steps=steps, events=_list_events(results))
        name_lines = _draw_steps(panel, results, numbered, figure.figure.get_figwidth())
        memory.set_title(version, loc="left", weight="bold", size="medium", pad=8 + 13 * name_lines)
        for position, series in enumerate(group):
            _draw_series(panel, series, position)
            panel.plot(memory, lines.trace_memory_high(results, series), color=f"C{position}", **THROTTLING)
        _draw_events(panel, group)
        period = (steps[0].start_s - panel.origin_s, steps[-1].end_s - panel.origin_s)
        memory.set(ylabel="Memory (MiB)", xlim=period)
        if cpu:
            memory.tick_params(labelbottom=False)
            cpu.set(ylabel="CPU (cores)", xlim=period)
            _label_starvation(cpu, panel, group)
        (cpu or memory).xaxis.set_major_formatter(lambda seconds, _: f"{format_number(seconds)} s")
    for position, least in enumerate([1, LEAST_CORES][:per_version]):
        same_kind = grid[position::per_version]
        drawn = [value for axes in same_kind for line in axes.lines for value in line.get_ydata()]
        top = max([least, *(1.08 * value for value in drawn if not math.isnan(value))])
        for axes in same_kind:
            axes.set_ylim(-0.03 * top, top)
            axes.yaxis.set_major_formatter(lambda value, _: format_number(value))
            axes.yaxis.label.set_size("small")
            axes.tick_params(labelsize="small")
            axes.grid(axis="y", alpha=0.5)
    figure.align_ylabels(grid)


def _wrap_names(results: StepResults, width: float) -> dict[str, list[str] | None]:
    """Return the lines of each step's name, or None for a name that does not fit above its step."""
    steps = lines.list_sampled_steps(results)
    total_s = max(1.0, steps[-1][1].end_s - steps[0][1].start_s)
    names = {}
    for step, samples in steps:
        room = int((samples.end_s - samples.start_s) / total_s * (width - AXIS_INCHES) / CHARACTER_INCHES)
        wrapped = textwrap.wrap(printable(step.name), max(1, room), break_long_words=False)
        fits = len(wrapped) <= MOST_NAME_LINES and all(len(line) <= room for line in wrapped)
        names[step.name] = wrapped if fits else None
    return names


def _list_numbered_steps(attempts: Sequence[StepResults], width: float) -> set[str]:
    """Return the steps that have a number in place of their name, in every panel."""
    return {name for results in attempts for name, wrapped in _wrap_names(results, width).items() if wrapped is None}


def _draw_steps(panel: _Panel, results: StepResults, numbered: Set[str], width: float) -> int:
    """Shade every second step and name each one. Return the lines of the tallest name."""
    names = _wrap_names(results, width)
    tallest = 1
    for step, samples in lines.list_sampled_steps(results):
        start_s, end_s = samples.start_s - panel.origin_s, samples.end_s - panel.origin_s
        name = [str(step.number)] if step.name in numbered else names[step.name] or []
        tallest = max(tallest, len(name))
        above = panel.memory.get_xaxis_transform()
        panel.memory.text((start_s + end_s) / 2, 1.02, "\n".join(name), transform=above, ha="center", size="small")
        for axes, _, _ in panel.list_axes():
            axes.axvspan(start_s, end_s, color="C7", alpha=0.13 if step.number % 2 else 0.03, lw=0)
    return tallest


def _label_starvation(cpu: Any, panel: _Panel, group: Sequence[Series]) -> None:
    """Say why some steps have no CPU usage at all, so that the pods do not look idle."""

    def is_starved(step: StepSamples) -> bool:
        pods = {pod for pod, _ in step.cgroups} & {series.pod for series in group}
        return bool(pods) and pods <= step.starvation.keys()

    for is_withheld, consecutive in groupby(panel.steps, is_starved):
        steps = list(consecutive)
        if is_withheld:
            middle_s = (steps[0].start_s + steps[-1].end_s) / 2 - panel.origin_s
            style = {"ha": "center", "va": "center", "size": "small", "color": "#555555"}
            cpu.text(middle_s, 0.5, "unknown", transform=cpu.get_xaxis_transform(), **style)


def _style_limit(position: int) -> dict[str, Any]:
    """Give each series other gaps between its dashes, so that equal limits do not hide each other."""
    return {"lw": 1.6, "linestyle": (0, (4, 3.5 + 1.3 * position)), "drawstyle": "steps-post"}


def _draw_series(panel: _Panel, series: Series, position: int) -> None:
    colour = f"C{position}"
    _draw_cache(panel, series, colour)
    for axes, used, limited in panel.list_axes():
        panel.plot(axes, lines.trace(panel.steps, series.pod, series.container, used), color=colour, **USAGE)
        panel.plot(axes, lines.trace_limit(panel.steps, series, limited), color=colour, **_style_limit(position))


def _draw_events(panel: _Panel, group: Sequence[Series]) -> None:
    """Mark each event on the series that it concerns.

    A resize is marked on the limits that it has changed. If it has changed none, it is marked once for its pod.
    """
    traces = [
        _Trace(
            axes=axes,
            series=series,
            colour=f"C{position}",
            usage=lines.trace(panel.steps, series.pod, series.container, used),
            limit=lines.trace_limit(panel.steps, series, limited),
        )
        for position, series in enumerate(group)
        for axes, used, limited in panel.list_axes()
    ]
    for event in panel.events:
        concerned = [trace for trace in traces if _concerns(event, trace.series)]
        marked = [trace for trace in concerned if trace.axes is panel.memory]
        if event.kind in RESIZES:
            time_s = _get_time(event)
            changed = [trace for trace in concerned if lines.changes_near(trace.limit, time_s)]
            running = [trace for trace in marked if lines.list_levels_near(trace.usage, time_s)]
            marked = (changed if event.kind is Kind.RESIZED else []) or (running or marked)[:1]
        for trace in marked:
            point = _place_marker(event, trace.usage, trace.limit)
            panel.plot(trace.axes, [point], color=trace.colour, clip_on=False, **_style_marker(event.kind))


def _get_time(event: Event) -> float:
    return event.first_time_s or event.time_s or 0.0


def _place_marker(event: Event, usage: Line, limit: Line) -> tuple[float, float]:
    """A resize lies on the limit. So does an OOM kill at a limit, whose peak usually falls between two samples."""
    time_s = _get_time(event)
    level = None
    if event.kind in RESIZES:
        # The times of the API server's events are rounded down, and the next sample comes up to a second later.
        level = lines.find_level(limit, time_s + 2)
    elif event.limit in (Limit.CONTAINER, Limit.POD):
        level = lines.find_level(limit, time_s)
    return time_s, level or lines.find_level(usage, time_s) or 0.0


def _draw_cache(panel: _Panel, series: Series, colour: str) -> None:
    """Draw ``memory.current``, and shade the inactive page cache between it and the working set."""
    upper, lower = (
        lines.trace(panel.steps, series.pod, series.container, item) for item in (MEMORY_CURRENT, WORKING_SET)
    )
    panel.plot(panel.memory, upper, color=colour, **WITH_CACHE)
    # An OOM kill can add a point to the working set alone.
    totals = {time_s: value for time_s, value in upper if not math.isnan(value)}
    times = [time_s - panel.origin_s for time_s, _ in lower]
    bottom = [value for _, value in lower]
    top = [totals.get(time_s, value) for time_s, value in lower]
    panel.memory.fill_between(times, bottom, top, color=colour, alpha=0.13, lw=0)


def _style_marker(kind: Kind) -> dict[str, Any]:
    """A resize that has not happened is hollow."""
    style = {"linestyle": "none", "marker": MARKERS[kind], "markersize": 8 if kind in RESIZES else 11, "zorder": 4}
    is_hollow = kind in RESIZES and kind is not Kind.RESIZED
    return style | ({"markerfacecolor": "none", "markeredgewidth": 1.8} if is_hollow else {})


def _list_events(results: StepResults) -> list[Event]:
    events = [event for step in results.steps.values() if step.snapshot for event in step.snapshot.events]
    return [event for event in events if event.kind in MARKERS and event.time_s]


def _concerns(event: Event, series: Series) -> bool:
    """An event of a whole pod, such as an eviction, concerns each of its containers."""
    return event.pod == series.pod and (series.stands_for_pod or event.container in ("", series.container))


def _list_keys(group: Sequence[Series], attempts: Sequence[StepResults], *, has_cpu: bool) -> LegendKeys:
    """Return the entries of the legend: the series, the kinds of lines and the marked events."""
    keys = [(series.label, {"color": f"C{position}", "lw": 7}) for position, series in enumerate(group)]
    usage = "working set, CPU usage" if has_cpu else "working set"
    neutral = [(usage, USAGE), ("memory.current", WITH_CACHE), ("limit", _style_limit(0))]
    levels = (
        level for results in attempts for series in group for _, level in lines.trace_memory_high(results, series)
    )
    if not all(map(math.isnan, levels)):
        is_sampled = lines.has_list(attempts, MEMORY_HIGH)
        neutral.append(("memory.high" if is_sampled else "memory.high at the step's end", THROTTLING))
    events = [event for results in attempts for event in _list_events(results)]
    kinds = {event.kind for event in events if any(_concerns(event, series) for series in group)}
    neutral += [(str(kind), _style_marker(kind)) for kind in MARKERS if kind in kinds]
    return keys + [(label, {"color": NEUTRAL, **style}) for label, style in neutral]


def _lay_out_legend(labels: Sequence[str], characters: int) -> tuple[list[str], int]:
    """Return the wrapped labels, and the number of columns in which they fit. A key is 7 characters wide."""
    wrapped = [textwrap.fill(label, min(40, characters - 7)) for label in labels]
    longest = max(len(line) for label in wrapped for line in label.splitlines())
    return wrapped, max(1, min(3, characters // (longest + 7)))


def _count_legend_rows(keys: LegendKeys, characters: int) -> float:
    labels, columns = _lay_out_legend([label for label, _ in keys], characters)
    return sum(label.count("\n") + 1 for label in labels) / columns


def _draw_legend(figure: Any, keys: LegendKeys, characters: int) -> None:
    handles = [figure.axes[0].plot([], [], **style)[0] for _, style in keys]
    labels, columns = _lay_out_legend([label for label, _ in keys], characters)
    figure.legend(handles, labels, loc="outside upper left", ncols=columns, frameon=False, fontsize="small")


def _write_caption(attempts: Sequence[StepResults], numbered: Set[str], omission: str, *, has_cpu: bool) -> str:
    steps = [pair for results in attempts for pair in lines.list_sampled_steps(results)]
    names = dict.fromkeys(f"{step.number} {step.name}" for step, _ in steps if step.name in numbered)
    sentences = [
        "One sample a second; each version has its own time axis.",
        "The shaded area between the working set and memory.current is inactive page cache.",
        f"Steps: {', '.join(names)}." if names else "",
        omission,
    ]
    if has_cpu and any(samples.is_user_mode for _, samples in steps):
        sentences.append(f"CPU usage is {UNREPRESENTATIVE_CPU}.")
    if any(samples.starvation for _, samples in steps):
        sentences.append(
            "CPU usage is unknown where the node was starved." if has_cpu else "The node was starved at times."
        )
    return " ".join(filter(None, sentences))
