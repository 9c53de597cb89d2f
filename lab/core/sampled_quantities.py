"""The lists under ``samples`` that claims read, such as ``working_set``, and all that other modules know about each."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.samples import SampleValue

BYTES = "bytes"


@dataclass(frozen=True, slots=True)
class SampledQuantity:
    """One list of samples. A sample, or its ``rate``, has an attribute with this ``name``."""

    name: str
    unit: str = ""
    is_rate: bool = False
    """Whether it shows CPU usage. A starved node distorts that, and the first sample of a container lacks it."""
    setting: str = ""
    """For a limit, its cgroup file as claims name it, such as ``cpu_max``. Any other list shows what a program does."""

    def select(self, samples: Sequence[Any]) -> list[tuple[Any, SampleValue]]:
        """Return the samples that belong to this list, each with its value."""
        if self.is_rate:
            return [(sample, getattr(sample.rate, self.name)) for sample in samples if sample.rate]
        return [(sample, getattr(sample, self.name)) for sample in samples if self.name not in sample.absent]


WORKING_SET = SampledQuantity("working_set", BYTES)
MEMORY_CURRENT = SampledQuantity("memory_current", BYTES)
MEMORY_MAX = SampledQuantity("memory_max", BYTES, setting="memory_max")
MEMORY_HIGH = SampledQuantity("memory_high", BYTES, setting="memory_high")
CORES = SampledQuantity("cores", "cores", is_rate=True)
CPU_LIMIT = SampledQuantity("cpu_limit", "cores", setting="cpu_max")
THROTTLED_SHARE = SampledQuantity("throttled_share", is_rate=True)
OF_CGROUP = (WORKING_SET, MEMORY_CURRENT, MEMORY_MAX, MEMORY_HIGH, CORES, CPU_LIMIT, THROTTLED_SHARE)
OF_NODE = (SampledQuantity("available_mib", "MiB"),)

BYTE_LISTS = frozenset(quantity.name for quantity in OF_CGROUP if quantity.unit == BYTES)
RATE_LISTS = frozenset(quantity.name for quantity in OF_CGROUP if quantity.is_rate)
SETTINGS_BY_LIST = {quantity.name: quantity.setting for quantity in OF_CGROUP if quantity.setting}
