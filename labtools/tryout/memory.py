"""Parse the memory samples of pods and containers, and decide whether memory is still rising or too tight."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.core.formatting import MIB, format_size
from lab.parsers.lines import filter_by_kind, parse_records

LEAST_SAMPLES = 6
"""With fewer, the three parts of a watch cannot be compared."""
NOISE_MIB = 1.0
NOISE_SHARE = 0.01
REREAD_SHARE = 0.1
"""The share of its memory that a container may read from disk again in the second half of its run."""
STALL_SHARE = 0.2
"""The share of that time for which it may wait for memory."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """One reading of a cgroup; see node-scripts/pod_memory.py. A pod has no ``instance``."""

    time_s: float
    instance: str
    used_mib: float
    cache_mib: float
    shared_mib: float = 0.0
    shared_size_mib: float = 0.0
    reread_mib: float | None = None
    stall_s: float | None = None
    volumes_mib: Mapping[str, float] = field(default_factory=dict)
    """What the files of a pod take in each of its mounted emptyDir volumes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Growth:
    """The rise of memory at the end of a watch."""

    from_mib: float
    to_mib: float
    seconds: float
    final_mib: float | None = None
    """Where it will end, if it only fills shared memory of a fixed size."""
    lag_s: float = 0.0
    """How long before the end of those seconds it had reached ``to_mib``."""

    def extrapolate(self, seconds: float) -> float:
        """Return where it will be after so many more seconds at the same rate."""
        mib_per_s = (self.to_mib - self.from_mib) / (self.seconds - self.lag_s)
        level_mib = self.to_mib + (self.lag_s + seconds) * mib_per_s
        return level_mib if self.final_mib is None else min(level_mib, self.final_mib)

    def describe(self) -> str:
        """Return a text such as ``62 to 95 MiB in the last 10 s``."""
        text = f"{format_size(self.from_mib, '')} to {format_size(self.to_mib)} in the last {self.seconds:.0f} s"
        if self.final_mib is None:
            return text
        return f"{text}, towards {self.final_mib:.0f} MiB when its shared memory is full"


@dataclass(frozen=True, slots=True, kw_only=True)
class Thrashing:
    """What a lack of memory has cost a container within ``seconds``."""

    reread_mib: float
    stall_s: float
    seconds: float

    def describe(self) -> str:
        """Return a text such as ``read 114 MiB from disk again and stalled for 0.4 of 15 s``."""
        stalled = f"stalled for {self.stall_s:.1f} of {self.seconds:.0f} s"
        if self.reread_mib < NOISE_MIB:
            return stalled
        return f"read {self.reread_mib:.0f} MiB from disk again and {stalled}"


def parse_samples(text: str) -> dict[tuple[str, str], list[Sample]]:
    """Return the samples by pod UID and container name. Those of the pod itself have an empty name."""
    samples: dict[tuple[str, str], list[Sample]] = {}
    for record in filter_by_kind(parse_records(text, "pod-memory"), "sample"):
        sample = Sample(
            time_s=record["t"],
            instance=record["id"] or "",
            used_mib=record["used"] / MIB,
            cache_mib=record["cache"] / MIB,
            shared_mib=record.get("shared", 0) / MIB,
            shared_size_mib=record.get("shared_size", 0) / MIB,
            reread_mib=_divide(record.get("reread"), MIB),
            stall_s=_divide(record.get("stall_us"), 1_000_000),
            volumes_mib={name: size / MIB for name, size in record.get("volumes", {}).items()},
        )
        samples.setdefault((record["uid"], record["container"]), []).append(sample)
    return samples


def _divide(count: int | None, unit: int) -> float | None:
    return None if count is None else count / unit


def select_last_instance(samples: Sequence[Sample]) -> list[Sample]:
    return [sample for sample in samples if sample.instance == samples[-1].instance]


def find_growth(samples: Sequence[Sample]) -> Growth | None:
    """Return the growth in the last third of at least ``LEAST_SAMPLES`` samples, if there is any."""
    growth = _find_rise(samples)
    if growth is None:
        return None
    last_half = samples[len(samples) // 2 :]
    sizes = [sample.shared_size_mib for sample in last_half]
    has_fixed_size = min(sizes) > 0 and max(sizes) - min(sizes) <= max(NOISE_MIB, NOISE_SHARE * max(sizes))
    private = [replace(sample, used_mib=sample.used_mib - sample.shared_mib) for sample in samples]
    if not has_fixed_size or _find_rise(private, NOISE_SHARE * growth.to_mib):
        return growth
    private_mib = max(sample.used_mib for sample in private[len(samples) // 2 :])
    return replace(growth, final_mib=private_mib + max(sizes))


def find_exhausting(samples: Sequence[Sample], limit_mib: float, within_s: float, ready_s: float = 0) -> Growth | None:
    """Return a rise that would reach a limit within a time: the recent one, or else that of the floor after the start.

    The start takes the first third of the samples. It lasts until the pod became ready, at the Unix time ``ready_s``,
    if enough samples follow to show a trend.
    """
    if len(samples) < LEAST_SAMPLES:
        return None
    growth = find_growth(samples)
    later = samples[len(samples) // 3 :]
    since_ready = [sample for sample in later if sample.time_s >= ready_s]
    after_start = since_ready if len(since_ready) >= LEAST_SAMPLES else later
    trend = _find_trend(after_start, growth.final_mib if growth else None)
    return next((rise for rise in (growth, trend) if rise and rise.extrapolate(within_s) >= limit_mib), None)


def _find_trend(samples: Sequence[Sample], final_mib: float | None) -> Growth | None:
    """Return by how much the floor has risen.

    This looks further back than :func:`find_growth`, so it also sees a leak in rare steps or under a sawtooth.
    """
    last = samples[-(len(samples) // 4) :]
    from_mib = min(sample.used_mib for sample in samples[: len(samples) // 2])
    to_mib = min(sample.used_mib for sample in last)
    if to_mib - from_mib <= max(NOISE_MIB, NOISE_SHARE * to_mib):
        return None
    seconds = samples[-1].time_s - samples[0].time_s
    lag_s = last[-1].time_s - last[0].time_s
    return Growth(from_mib=from_mib, to_mib=to_mib, seconds=seconds, final_mib=final_mib, lag_s=lag_s)


def _find_rise(samples: Sequence[Sample], least_noise_mib: float = 0) -> Growth | None:
    """Compare the last third of the samples with the earlier ones.

    Two comparisons are needed. A new maximum finds memory that rises in steps. A risen minimum finds a leak below
    the peak of the start-up. Neither is true for the sawtooth of a garbage collector.
    """
    levels = [sample.used_mib for sample in samples]
    sixth = len(levels) // 6
    last_third = len(levels) - 2 * sixth
    end_count = min(3, sixth)
    end = min(levels[-end_count:])
    noise = max(NOISE_MIB, NOISE_SHARE * end, least_noise_mib)
    before = max(levels[last_third - sixth : last_third])
    has_new_maximum = end > max(levels[:last_third]) + noise
    has_risen_minimum = min(levels[-sixth:]) > before + noise
    if not (has_new_maximum or has_risen_minimum):
        return None
    start = samples[last_third - 1]
    seconds = samples[-1].time_s - start.time_s
    return Growth(from_mib=start.used_mib, to_mib=levels[-1], seconds=seconds)


def has_pressure_counters(samples: Sequence[Sample]) -> bool:
    """Return whether :func:`find_thrashing` has both of its counters."""
    return any(sample.reread_mib is not None and sample.stall_s is not None for sample in samples)


def find_thrashing(samples: Sequence[Sample]) -> Thrashing | None:
    """Return the cost of a lack of memory between the first and the last sample, unless it is negligible."""
    if len(samples) < 2:
        return None
    seconds = samples[-1].time_s - samples[0].time_s
    reread_mib = _measure_increase([sample.reread_mib for sample in samples])
    stall_s = _measure_increase([sample.stall_s for sample in samples])
    size_mib = max(sample.used_mib + sample.cache_mib for sample in samples)
    if reread_mib <= max(NOISE_MIB, REREAD_SHARE * size_mib) and stall_s <= STALL_SHARE * seconds:
        return None
    return Thrashing(reread_mib=reread_mib, stall_s=stall_s, seconds=seconds)


def _measure_increase(counts: Sequence[float | None]) -> float:
    known = [count for count in counts if count is not None]
    return known[-1] - known[0] if known else 0.0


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
