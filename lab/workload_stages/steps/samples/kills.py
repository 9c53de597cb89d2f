"""Add the OOM kills to the samples of memory. The kernel saw a peak that probably fell between two samples."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from lab.core.sampled_quantities import MEMORY_CURRENT, OF_CGROUP, WORKING_SET, SampledQuantity
from lab.core.samples import Bytes
from lab.workload_stages.pod_history.timeline import Event, Limit
from lab.workload_stages.steps.samples.parser import POD_ITSELF, CgroupSample, StepSamples

_USAGE = (WORKING_SET, MEMORY_CURRENT)


def add_kills(step: StepSamples, events: Sequence[Event], single_container_uids: Collection[str]) -> StepSamples:
    """Return the samples with one more at the limit for each kill. A cgroup without samples gets none."""
    cgroups = dict(step.cgroups)
    for kill in events:
        if kill.limit_bytes is None or kill.limit not in (Limit.CONTAINER, Limit.POD):
            continue
        for container, quantities in _choose_lists(step, kill, is_alone=kill.uid in single_container_uids):
            key = kill.pod, container
            if key in cgroups and quantities:
                samples = [*cgroups[key], _build_sample(kill, container, quantities)]
                cgroups[key] = sorted(samples, key=lambda sample: sample.time_s)
    return replace(step, cgroups=cgroups)


def _choose_lists(step: StepSamples, kill: Event, *, is_alone: bool) -> Iterator[tuple[str, Sequence[SampledQuantity]]]:
    """Yield the cgroups that are known to have reached the limit, each with the lists that get the sample.

    A pod and its only container often have the same limit, and the kernel names either. With several containers, the
    pod held more than the killed one, so the container's limit is news only if the pod's samples are all lower.
    """
    if is_alone or kill.limit is Limit.CONTAINER:
        yield kill.container, _USAGE
    if is_alone or kill.limit is Limit.POD:
        yield POD_ITSELF, _USAGE
        return
    samples = step.cgroups.get((kill.pod, POD_ITSELF), ())
    yield POD_ITSELF, [quantity for quantity in _USAGE if _find_peak(quantity, samples) < (kill.limit_bytes or 0)]


def _find_peak(quantity: SampledQuantity, samples: Sequence[CgroupSample]) -> int:
    return max((int(value or 0) for _, value in quantity.select(samples)), default=0)


def _build_sample(kill: Event, container: str, quantities: Sequence[SampledQuantity]) -> CgroupSample:
    limit = Bytes(kill.limit_bytes or 0)
    return CgroupSample(
        time_s=kill.time_s or 0.0,
        instance=kill.uid if container == POD_ITSELF else kill.container_id,
        source=kill.limit_source,
        memory_current=limit,
        working_set=limit,
        absent=frozenset(quantity.name for quantity in OF_CGROUP if quantity not in quantities),
    )
