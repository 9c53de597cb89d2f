"""Declare the sampled values for claims. Tables and `lab diff` leave them out."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from lab.core.blame import Blame
from lab.core.partial_text import UnknownPart
from lab.core.sampled_quantities import SampledQuantity
from lab.core.samples import SampleList
from lab.stages.common.values.declarations import Alias, Field, Nested, Record
from lab.workload_stages.steps.samples.parser import POD_ITSELF, StepSamples

UNREPRESENTATIVE_CPU = "unrepresentative under User-Mode Linux"
NOT_SAMPLED = UnknownPart("was not recorded", "set sample = true under [stages.steps] in cases.toml", blame=Blame.LAB)
NOT_YET_SAMPLED = UnknownPart("was not recorded by that release of the lab", "measure again", blame=Blame.LAB)
NO_SAMPLE = UnknownPart("has no sample, because nothing ran there for long enough", "read a step in which it runs")


@dataclass(frozen=True, slots=True)
class Sampled:
    """The node, a pod or a container during one step. ``step`` is None without ``sample = true``."""

    step: StepSamples | None
    pod: str = ""
    """Empty for the node."""
    container: str = POD_ITSELF


NO_SAMPLES = Sampled(None)


def _view(quantity: SampledQuantity, owner: Sampled) -> SampleList | UnknownPart:
    step = owner.step
    if step is None:
        return NOT_SAMPLED
    if step.gap_s is not None:
        cause = f"has a gap of {step.gap_s:.0f} s" if step.node else "is missing, because the sampler had stopped"
        return UnknownPart(cause, "measure again", blame=Blame.MACHINE)
    if starved := step.check_starvation(quantity, owner.pod):
        return starved
    if step.usage_doubt and not quantity.setting:
        return step.usage_doubt
    samples = step.cgroups.get((owner.pod, owner.container), ()) if owner.pod else step.node
    if samples and all(quantity.name in sample.absent for sample in samples):
        return NOT_YET_SAMPLED
    caveat = UNREPRESENTATIVE_CPU if quantity.is_rate and step.is_user_mode else ""
    return SampleList([value for _, value in quantity.select(samples)], caveat) or NO_SAMPLE


def declare_samples[T](quantities: Sequence[SampledQuantity], select: Callable[[T], Sampled]) -> Alias[T]:
    record = Record[Sampled]([Field(quantity.name, partial(_view, quantity)) for quantity in quantities])
    return Alias(Nested("samples", record, select))
