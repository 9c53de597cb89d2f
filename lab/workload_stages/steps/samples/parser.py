"""Turn the cgroup counters that node-scripts/pod_memory.py has sampled into the values of each step."""

from collections import deque
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from itertools import pairwise

from lab.core.partial_text import UnknownPart
from lab.core.sampled_quantities import MEMORY_HIGH, SampledQuantity
from lab.core.samples import Bytes
from lab.parsers.lines import Record, add_sources, filter_by_kind, parse_records
from lab.parsers.starvation import Starvation, Waits, to_unknown_part
from lab.rules.cgroups import parse_cpus

SAMPLES_FILE = "samples.jsonl"
POD_ITSELF = ""
"""The container name under which a pod's own cgroup is listed."""
NO_LIMIT = "max"
LONGEST_GAP_S = 5.0
SHORTEST_RATE_S = 0.9
"""A CPU limit applies to periods of 0.1 s. Over a much shorter time than a second, usage could seem to exceed it."""
_ABSENT_UNTIL_0_22 = frozenset({MEMORY_HIGH.name})


@dataclass(frozen=True, slots=True, kw_only=True)
class Rate:
    """The CPU usage of a cgroup in about the last second."""

    cores: float
    throttled_share: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class CgroupSample:
    """One reading of a cgroup. ``instance`` changes when its container restarts, and ``rate`` is then None."""

    time_s: float
    instance: str
    source: str
    memory_current: Bytes | None
    working_set: Bytes | None
    memory_max: Bytes | str | None = None
    memory_high: Bytes | str | None = None
    cpu_limit: float | str | None = None
    rate: Rate | None = None
    absent: Set[str] = frozenset()
    """The lists to which it does not belong. In any other, a value of None means that the kernel lacks the counter."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSample:
    """One reading of ``MemAvailable``, with which every round of samples begins."""

    time_s: float
    source: str
    available_mib: int | None
    absent: Set[str] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class StepSamples:
    """The samples from the end of the previous step to the end of this one.

    ``cgroups`` are by pod and container name. ``starvation`` has the pods that lacked CPU time.
    """

    start_s: float
    end_s: float
    node: Sequence[NodeSample] = ()
    cgroups: Mapping[tuple[str, str], Sequence[CgroupSample]] = field(default_factory=dict)
    starvation: Mapping[str, Starvation] = field(default_factory=dict)
    is_user_mode: bool = False
    usage_doubt: UnknownPart | None = None
    """Why claims cannot read the lists that are no limits."""

    @property
    def gap_s(self) -> float | None:
        """The longest time without a sample, if that is too long for a claim. A step without any is one gap."""
        times = [self.start_s, *(sample.time_s for sample in self.node), self.end_s]
        longest_s = max(later - earlier for earlier, later in pairwise(times))
        return longest_s if longest_s > LONGEST_GAP_S or not self.node else None

    def check_starvation(self, quantity: SampledQuantity, pod: str) -> UnknownPart | None:
        """Return why a starved node makes a list of a pod unknown, if it does."""
        return to_unknown_part(self.starvation.get(pod)) if quantity.is_rate else None


class StepSampleReader:
    """Reads the files of consecutive steps. The first rate of a step needs the last sample of the previous one."""

    def __init__(self, waits: Waits, *, is_user_mode: bool) -> None:
        self._waits = waits
        self._is_user_mode = is_user_mode
        self._end_s: float | None = None
        self._recent: dict[str, deque[Record]] = {}
        """The last few records of each cgroup."""

    def read(self, name: str, text: str, pods: Mapping[str, str], snapshot_s: float) -> StepSamples:
        """Return the samples of a step. ``pods`` has the names of pods by UID.

        The file is empty if the sampler had ended. The step then ends at the time of its snapshot.
        """
        records = add_sources(parse_records(text, "pod-samples"), name) if text else []
        first_s = records[0]["t"] if records else snapshot_s
        start_s = first_s if self._end_s is None else self._end_s
        self._end_s = end_s = records[-1]["t"] if records else snapshot_s
        cgroups: dict[tuple[str, str], list[CgroupSample]] = {}
        uids = {}
        for record in filter_by_kind(records, "cgroup"):
            sample = self._read_cgroup(record)
            if pod := pods.get(record["uid"]):
                cgroups.setdefault((pod, record["container"]), []).append(sample)
                uids[pod] = record["uid"]
        starvation = {pod: self._waits.find_for_program(start_s, end_s, uid) for pod, uid in uids.items()}
        return StepSamples(
            start_s=start_s,
            end_s=end_s,
            node=[_read_node(record) for record in filter_by_kind(records, "node")],
            cgroups=cgroups,
            starvation={pod: evidence for pod, evidence in starvation.items() if evidence},
            is_user_mode=self._is_user_mode,
        )

    def _read_cgroup(self, record: Record) -> CgroupSample:
        instance = record["id"] or record["uid"]
        recent = self._recent.setdefault(instance, deque(maxlen=4))
        earlier = next((other for other in reversed(recent) if record["t"] - other["t"] >= SHORTEST_RATE_S), None)
        recent.append(record)
        current = None if record["memory.current"] is None else Bytes(record["memory.current"])
        inactive_file = record["inactive_file"]
        return CgroupSample(
            time_s=record["t"],
            instance=instance,
            source=record["source"],
            memory_current=current,
            working_set=None if current is None or inactive_file is None else Bytes(max(0, current - inactive_file)),
            memory_max=_read_memory_limit(record["memory.max"]),
            memory_high=_read_memory_limit(record.get("memory.high")),
            cpu_limit=_read_cpu_limit(record["cpu.max"]),
            rate=_compute_rate(earlier, record) if earlier else None,
            absent=frozenset() if "memory.high" in record else _ABSENT_UNTIL_0_22,
        )


def _read_node(record: Record) -> NodeSample:
    kib = record["available_kib"]
    return NodeSample(time_s=record["t"], source=record["source"], available_mib=None if kib is None else kib // 1024)


def _read_memory_limit(text: str | None) -> Bytes | str | None:
    return text if text is None or text == NO_LIMIT else Bytes(text)


def _read_cpu_limit(text: str | None) -> float | str | None:
    return text and (parse_cpus(text) or NO_LIMIT)


def _compute_rate(first: Record, last: Record) -> Rate | None:
    """Return None if the counter has fallen, which means that a static pod was started again under the same UID."""
    used_s = (last["usage_usec"] - first["usage_usec"]) / 1e6
    if used_s < 0:
        return None
    share = None
    if first["nr_periods"] is not None and last["nr_periods"] is not None:
        periods = last["nr_periods"] - first["nr_periods"]
        share = (last["nr_throttled"] - first["nr_throttled"]) / periods if periods > 0 else 0.0
    return Rate(cores=used_s / (last["t"] - first["t"]), throttled_share=share)
