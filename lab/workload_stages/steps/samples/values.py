"""Declare the sampled values for claims. Tables and `lab diff` leave them out."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from operator import attrgetter
from typing import Any

from lab.core.blame import Blame
from lab.core.partial_text import UnknownPart
from lab.core.samples import SampleList, SampleValue
from lab.parsers.starvation import to_unknown_part
from lab.stages.common.values.declarations import Alias, Field, Nested, Record
from lab.workload_stages.steps.samples.parser import POD_ITSELF, StepSamples

UNREPRESENTATIVE_CPU = "unrepresentative under User-Mode Linux"
NOT_SAMPLED = UnknownPart("was not recorded", "set sample = true under [stages.steps] in cases.toml", blame=Blame.LAB)
NO_SAMPLE = UnknownPart("has no sample, because nothing ran there for long enough", "read a step in which it runs")


@dataclass(frozen=True, slots=True)
class Sampled:
    """The node, a pod or a container during one step. ``step`` is None without ``sample = true``."""

    step: StepSamples | None
    pod: str = ""
    """Empty for the node."""
    container: str = POD_ITSELF


NO_SAMPLES = Sampled(None)


@dataclass(frozen=True, slots=True)
class Quantity:
    """A value that each sample has. A rate of CPU usage is absent from the first sample of a container."""

    name: str
    unit: str = ""
    is_rate: bool = False

    def select(self, samples: Sequence[Any]) -> list[tuple[Any, SampleValue]]:
        read = attrgetter(self.name)
        if self.is_rate:
            return [(sample, read(sample.rate)) for sample in samples if sample.rate]
        return [(sample, read(sample)) for sample in samples]

    def check_starvation(self, step: StepSamples, pod: str) -> UnknownPart | None:
        """Return why a starved node makes the values of a pod unknown, if it does."""
        return to_unknown_part(step.starvation.get(pod)) if self.is_rate else None


WORKING_SET = Quantity("working_set", "bytes")
MEMORY_CURRENT = Quantity("memory_current", "bytes")
MEMORY_MAX = Quantity("memory_max", "bytes")
CORES = Quantity("cores", "cores", is_rate=True)
CPU_LIMIT = Quantity("cpu_limit", "cores")
OF_CGROUP = (WORKING_SET, MEMORY_CURRENT, MEMORY_MAX, CORES, CPU_LIMIT, Quantity("throttled_share", is_rate=True))
OF_NODE = (Quantity("available_mib", "MiB"),)


def _view(quantity: Quantity, owner: Sampled) -> SampleList | UnknownPart:
    step = owner.step
    if step is None:
        return NOT_SAMPLED
    if step.gap_s is not None:
        cause = f"has a gap of {step.gap_s:.0f} s" if step.node else "is missing, because the sampler had stopped"
        return UnknownPart(cause, "measure again", blame=Blame.MACHINE)
    if starved := quantity.check_starvation(step, owner.pod):
        return starved
    samples = step.cgroups.get((owner.pod, owner.container), ()) if owner.pod else step.node
    caveat = UNREPRESENTATIVE_CPU if quantity.is_rate and step.is_user_mode else ""
    return SampleList([value for _, value in quantity.select(samples)], caveat) or NO_SAMPLE


def declare_samples[T](quantities: Sequence[Quantity], select: Callable[[T], Sampled]) -> Alias[T]:
    record = Record[Sampled]([Field(quantity.name, partial(_view, quantity)) for quantity in quantities])
    return Alias(Nested("samples", record, select))
