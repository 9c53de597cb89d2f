"""The rows that samples add to `lab export`: all that their chart shows."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.core.sampled_quantities import OF_CGROUP, OF_NODE, SampledQuantity
from lab.stages.common.values.declarations import Value
from lab.workload_stages.pod_history.timeline import Event
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.report import describe_event, find_origin
from lab.workload_stages.steps.samples.parser import StepSamples


def iter_rows(results: StepResults) -> Iterator[Value]:
    """Yield a row for the start and end of each step, for each event, and for each value of each sample.

    Their times are on the clock of the summary's table of events. A step that timed out has its rows too.
    """
    origin_s = find_origin(results)
    for step in results.steps.values():
        if step.snapshot is None or step.snapshot.samples is None:
            continue
        period = step.snapshot.samples
        rows = [Value(pod="", quantity="step start", value=step.number, time_s=period.start_s)]
        for event in step.snapshot.events:
            rows += _list_event_rows(event)
        rows.append(Value(pod="", quantity="step end", value=step.number, time_s=period.end_s))
        for row in rows:
            time_s = None if row.time_s is None else round(row.time_s - origin_s, 3)
            yield replace(row, step=step.name, time_s=time_s)
        yield from _iter_sample_rows(step.name, period, origin_s)


def _list_event_rows(event: Event) -> list[Value]:
    """Of a repeated event, such as a failed probe, the API server keeps only the first and the last time."""
    text = describe_event(event)
    times = {text: event.time_s}
    if event.count > 1:
        times = {
            f"{text} (first of {event.count})": event.first_time_s,
            f"{text} (last of {event.count})": event.time_s,
        }
    return [
        Value(pod=event.pod, quantity="event", value=value, source=event.source, time_s=time_s)
        for value, time_s in times.items()
    ]


def _iter_sample_rows(step: str, period: StepSamples, origin_s: float) -> Iterator[Value]:
    for pod, name, quantity, samples in _list_series(period):
        is_withheld = period.check_starvation(quantity, pod) is not None
        for sample, value in quantity.select(samples):
            yield Value(
                pod=pod,
                quantity=f"{step}: {name}",
                value=None if is_withheld else value,
                unit="" if isinstance(value, str) else quantity.unit,
                source=sample.source,
                is_withheld=is_withheld,
                step=step,
                time_s=round(sample.time_s - origin_s, 3),
            )


def _list_series(step: StepSamples) -> Iterator[tuple[str, str, SampledQuantity, Sequence[Any]]]:
    """Yield the pod, a name such as ``container app samples cores``, the quantity and the samples of each series."""
    for quantity in OF_NODE:
        yield "", f"samples {quantity.name}", quantity, step.node
    for (pod, container), samples in step.cgroups.items():
        owner = f"container {container}" if container else "pod"
        for quantity in OF_CGROUP:
            yield pod, f"{owner} samples {quantity.name}", quantity, samples
