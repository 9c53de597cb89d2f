"""Parse the memory samples of pods and containers, and decide whether memory is still rising."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.formatting import MIB
from lab.observe.lines import filter_by_kind, parse_records

LEAST_SAMPLES = 6
"""With fewer, the three parts of a watch cannot be compared."""
NOISE_MIB = 1.0
NOISE_SHARE = 0.01


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """One reading of a cgroup. ``used_mib`` cannot be reclaimed without swap. A pod has no ``instance``."""

    time_s: float
    instance: str
    used_mib: float
    cache_mib: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Growth:
    """The rise of memory at the end of a watch."""

    from_mib: float
    to_mib: float
    seconds: float

    def describe(self) -> str:
        """Return a text such as ``62 to 95 MiB in the last 10 s``."""
        return f"{self.from_mib:.0f} to {self.to_mib:.0f} MiB in the last {self.seconds:.0f} s"


def parse_samples(text: str) -> dict[tuple[str, str], list[Sample]]:
    """Return the samples by pod UID and container name. Those of the pod itself have an empty name."""
    samples: dict[tuple[str, str], list[Sample]] = {}
    for record in filter_by_kind(parse_records(text, "pod-memory"), "sample"):
        sample = Sample(
            time_s=record["t"],
            instance=record["id"] or "",
            used_mib=record["used"] / MIB,
            cache_mib=record["cache"] / MIB,
        )
        samples.setdefault((record["uid"], record["container"]), []).append(sample)
    return samples


def select_last_instance(samples: Sequence[Sample]) -> list[Sample]:
    """Return the samples since the last start of a container."""
    return [sample for sample in samples if sample.instance == samples[-1].instance]


def find_growth(samples: Sequence[Sample]) -> Growth | None:
    """Return the growth in the last third of at least ``LEAST_SAMPLES`` samples, if there is any.

    Two comparisons are needed. A new maximum finds memory that rises in steps. A risen minimum finds a leak below
    the peak of the start-up. Neither is true for the sawtooth of a garbage collector.
    """
    levels = [sample.used_mib for sample in samples]
    sixth = len(levels) // 6
    last_third = len(levels) - 2 * sixth
    end_count = min(3, sixth)
    end = min(levels[-end_count:])
    noise = max(NOISE_MIB, NOISE_SHARE * end)
    before = max(levels[last_third - sixth : last_third])
    has_new_maximum = end > max(levels[:last_third]) + noise
    has_risen_minimum = min(levels[-sixth:]) > before + noise
    if not (has_new_maximum or has_risen_minimum):
        return None
    start = samples[last_third - 1]
    seconds = samples[-1].time_s - start.time_s
    return Growth(from_mib=start.used_mib, to_mib=levels[-1], seconds=seconds)


def estimate_peak(peak_mib: float | None, samples: Sequence[Sample]) -> float | None:
    """Return the peak without the page cache, which fills any limit. ``peak_mib`` is the cgroup's ``memory.peak``.

    The samples miss short spikes, which ``memory.peak`` includes.
    """
    if not samples:
        return peak_mib
    sampled_mib = max(sample.used_mib for sample in samples)
    if peak_mib is None:
        return sampled_mib
    cache_mib = max(sample.cache_mib for sample in samples)
    return max(sampled_mib, peak_mib - cache_mib)
