"""The chart of the steps stage: a timeline of each pod on each version, with the steps marked."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.stages.common.values.tables import Columns, Labels, label_pods
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.steps.observation import Snapshot, StepResults
from lab.workload_stages.steps.outcomes import describe_state
from lab.workload_stages.steps.report import find_origin, list_notable_events

MARKERS = "XsD^vP*<>phdo"
LOSSES = (Kind.REJECTED, Kind.PREEMPTED, Kind.OOM_KILL, Kind.EVICTING, Kind.EVICTED, Kind.PROBE_KILL)
"""The events that are drawn in the colour of a bad value."""


@dataclass(frozen=True, slots=True)
class _Period:
    """A step, from the previous snapshot to its own, in seconds on the clock of the report's table of events."""

    number: int
    start_s: float
    end_s: float
    snapshot: Snapshot


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """Draw a band for each version, with a line for each pod and a marker for each event that the summary lists."""
    names: list[str] = []
    points: list[tuple[Kind, tuple[float, int]]] = []
    for version, results in columns:
        origin = find_origin(results)
        periods = _list_periods(results, origin)
        pods = label_pods(dict.fromkeys(pod for period in periods for pod in _list_pods(period.snapshot)), labels)
        _draw_steps(axes, periods, len(names), len(pods))
        names.append(version)
        for pod, label in pods:
            _draw_pod(axes, pod, len(names), periods, origin)
            points += [(kind, (time_s - origin, len(names))) for kind, time_s in _list_times(pod, periods)]
            names.append(label)
    _draw_events(axes, points)
    axes.set_yticks(range(len(names)), names)
    for tick in axes.get_yticklabels():
        tick.set_fontweight("bold" if any(tick.get_text() == version for version, _ in columns) else "normal")
    axes.set(ylim=(len(names) - 0.4, -0.6), xlabel=_write_caption(columns))
    axes.spines[["top", "right", "left"]].set_visible(False)


def _list_periods(results: StepResults, origin: float) -> list[_Period]:
    steps = [(step, step.snapshot) for step in results.steps.values() if step.snapshot and step.snapshot.time_s]
    if not steps:
        return []
    first, first_snapshot = steps[0]
    event_times = [event.time_s for event in first_snapshot.events if event.time_s]
    start_s = min([first_snapshot.time_s - (first.duration_s or 0), *event_times])
    bounds = pairwise(time_s - origin for time_s in (start_s, *(snapshot.time_s for _, snapshot in steps)))
    return [_Period(step.number, *bound, snapshot) for (step, snapshot), bound in zip(steps, bounds, strict=True)]


def _list_pods(snapshot: Snapshot) -> list[str]:
    return [*snapshot.pods, *(event.pod for event in list_notable_events(snapshot))]


def _draw_steps(axes: Any, periods: Sequence[_Period], top: int, rows: int) -> None:
    for period in periods:
        alpha = 0.16 if period.number % 2 else 0.06
        axes.fill_between([period.start_s, period.end_s], top - 0.4, top + rows + 0.4, color="C7", alpha=alpha, lw=0)
        axes.text((period.start_s + period.end_s) / 2, top, str(period.number), ha="center", va="center")


def _draw_pod(axes: Any, pod: str, y: int, periods: Sequence[_Period], origin: float) -> None:
    """Draw a thick line while a container of the pod runs, and a dotted one for the other steps in which it exists."""
    state = ""
    for period in periods:
        listed = period.snapshot.pods.get(pod)
        events = [event for event in period.snapshot.events if event.pod == pod and event.time_s]
        if listed or events:
            axes.plot([period.start_s, period.end_s], [y, y], color="C7", linestyle=":", lw=1)
            state = describe_state(listed) if listed else "gone"
    events = [event for period in periods for event in period.snapshot.events if event.pod == pod]
    last_s = max((period.end_s for period in periods if pod in period.snapshot.pods), default=0.0)
    for start_s, end_s in _list_runs(events, origin + last_s):
        axes.plot([start_s - origin, end_s - origin], [y, y], color="C0", lw=5, solid_capstyle="butt")
    axes.annotate(state.partition(",")[0], (1.01, y), xycoords=("axes fraction", "data"), va="center", size="small")


def _list_runs(events: Sequence[Event], last_s: float) -> Iterator[tuple[float, float]]:
    """Yield the start and the end of each run of a container. One without an end was last seen at ``last_s``."""
    started: dict[tuple[str, str], float] = {}
    for event in events:
        if event.time_s is None:
            continue
        if event.kind in (Kind.STARTED, Kind.RESTARTED):
            started.setdefault((event.uid, event.container), event.time_s)
        elif event.kind in (Kind.TERMINATED, Kind.EVICTED):
            ended = [key for key in started if key[0] == event.uid and event.container in ("", key[1])]
            yield from ((started.pop(key), event.time_s) for key in ended)
    yield from ((start_s, max(start_s, last_s)) for start_s in started.values())


def _list_times(pod: str, periods: Sequence[_Period]) -> Iterator[tuple[Kind, float]]:
    for period in periods:
        for event in list_notable_events(period.snapshot):
            if event.pod == pod:
                yield from ((event.kind, time_s) for time_s in {event.first_time_s, event.time_s} if time_s)


def _draw_events(axes: Any, points: Sequence[tuple[Kind, tuple[float, int]]]) -> None:
    by_kind = group_pairs(points)
    kinds = sorted(by_kind, key=lambda kind: (kind not in LOSSES, list(Kind).index(kind)))
    axes.plot([], [], color="C0", lw=5, label="a container runs")
    for position, kind in enumerate(kinds):
        is_loss = kind in LOSSES
        axes.plot(
            *zip(*sorted(by_kind[kind]), strict=True),
            linestyle="none",
            marker=MARKERS[position % len(MARKERS)],
            markersize=10 if is_loss else 6,
            color="C1" if is_loss else "C5",
            label=str(kind),
            zorder=4 if is_loss else 3,
        )
    axes.legend(loc="lower left", bbox_to_anchor=(0, 1.0), ncols=2, frameon=False, fontsize="small")


def _write_caption(columns: Columns) -> str:
    steps = dict.fromkeys(f"{step.number} {name}" for _, results in columns for name, step in results.steps.items())
    return printable(f"Seconds since the first event; on the right: the last state. Steps: {', '.join(steps)}")
