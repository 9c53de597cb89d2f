"""Choose the pods and containers that the chart of samples shows, and compute the points of their lines."""

import bisect
import math
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.core.sampled_quantities import BYTES, MEMORY_HIGH, SampledQuantity
from lab.stages.common.values.tables import Labels, label_pods
from lab.workload_stages.steps.observation import StepResult, StepResults
from lab.workload_stages.steps.samples.parser import LONGEST_GAP_S, POD_ITSELF, CgroupSample, StepSamples

MOST_PODS = 6
SAME_ROUND_S = 0.5
"""The samples of a pod and its containers are taken one after the other, within this time."""
NEAR_S = 4.0
"""The kubelet reports a resize up to a few seconds after it has written the limit."""

type Line = list[tuple[float, float]]
"""Times and values. A value of NaN interrupts the line."""


@dataclass(frozen=True, slots=True)
class Series:
    """A container, or a pod's own cgroup. The only container of a pod ``stands_for_pod``."""

    pod: str
    container: str
    label: str
    stands_for_pod: bool = False


def list_sampled_steps(results: StepResults) -> list[tuple[StepResult, StepSamples]]:
    """Return the steps that have samples, including one that timed out."""
    return [(step, step.snapshot.samples) for step in results.steps.values() if step.snapshot and step.snapshot.samples]


def choose_pods(attempts: Sequence[StepResults], labels: Labels, claimed: Set[str]) -> tuple[list[str], str]:
    """Return the pods to show, and a sentence about those that are left out."""
    peaks: dict[str, int] = {}
    for (pod, _), samples in _iter_cgroups(attempts):
        peaks[pod] = max(peaks.get(pod, 0), *(sample.working_set or 0 for sample in samples))
    pods = [pod for pod, _ in label_pods(peaks, labels)]
    chosen, reason = claimed, "that the claims name"
    if claimed.isdisjoint(pods):
        chosen, reason = set(sorted(pods, key=lambda pod: -peaks[pod])[:MOST_PODS]), "with the largest working sets"
    shown = [pod for pod in pods if pod in chosen]
    if len(pods) <= MOST_PODS or shown == pods:
        return pods, ""
    return shown, f"Of {len(pods)} pods, the chart shows the {len(shown)} {reason}."


def list_series(attempts: Sequence[StepResults], pods: Sequence[str], labels: Labels) -> list[Series]:
    """Return a series for each container. A pod with several has its own too, if it has pod-level resources."""
    cgroups = dict.fromkeys(key for key, _ in _iter_cgroups(attempts))
    snapshots = [step.snapshot for results in attempts for step in results.steps.values() if step.snapshot]
    pod_level = {name for state in snapshots for name, pod in state.pods.items() if pod.listed.spec.get("resources")}
    series = []
    for pod in pods:
        label = labels.get(pod, pod)
        containers = sorted(container for name, container in cgroups if name == pod and container != POD_ITSELF)
        if len(containers) <= 1:
            series.append(Series(pod, next(iter(containers), POD_ITSELF), label, stands_for_pod=True))
            continue
        if pod in pod_level:
            series.append(Series(pod, POD_ITSELF, f"{label}: whole pod"))
        series += [Series(pod, container, f"{label}: {container}") for container in containers]
    return series


def _iter_cgroups(attempts: Sequence[StepResults]) -> Iterator[tuple[tuple[str, str], Sequence[CgroupSample]]]:
    for results in attempts:
        for _, step in list_sampled_steps(results):
            yield from step.cgroups.items()


def trace(steps: Sequence[StepSamples], pod: str, container: str, quantity: SampledQuantity) -> Line:
    """Return a quantity over time, with memory in MiB. The line breaks at a restart, at a gap and without a limit."""
    points = []
    for step in steps:
        is_withheld = step.check_starvation(quantity, pod) is not None
        selected = quantity.select(step.cgroups.get((pod, container), ()))
        points += [(sample, None if is_withheld else value) for sample, value in selected]
    line: Line = []
    previous = None
    # The sample of an OOM kill can be later than the first samples of the next step.
    for sample, value in sorted(points, key=lambda point: point[0].time_s):
        if previous and (previous.instance != sample.instance or sample.time_s - previous.time_s > LONGEST_GAP_S):
            line.append((previous.time_s, math.nan))
        previous = sample
        if isinstance(value, int | float):
            line.append((sample.time_s, value / MIB if quantity.unit == BYTES else value))
        else:
            line.append((sample.time_s, math.nan))
    return line


def trace_limit(steps: Sequence[StepSamples], series: Series, quantity: SampledQuantity) -> Line:
    """Return the limit over time. A pod's only container is bound by the lower of its own limit and the pod's.

    The pod's cgroup outlasts its container, so that line continues while the container waits for a restart.
    """
    own = trace(steps, series.pod, series.container, quantity)
    of_pod = trace(steps, series.pod, POD_ITSELF, quantity)
    if not series.stands_for_pod or not of_pod:
        return own
    known = [point for point in own if not math.isnan(point[1])]
    line = []
    for time_s, limit in of_pod:
        position = bisect.bisect_left(known, (time_s,))
        limits = [value for own_s, value in known[position : position + 1] if own_s - time_s < SAME_ROUND_S]
        line.append((time_s, min([*limits, limit])))
    return line


def trace_memory_high(results: StepResults, series: Series) -> Line:
    """Return ``memory.high`` over time. If the samples lack it, each step has the value at its end."""
    steps = list_sampled_steps(results)
    if sampled := trace_limit([samples for _, samples in steps], series, MEMORY_HIGH):
        return sampled
    line: Line = []
    for step, samples in steps:
        level = _read_memory_high(step, series)
        line += [(sample.time_s, level) for sample in samples.cgroups.get((series.pod, series.container), ())]
    return line


def has_list(attempts: Sequence[StepResults], quantity: SampledQuantity) -> bool:
    """Return whether any of the attempts has sampled a quantity."""
    return any(quantity.select(samples) for _, samples in _iter_cgroups(attempts))


def _read_memory_high(step: StepResult, series: Series) -> float:
    pod = step.snapshot.pods.get(series.pod) if step.snapshot else None
    containers = pod.observed.containers if pod else ()
    contents = (str(entry.cgroup.files["memory.high"]) for entry in containers if entry.name == series.container)
    return next((int(content) / MIB for content in contents if content.isdecimal()), math.nan)


def list_levels_near(line: Line, time_s: float) -> list[float]:
    """Return the values of a line around the time of an event."""
    return [value for point_s, value in line if abs(point_s - time_s) <= NEAR_S]


def changes_near(limit: Line, time_s: float) -> bool:
    """Return whether a limit is set or changed around the time of an event."""
    return len({None if math.isnan(value) else value for value in list_levels_near(limit, time_s)}) > 1


def find_level(line: Line, time_s: float) -> float | None:
    """Return the last value of a line up to a time, or else its first. It is None if the line is empty."""
    known = [point for point in line if not math.isnan(point[1])]
    earlier = [point for point in known if point[0] <= time_s] or known[:1]
    return earlier[-1][1] if earlier else None
