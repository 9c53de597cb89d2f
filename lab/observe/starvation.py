"""Decide whether a node was starved of CPU during a period, from the samples that every attempt stores.

Something is *starved* if it spent 60 % of the time that it could have run waiting for a CPU. Two busy nodes that share
this machine wait for half of it, and still work. The wait must also be long enough to matter: a tenth of the period,
and a second, which is a probe's default timeout.

For example, a node that runs for 0.2 s and waits for 0.6 s in each second from 100 to 110 is starved in that period.
It is not starved in the period from 0 to 110, of which it lost too little.
"""

from __future__ import annotations

import enum
import itertools
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.formatting import count
from lab.core.model import JSON, ParseError, Raw
from lab.core.partial_text import Gap
from lab.observe.cpu_times import subtract_cpu_times

LOAD_FILE = "load.jsonl"
"""Attempts of revisions before 5 lack it, and count as not starved."""
WAIT_PER_RUN = 1.5
LEAST_WAIT_S = 1.0
LEAST_SHARE = 0.1
SERVICES_SHARE = 0.5
"""The kubelet and the runtime always wait a little for each other, so they must wait for this share of a period."""
MOST_IDLE = 0.1
"""A node whose CPUs are idle for a larger share has room for its pods."""
LEAST_OTHER_CORES = 0.1
"""Less other work than this does not explain the waits of a local node."""
PERIOD_S = 0.1
"""The period of a CPU limit."""


class Cause(enum.Enum):
    """Who had to wait for whom."""

    MACHINE = enum.auto()
    """A local node, for the CPUs of this machine."""
    HYPERVISOR = enum.auto()
    """A remote node, for the CPUs of its host."""
    POD = enum.auto()
    """A pod, for the CPUs of its node."""
    SERVICES = enum.auto()
    """The kubelet and the container runtime, for the CPUs of their node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Starvation:
    """The evidence that a node was starved. ``other_cores`` were used by other work, and ``cpus`` are the node's."""

    cause: Cause
    seconds: float
    waited_s: float
    ran_s: float
    other_cores: float = 0.0
    cpus: int = 0

    @property
    def is_crowded(self) -> bool:
        """Whether the node had too few CPUs for its own pods."""
        return self.cause in (Cause.POD, Cause.SERVICES)

    def describe(self) -> str:
        """Return a clause that names the starvation, with the figures."""
        return f"the node was starved: {self.describe_figures(node='it')}"

    def describe_figures(self, node: str = "the node") -> str:
        """Return a clause that says who waited for how long."""
        if self.is_crowded:
            subject = "the pod" if self.cause is Cause.POD else "the kubelet and the runtime"
            return f"{subject} waited {self.waited_s:.0f} of {self.seconds:.0f} s for {count(self.cpus, 'busy CPU')}"
        speed = self.ran_s / (self.ran_s + self.waited_s)
        text = f"{node} ran at {speed:.0%} of its speed for {self.seconds:.0f} s"
        if self.cause is Cause.HYPERVISOR:
            return f"{text} because of CPU steal time"
        return f"{text} while other work on this machine used {self.other_cores:.1f} cores"

    def advise(self) -> str:
        """Return a clause that says what to do."""
        if self.is_crowded:
            return (
                "run fewer pods, or give the node more CPUs with --node-cpus; "
                "in an experiment, set `cpus` under [node], or `contention = true` if the pods are meant to compete"
            )
        if self.cause is Cause.HYPERVISOR:
            return "measure again, or use a machine with dedicated CPUs"
        if self.other_cores < LEAST_OTHER_CORES:
            return "this machine has too few CPUs for the node, so run fewer pods or give the node fewer CPUs"
        return "measure again when this machine is quieter, or one version at a time"

    def explain(self) -> str:
        """Return the figures and what to do."""
        return f"{self.describe()}; {self.advise()}"


def to_gap(starvation: Starvation | None) -> Gap | None:
    """Return what claims read in place of a value that a starved node may have decided."""
    if starvation is None:
        return None
    return Gap(f"is not known, because {starvation.describe()}", starvation.advise())


@dataclass(frozen=True, slots=True, kw_only=True)
class _Span:
    """The time between two samples. ``other_s`` is the CPU time of other work."""

    start_s: float
    end_s: float
    waited_s: float
    ran_s: float = 0.0
    other_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Waits:
    """Who waited for a CPU during an attempt, and when. Times are Unix times; ``pods`` are by UID."""

    machine: Sequence[_Span] = ()
    hypervisor: Sequence[_Span] = ()
    services: Sequence[_Span] = ()
    pods: Mapping[str, Sequence[_Span]] = field(default_factory=dict)
    cpus: int = 0

    @classmethod
    def from_raw(cls, raw: Raw) -> Waits:
        """Parse the samples of an attempt, or raise ParseError."""
        if LOAD_FILE not in raw:
            return cls()
        try:
            return cls.from_records([json.loads(line) for line in raw[LOAD_FILE].splitlines()])
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
            raise ParseError(f"{LOAD_FILE} is damaged", raw[LOAD_FILE][-200:]) from error

    @classmethod
    def from_records(cls, records: Sequence[JSON]) -> Waits:
        """Read a ``start`` record, and the samples of the ``machine`` and of the ``node``."""
        start, *written = records
        samples = [{**sample, "t": float(sample["t"])} for sample in written]
        machine = [sample for sample in samples if sample["kind"] == "machine"]
        node = [sample for sample in samples if sample["kind"] == "node"]
        node_pairs = list(itertools.pairwise(node))
        crowded_pairs = [] if start["asks_for_contention"] else node_pairs
        pods: dict[str, list[_Span]] = {}
        for first, last in crowded_pairs:
            for uid in last["pods"]:
                pods.setdefault(uid, []).extend(_read_pod_span(first, last, uid))
        return cls(
            machine=[_read_machine_span(*pair) for pair in itertools.pairwise(machine)],
            # The steal time of a local node repeats what this machine has recorded.
            hypervisor=[] if machine else [_read_steal_span(*pair) for pair in node_pairs],
            services=[span for pair in crowded_pairs for span in _read_services_span(*pair)],
            pods=pods,
            cpus=node[0]["cpus"] if node else 0,
        )

    def find_outside(self, start_s: float, end_s: float) -> Starvation | None:
        """Return the evidence that work outside the node starved it during a period, if there is any."""
        machine = self._add_up(Cause.MACHINE, self.machine, start_s, end_s)
        hypervisor = self._add_up(Cause.HYPERVISOR, self.hypervisor, start_s, end_s)
        return _select_starved(machine) or _select_starved(hypervisor)

    def find_for_program(self, start_s: float, end_s: float, uid: str) -> Starvation | None:
        """Return the evidence that the programs of a pod lacked CPU time during a period."""
        pod = self._add_up(Cause.POD, self.pods.get(uid, ()), start_s, end_s)
        return self.find_outside(start_s, end_s) or _select_starved(pod)

    def find(self, start_s: float, end_s: float, uid: str = "") -> Starvation | None:
        """Return the evidence that anything in the node was starved during a period, except other pods than this."""
        services = self._add_up(Cause.SERVICES, self.services, start_s, end_s)
        return self.find_for_program(start_s, end_s, uid) or _select_starved(services)

    def was_machine_ever_busy(self) -> bool:
        """Return whether this machine starved a local node for any ten seconds."""
        return any(self.find_outside(span.start_s, span.start_s + 10) for span in self.machine)

    def _add_up(self, cause: Cause, spans: Iterable[_Span], start_s: float, end_s: float) -> Starvation:
        waited_s = 0.0
        ran_s = 0.0
        other_s = 0.0
        for span in spans:
            overlap_s = min(span.end_s, end_s) - max(span.start_s, start_s)
            if overlap_s > 0:
                share = overlap_s / (span.end_s - span.start_s)
                waited_s += share * span.waited_s
                ran_s += share * span.ran_s
                other_s += share * span.other_s
        seconds = end_s - start_s
        other_cores = max(0.0, other_s / seconds) if seconds > 0 else 0.0
        return Starvation(
            cause=cause, seconds=seconds, waited_s=waited_s, ran_s=ran_s, other_cores=other_cores, cpus=self.cpus
        )


def _select_starved(figures: Starvation) -> Starvation | None:
    share = SERVICES_SHARE if figures.cause is Cause.SERVICES else LEAST_SHARE
    least_s = max(WAIT_PER_RUN * figures.ran_s, LEAST_WAIT_S, share * figures.seconds)
    return figures if figures.waited_s >= least_s else None


def _read_machine_span(first: JSON, last: JSON) -> _Span:
    times = subtract_cpu_times(first["stat"], last["stat"])
    ran_s = last["ran_s"] - first["ran_s"]
    waited_s = last["waited_s"] - first["waited_s"]
    if times.working_s > 0:
        # If this machine is virtual, the node has lost its share of the steal time.
        waited_s += times.stolen_s * min(1.0, ran_s / times.working_s)
    other_s = times.working_s + times.stolen_s - (last["own_s"] - first["own_s"])
    return _Span(start_s=first["t"], end_s=last["t"], waited_s=waited_s, ran_s=ran_s, other_s=other_s)


def _read_steal_span(first: JSON, last: JSON) -> _Span:
    times = subtract_cpu_times(first["stat"], last["stat"])
    return _Span(start_s=first["t"], end_s=last["t"], waited_s=times.stolen_s, ran_s=times.working_s)


def _is_saturated(first: JSON, last: JSON) -> bool:
    times = subtract_cpu_times(first["stat"], last["stat"])
    return times.idle_s <= MOST_IDLE * times.total_s


def _read_services_span(first: JSON, last: JSON) -> list[_Span]:
    """Return nothing if the kernel has no pressure counters."""
    if first["services_usec"] is None or last["services_usec"] is None or not _is_saturated(first, last):
        return []
    waited_s = (last["services_usec"] - first["services_usec"]) / 1e6
    return [_Span(start_s=first["t"], end_s=last["t"], waited_s=waited_s)]


def _read_pod_span(first: JSON, last: JSON, uid: str) -> list[_Span]:
    """The kernel counts the time that a pod is throttled as waiting, but its own limit does not starve it."""
    before = first["pods"].get(uid, [0, 0, 0])
    after = last["pods"][uid]
    if None in (*before, *after):
        return []
    ran_usec, waited_usec, throttled_periods = (new - old for old, new in zip(before, after, strict=True))
    waited_s = 0.0
    if _is_saturated(first, last):
        # The count falls when a container exits.
        throttled_s = max(0, throttled_periods) * PERIOD_S
        waited_s = max(0.0, waited_usec / 1e6 - throttled_s)
    return [_Span(start_s=first["t"], end_s=last["t"], waited_s=waited_s, ran_s=ran_usec / 1e6)]
