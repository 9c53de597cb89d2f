"""Decide whether a node was starved of CPU during a period, from the samples that every attempt stores.

Something is *starved* if it spent 60 % of the time that it could have run waiting for a CPU. Two busy nodes that share
this machine wait for half of it, and still work. The wait must also be long enough to matter: a tenth of the period,
and a second, which is a probe's default timeout.

For example, a node that runs for 0.2 s and waits for 0.6 s in each second from 100 to 110 is starved in that period.
It is not starved in the period from 0 to 110, of which it lost too little.

A period that lacks samples for as long may have been starved, so it is treated as starved, with a cause of its own.

The kubelet and the container runtime are starved if they wait for half of their time. A pod that its own CPU limit
throttles is not starved.

While a node is confined to one core, its virtual CPUs wait for each other. Only other work on that core can starve it.
"""

import bisect
import enum
import itertools
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.core.blame import Blame
from lab.core.formatting import count
from lab.core.model import JSON, ParseError, Raw
from lab.core.partial_text import UnknownPart
from lab.nodes import find_provider
from lab.parsers.cpu_times import subtract_cpu_times

LOAD_FILE = "load.jsonl"
"""Attempts of revisions before 5 lack it, and count as not starved."""
PROVIDER = "provider"
"""The key under which the provider of an attempt is added to its raw output when it is read. It is never stored."""
WAIT_PER_RUN = 1.5
LEAST_WAIT_S = 1.0
LEAST_SHARE = 0.1
SERVICES_SHARE = 0.5
"""The kubelet and the runtime always wait a little for each other, so they must wait for this share of a period."""
MOST_IDLE = 0.1
"""A node whose CPUs are idle for a larger share has room for its pods."""
LEAST_OTHER_CORES = 0.1
"""Less other work than this does not explain the waits of a local node."""
MOST_CONFINED_CPUS = 3
"""A node with more CPUs is never confined to one core."""
PERIOD_S = 0.1
"""The period of a CPU limit."""
REACH_S = 5.0
"""A sample stands for the time up to this far from it. Its counters include what happened since the previous one, and
the first sample of a node can take three seconds."""
RECENT_S = 60.0
"""After a timeout, the lab looks back this many seconds to see whether the node was short of CPU time."""
SAME_CLOCK_S = 2.0
"""A sample of the node takes up to this long to be read, so a smaller offset between the clocks cannot be seen."""


class Bottleneck(enum.Enum):
    """Who had to wait for whom."""

    MACHINE = enum.auto()
    """A local node, for the CPUs of this machine."""
    HYPERVISOR = enum.auto()
    """A remote node, or this machine if it is virtual, for the CPUs of its host."""
    POD = enum.auto()
    """A pod, for the CPUs of its node."""
    SERVICES = enum.auto()
    """The kubelet and the container runtime, for the CPUs of their node."""
    UNSAMPLED = enum.auto()
    """Nobody knows: samples are missing."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Starvation:
    """The evidence that a node was starved, or that ``unsampled_s`` of the period could hide it.

    ``other_cores`` were used by other work, and ``cpus`` are the node's.
    """

    cause: Bottleneck
    seconds: float
    waited_s: float
    ran_s: float
    other_cores: float = 0.0
    cpus: int = 0
    unsampled_s: float = 0.0
    provider: str = ""

    @property
    def was_seen(self) -> bool:
        """Whether samples show the starvation."""
        return self.cause is not Bottleneck.UNSAMPLED

    @property
    def is_crowded(self) -> bool:
        """Whether the node had too few CPUs for its own pods."""
        return self.cause in (Bottleneck.POD, Bottleneck.SERVICES)

    @property
    def blame(self) -> Blame:
        """Who caused it. A node that its own pods crowd would be as crowded in the next attempt."""
        return Blame.PODS if self.is_crowded else Blame.MACHINE

    def summarize(self) -> str:
        return "the node was starved" if self.was_seen else "the node may have been starved"

    def describe_node(self) -> str:
        """Return the node as the object of a preposition."""
        return "a starved node" if self.was_seen else "a node without load samples"

    def describe(self) -> str:
        """Return a clause that names the starvation, with the figures."""
        return f"{self.summarize()}: {self.describe_figures(node='it')}"

    def describe_figures(self, node: str = "the node") -> str:
        """Return a clause that says who waited for how long."""
        if not self.was_seen:
            return f"{node} has no load samples for {self.unsampled_s:.0f} of {self.seconds:.0f} s"
        if self.is_crowded:
            subject = "the pod" if self.cause is Bottleneck.POD else "the kubelet and the runtime"
            return f"{subject} waited {self.waited_s:.0f} of {self.seconds:.0f} s for {count(self.cpus, 'busy CPU')}"
        speed = self.ran_s / (self.ran_s + self.waited_s)
        text = f"{node} ran at {speed:.0%} of its speed for {self.seconds:.0f} s"
        if self.cause is Bottleneck.HYPERVISOR:
            return f"{text} because of CPU steal time"
        return f"{text} while other work on this machine used {self.other_cores:.1f} cores"

    def explain_timeout(self, timeout: str) -> str:
        """Return the message of a timeout, followed by the starvation. A wait can also be for what never happens."""
        return f"{timeout}. This may be the cause: {self.explain()}"

    def advise(self) -> str:
        if not self.was_seen:
            return "measure again"
        if self.is_crowded:
            return (
                "run fewer pods, or give the node more CPUs with --node-cpus; "
                "in an experiment, set `cpus` under [node], or `contention = true` if the pods are meant to compete"
            )
        if self.cause is Bottleneck.HYPERVISOR:
            return find_provider(self.provider).steal_remedy
        if self.other_cores < LEAST_OTHER_CORES:
            return "this machine has too few CPUs for the node, so run fewer pods or give the node fewer CPUs"
        return "measure again when this machine is quieter, or one version at a time"

    def explain(self) -> str:
        """Return the figures and what to do."""
        return f"{self.describe()}; {self.advise()}"


def to_unknown_part(starvation: Starvation | None) -> UnknownPart | None:
    """Return what claims read in place of a value that a starved node may have decided."""
    if starvation is None:
        return None
    return UnknownPart(f"is not known, because {starvation.describe()}", starvation.advise(), blame=starvation.blame)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Span:
    """The time between two samples. ``other_s`` is the CPU time of other work, without this machine's steal time."""

    start_s: float
    end_s: float
    waited_s: float
    ran_s: float = 0.0
    other_s: float = 0.0
    stolen_s: float = 0.0
    is_confined: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Waits:
    """Who waited for a CPU during an attempt, and when. Times are on the node's clock; ``pods`` are by UID.

    ``machine_times`` and ``node_times`` are those of the samples, in order. ``node_times`` is None if the node was not
    meant to have any.
    """

    machine: Sequence[_Span] = ()
    hypervisor: Sequence[_Span] = ()
    services: Sequence[_Span] = ()
    pods: Mapping[str, Sequence[_Span]] = field(default_factory=dict)
    cpus: int = 0
    machine_times: Sequence[float] = ()
    node_times: Sequence[float] | None = None
    asks_for_contention: bool = False
    provider: str = ""
    """The provider of a remote node. A local one loses time to the hypervisor of this machine."""

    @classmethod
    def from_raw(cls, raw: Raw) -> Waits:
        """Parse the samples of an attempt, or raise ParseError."""
        if LOAD_FILE not in raw:
            return cls()
        try:
            records = [json.loads(line) for line in raw[LOAD_FILE].splitlines()]
            return cls.from_records(records, raw.get(PROVIDER, ""))
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
            raise ParseError(f"{LOAD_FILE} is damaged", raw[LOAD_FILE][-200:]) from error

    @classmethod
    def from_records(cls, records: Sequence[JSON], provider: str = "") -> Waits:
        """Read a ``start`` record, and the samples of the ``machine`` and of the ``node``."""
        start, *written = records
        samples = [{**sample, "t": float(sample["t"])} for sample in written]
        machine = [sample for sample in samples if sample["kind"] == "machine"]
        node = [sample for sample in samples if sample["kind"] == "node"]
        node_pairs = list(itertools.pairwise(node))
        crowded_pairs = [] if start["asks_for_contention"] else itertools.pairwise(_select_unconfined(samples))
        pods: dict[str, list[_Span]] = {}
        services = []
        for first, last in crowded_pairs:
            cpu_times = subtract_cpu_times(first["stat"], last["stat"])
            is_saturated = cpu_times.idle_s <= MOST_IDLE * cpu_times.total_s
            if is_saturated:
                services += _read_services_span(first, last)
            for uid in last["pods"]:
                pods.setdefault(uid, []).extend(_read_pod_span(first, last, uid, is_saturated))
        # Release 0.8.0 did not record whether a node was meant to have samples.
        expects_samples = bool(node) or start.get("expects_samples", False)
        waits = cls(
            machine=[_read_machine_span(*pair) for pair in itertools.pairwise(machine)],
            # The steal time of a local node repeats what this machine has recorded.
            hypervisor=[] if machine else [_read_steal_span(*pair) for pair in node_pairs],
            services=services,
            pods=pods,
            cpus=node[0]["cpus"] if node else 0,
            machine_times=sorted(sample["t"] for sample in machine),
            node_times=sorted(sample["t"] for sample in node) if expects_samples else None,
            asks_for_contention=start["asks_for_contention"],
            provider="" if machine else provider,
        )
        return waits._move_machine_samples(_estimate_lead_s(samples))

    def align(self, lead_s: float) -> Waits:
        """Apply how far this machine's clock was ahead of the node's, unless the node's own samples have shown it."""
        return self if self.node_times else self._move_machine_samples(lead_s)

    def _move_machine_samples(self, lead_s: float) -> Waits:
        if abs(lead_s) <= SAME_CLOCK_S:
            return self
        spans = [replace(span, start_s=span.start_s - lead_s, end_s=span.end_s - lead_s) for span in self.machine]
        return replace(self, machine=spans, machine_times=[time_s - lead_s for time_s in self.machine_times])

    def find_outside(self, start_s: float, end_s: float) -> Starvation | None:
        """Return the evidence that work outside the node starved it during a period, if there is any."""
        return self._find_seen_outside(start_s, end_s) or self._find_unsampled_outside(start_s, end_s)

    def find_other_work(self, start_s: float, end_s: float) -> Starvation | None:
        """Return the evidence that samples show other work or steal time to have starved the node during a period.

        Unlike :meth:`find_outside`, it ignores missing samples, and a machine that has too few CPUs for the node.
        """
        seen = self._find_seen_outside(start_s, end_s)
        is_alone = seen and seen.cause is Bottleneck.MACHINE and seen.other_cores < LEAST_OTHER_CORES
        return None if is_alone else seen

    @property
    def sampled_period(self) -> tuple[float, float]:
        """The times of the first and the last sample."""
        times = self.machine_times or self.node_times or (0.0,)
        return times[0], times[-1]

    def find_for_program(self, start_s: float, end_s: float, uid: str) -> Starvation | None:
        """Return the evidence that the programs of a pod lacked CPU time during a period."""
        return self._find_seen_for_program(start_s, end_s, uid) or self._find_unsampled(start_s, end_s)

    def find(self, start_s: float, end_s: float, uid: str = "") -> Starvation | None:
        """Return the evidence that anything in the node was starved during a period, except other pods than this."""
        services = self._add_up(Bottleneck.SERVICES, self.services, start_s, end_s)
        seen = self._find_seen_for_program(start_s, end_s, uid) or _select_starved(services)
        return seen or self._find_unsampled(start_s, end_s)

    def find_recent(self, silent_s: float = 0.0) -> Starvation | None:
        """Return the evidence that the node was starved in the last minute. It ends ``silent_s`` after the samples."""
        times = [*self.machine_times, *(self.node_times or ())]
        if not times:
            return None
        now_s = max(times) + silent_s
        return self.find(max(min(times), now_s - RECENT_S), now_s)

    def was_machine_ever_busy(self) -> bool:
        """Return whether this machine starved a local node for any ten seconds."""
        return any(self._find_seen_outside(span.start_s, span.start_s + 10) for span in self.machine)

    def _find_seen_outside(self, start_s: float, end_s: float) -> Starvation | None:
        machine = self._add_up(Bottleneck.MACHINE, self.machine, start_s, end_s)
        hypervisor = self._add_up(Bottleneck.HYPERVISOR, self.hypervisor, start_s, end_s)
        return _select_starved(machine) or _select_starved(hypervisor)

    def _find_seen_for_program(self, start_s: float, end_s: float, uid: str) -> Starvation | None:
        pod = self._add_up(Bottleneck.POD, self.pods.get(uid, ()), start_s, end_s)
        return self._find_seen_outside(start_s, end_s) or _select_starved(pod)

    def _find_unsampled_outside(self, start_s: float, end_s: float) -> Starvation | None:
        return self._find_gaps(self.machine_times or self.node_times, start_s, end_s)

    def _find_unsampled(self, start_s: float, end_s: float) -> Starvation | None:
        inside = None if self.asks_for_contention else self._find_gaps(self.node_times, start_s, end_s)
        return inside or self._find_unsampled_outside(start_s, end_s)

    def _find_gaps(self, times: Sequence[float] | None, start_s: float, end_s: float) -> Starvation | None:
        """The first sample of this machine begins the attempt. A period that looks further back misses nothing."""
        if times is None:
            return None
        seconds = end_s - start_s
        begin_s = max(start_s, self.machine_times[0]) if self.machine_times else start_s
        unsampled_s = _compute_unsampled_s(times, begin_s, end_s)
        if unsampled_s < max(LEAST_WAIT_S, LEAST_SHARE * seconds):
            return None
        return Starvation(cause=Bottleneck.UNSAMPLED, seconds=seconds, waited_s=0.0, ran_s=0.0, unsampled_s=unsampled_s)

    def _add_up(self, cause: Bottleneck, spans: Iterable[_Span], start_s: float, end_s: float) -> Starvation:
        waited_s = 0.0
        ran_s = 0.0
        other_s = 0.0
        stolen_s = 0.0
        for span in spans:
            if span.end_s <= start_s or span.start_s >= end_s:
                continue
            overlap_s = min(span.end_s, end_s) - max(span.start_s, start_s)
            if overlap_s > 0:
                share = overlap_s / (span.end_s - span.start_s)
                waited_s += share * span.waited_s
                ran_s += share * span.ran_s
                other_s += share * span.other_s
                stolen_s += share * span.stolen_s
        seconds = end_s - start_s
        if stolen_s > max(0.0, other_s, LEAST_OTHER_CORES * seconds):
            cause = Bottleneck.HYPERVISOR
        other_cores = max(0.0, other_s / seconds) if seconds > 0 else 0.0
        return Starvation(
            cause=cause,
            seconds=seconds,
            waited_s=waited_s,
            ran_s=ran_s,
            other_cores=other_cores,
            cpus=self.cpus,
            provider=self.provider,
        )


def _select_unconfined(samples: Sequence[JSON]) -> list[JSON]:
    """Return the samples of the node since it was last confined."""
    selected: list[JSON] = []
    for sample in samples:
        if "core" in sample:
            selected.clear()
        elif sample["kind"] == "node":
            selected.append(sample)
    return selected


def _estimate_lead_s(samples: Sequence[JSON]) -> float:
    """Return how far this machine's clock is ahead of the node's.

    Each sample of the node follows the sample of this machine with which it was read. The first quartile is that of
    fresh ones: neither a backlog nor a slow sample of this machine moves it.
    """
    leads_s: list[float] = []
    read_s = None
    for sample in samples:
        if sample["kind"] == "machine":
            read_s = sample["t"]
        elif read_s is not None:
            leads_s.append(read_s - sample["t"])
    return sorted(leads_s)[len(leads_s) // 4] if leads_s else 0.0


def _compute_unsampled_s(times: Sequence[float], start_s: float, end_s: float) -> float:
    """Return how much of a period is beyond the reach of every sample."""
    first = bisect.bisect_left(times, start_s - REACH_S)
    last = bisect.bisect_right(times, end_s + REACH_S)
    unsampled_s = 0.0
    covered_until_s = start_s
    for time_s in times[first:last]:
        unsampled_s += max(0.0, time_s - REACH_S - covered_until_s)
        covered_until_s = time_s + REACH_S
    return unsampled_s + max(0.0, end_s - covered_until_s)


def _select_starved(figures: Starvation) -> Starvation | None:
    share = SERVICES_SHARE if figures.cause is Bottleneck.SERVICES else LEAST_SHARE
    least_s = max(WAIT_PER_RUN * figures.ran_s, LEAST_WAIT_S, share * figures.seconds)
    return figures if figures.waited_s >= least_s else None


def _read_machine_span(first: JSON, last: JSON) -> _Span:
    times = subtract_cpu_times(first["stat"], last["stat"])
    ran_s = last["ran_s"] - first["ran_s"]
    waited_s = last["waited_s"] - first["waited_s"]
    is_confined = "core" in first and "core" in last
    if is_confined:
        core_s = subtract_cpu_times(first["core"]["stat"], last["core"]["stat"]).working_s
        node_s = last["core"]["node_s"] - first["core"]["node_s"]
        waited_s = min(waited_s, max(0.0, core_s - node_s))
    if times.working_s > 0:
        # If this machine is virtual, the node has lost its share of the steal time.
        waited_s += times.stolen_s * min(1.0, ran_s / times.working_s)
    other_s = times.working_s - (last["own_s"] - first["own_s"])
    return _Span(
        start_s=first["t"],
        end_s=last["t"],
        waited_s=waited_s,
        ran_s=ran_s,
        other_s=other_s,
        stolen_s=times.stolen_s,
        is_confined=is_confined,
    )


def _read_steal_span(first: JSON, last: JSON) -> _Span:
    times = subtract_cpu_times(first["stat"], last["stat"])
    return _Span(start_s=first["t"], end_s=last["t"], waited_s=times.stolen_s, ran_s=times.working_s)


def _read_services_span(first: JSON, last: JSON) -> list[_Span]:
    """Return nothing if the kernel has no pressure counters."""
    if first["services_usec"] is None or last["services_usec"] is None:
        return []
    waited_s = (last["services_usec"] - first["services_usec"]) / 1e6
    return [_Span(start_s=first["t"], end_s=last["t"], waited_s=waited_s)]


def _read_pod_span(first: JSON, last: JSON, uid: str, is_saturated: bool) -> list[_Span]:
    """The kernel counts the time that a pod is throttled as waiting, but its own limit does not starve it."""
    before = first["pods"].get(uid, [0, 0, 0])
    after = last["pods"][uid]
    if None in (*before, *after):
        return []
    ran_usec, waited_usec, throttled_periods = (new - old for old, new in zip(before, after, strict=True))
    waited_s = 0.0
    if is_saturated:
        # The count falls when a container exits.
        throttled_s = max(0, throttled_periods) * PERIOD_S
        waited_s = max(0.0, waited_usec / 1e6 - throttled_s)
    return [_Span(start_s=first["t"], end_s=last["t"], waited_s=waited_s, ran_s=ran_usec / 1e6)]
