"""The rows that samples add to `lab export`."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.core.sampled_quantities import OF_CGROUP, OF_NODE, SampledQuantity
from lab.stages.common.values.declarations import Value
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.report import find_origin
from lab.workload_stages.steps.samples.parser import StepSamples


def iter_rows(results: StepResults) -> Iterator[Value]:
    """Yield a row for each value of each sample. Its time is on the clock of the summary's table of events."""
    origin_s = find_origin(results)
    for step in results.steps.values():
        if step.state is None or step.state.samples is None:
            continue
        for pod, name, quantity, samples in _list_series(step.state.samples):
            is_withheld = step.state.samples.check_starvation(quantity, pod) is not None
            for sample, value in quantity.select(samples):
                yield Value(
                    pod=pod,
                    quantity=f"{step.name}: {name}",
                    value=None if is_withheld else value,
                    unit="" if isinstance(value, str) else quantity.unit,
                    repetition=step.number,
                    source=sample.source,
                    is_withheld=is_withheld,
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
