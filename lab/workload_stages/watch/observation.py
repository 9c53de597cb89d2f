"""What the watch stage saw of pods and their containers."""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.reads import Read
from lab.kubernetes.client.status import Status
from lab.manifest.workloads import Object, list_containers, list_mappings
from lab.parsers.events import Hook, Probe
from lab.parsers.raw_lines import RawLine
from lab.parsers.starvation import Starvation
from lab.rules.defaults import read_pod
from lab.rules.expected import REGULAR_CONTAINER, SIDECAR
from lab.stages.common.admissions.records import Admission
from lab.stages.common.other_work.contention import MachineLoad
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.containers import ContainerRecord
from lab.workload_stages.pod_history.downward_api import find_node_sized_variables
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.watch.probes import OpenProbe, ProbeState, find_port
from lab.workload_stages.watch.shutdown import Shutdown

FULL = 0.9
"""The share of its limit from which a cgroup counts as the one that ran out of memory."""


class ContainerPhase(enum.Enum):
    """Where the current instance of a container stands."""

    WAITING = enum.auto()
    RUNNING = enum.auto()
    TERMINATED = enum.auto()
    STALE = enum.auto()
    """It has exited, but its status still says that it runs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """The counters of a pod, or of all instances of a container. Unless ``is_exact``, they are lower bounds."""

    limit_mib: float | None = None
    peak_mib: float | None = None
    throttled_periods: int | None = None
    periods: int | None = None
    oom_kills: int | None = None
    is_exact: bool = False
    source: str = ""
    cpu_s: float | None = None

    @property
    def is_full(self) -> bool:
        """Whether its peak is close enough to its limit to have caused an OOM kill."""
        return bool(self.limit_mib and self.peak_mib and self.peak_mib >= FULL * self.limit_mib)


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedContainer(ContainerRecord):
    """A container at the end of the watch. Its log is that of its last termination, if it had one."""

    kind: str = REGULAR_CONTAINER
    phase: ContainerPhase = ContainerPhase.WAITING
    message: str = ""
    hook_output: str = ""
    """What the kubelet said about its failed postStart hook."""
    usage: Usage = Usage()
    log: ContainerLog | None = None
    tail: Sequence[str] | None = None
    matches: Sequence[str] = ()
    """The lines of its whole log that `lab try` has searched for, such as a failed name lookup."""
    sources: Mapping[str, RawLine] = field(default_factory=dict)
    restart_policy: str = "Always"
    open_probes: Sequence[OpenProbe] = ()
    cores: float | None = None
    """Its average CPU usage while its instances ran."""

    @property
    def known_lines(self) -> list[str]:
        """The lines of its log that the lab has read, the newest last."""
        return [*self.matches, *(self.tail or ())]

    def locate(self, name: str) -> RawLine:
        return self.usage.source if name == "oom_kills" else self.sources.get(name, "")

    @property
    def is_running(self) -> bool:
        return self.phase is ContainerPhase.RUNNING

    @property
    def was_signalled(self) -> bool:
        """Whether it still runs after its stop signal. The kubelet logs that even if it drops its events."""
        signal = self.find(Kind.SIGNALLED)
        return (
            self.is_running and signal is not None and self.status is not None and signal.container_id == self.status.id
        )

    @property
    def has_failing_probe(self) -> bool:
        """Whether the last result of a probe was a failure that no starved node explains."""
        return any(item.state is ProbeState.FAILING and not item.starvation for item in self.open_probes)

    @property
    def has_succeeded(self) -> bool:
        return self.phase is ContainerPhase.TERMINATED and self.exit_code == 0

    def describe_state(self) -> str:
        """Return its state in a few words; empty if it has no status."""
        if self.phase is ContainerPhase.STALE:
            return "exited, status pending"
        return self.status.describe_state() if self.status else ""

    @property
    def has_failed_hook(self) -> bool:
        """Whether its postStart hook has failed. The kubelet then kills it, and only afterwards updates its status."""
        return any(event.hook is Hook.POST_START for event in self.events)

    @property
    def has_failed(self) -> bool:
        """Whether it was killed, failed or restarted. A sidecar is killed whenever its pod completes."""
        is_killed = self.find(Kind.OOM_KILL, Kind.PROBE_KILL) or self.has_failed_hook
        has_error_code = self.exit_code and self.kind != SIDECAR
        return bool(is_killed or self.restarts or has_error_code)

    @property
    def is_at_fault(self) -> bool:
        """Whether it has failed in a way that no starved node explains: by an OOM kill, its own exit or its hook."""
        if self.starvation is None or not self.has_failed:
            return self.has_failed
        signalled = {event.container_id for event in self.events if event.kind is Kind.SIGNALLED}
        ended = {event.container_id for event in self.events if event.kind is Kind.TERMINATED}
        terminations = self.status.terminations if self.status else ()
        ended -= {state.id for state in terminations if state.meaning.has_timed_out}
        probe_kills = sum(event.count for event in self.events if event.kind is Kind.PROBE_KILL)
        has_own_exit = len(ended) > max(len(ended & signalled), probe_kills)
        return has_own_exit or self.has_failed_hook or self.find(Kind.OOM_KILL) is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchedPod:
    """A pod in one repetition. ``problem`` says why it does not run; ``invalid`` why its timings do not count."""

    containers: Mapping[str, WatchedContainer]
    qos: str | None = None
    qos_source: RawLine = ""
    status: Status | None = None
    status_source: RawLine = ""
    message: str | None = None
    """That of its status, with its gaps."""
    ready_s: float | None = None
    """From the start of its first container until it first became ready."""
    in_hook: str = ""
    """The container that is still in its postStart hook."""
    shutdown: Shutdown | None = None
    is_cpu_shared: bool = False
    """Whether it has a pod-level CPU limit."""
    usage: Usage = Usage()
    problem: str = ""
    warnings: Sequence[str] = ()
    events: Sequence[Event] = ()
    invalid: Sequence[str] = ()
    has_services: bool = False
    node_causes: Sequence[str] = ()
    """How the node may have made it fail."""
    jvm_kills: Sequence[str] = ()
    """How the node's kernel may have decided the OOM kill of a JVM."""
    starvation: Starvation | None = None
    """The evidence that the node was starved over the whole watch."""
    slow_start: Starvation | None = None
    """The evidence that the node delayed it until it first became ready."""
    spec: Object = field(default_factory=dict)
    created_s: float | None = None
    end_s: float = 0.0
    """When the watch ended. Like the other points in time, it is a Unix time on the node's clock."""
    is_problem_own: bool = False
    """Whether Kubernetes has given a reason for its ``problem`` that is not a fault of the node."""
    is_final: bool = False
    """Whether it has ended, or Kubernetes has said why it cannot create a container, which the lab never changes."""
    ignored_sub_paths: Sequence[str] = ()
    """The image volumes whose ``subPath`` the node's runtime ignores."""
    admission: Admission | None = None
    """What the API server said about its workload. Only `lab try` reads that."""
    eviction: str = ""
    """The message of the kubelet's event. The status reports an eviction only after the containers have ended."""
    storage_due_s: float | None = None
    """When the kubelet should check its disk usage, if it has not yet. Only `lab try` reads that."""
    ports: Sequence[int] = ()
    """The TCP ports on which it was ever seen to listen. Only `lab try` samples them."""
    loopback_ports: Sequence[int] = ()
    """Those of them that were open only on a loopback address."""

    def get_container_spec(self, name: str) -> Object:
        return next((container for container in list_containers(self.spec) if container["name"] == name), {})

    def list_closed_ports(self, name: str) -> list[int]:
        """Return the ports of a container's failed probes on which the pod never listened, if it did on others."""
        return [port for port in self._list_failed_ports(name) if self.ports and port not in self.ports]

    def list_unreachable_ports(self, name: str) -> list[int]:
        """Return the ports of a container's failed probes that are open only on a loopback address."""
        return [port for port in self._list_failed_ports(name) if port in self.loopback_ports]

    def _list_failed_ports(self, name: str) -> list[int]:
        failed = {event.probe for event in self.containers[name].events if event.kind is Kind.PROBE_FAILED}
        probed = {find_port(self.get_container_spec(name), probe) for probe in failed if probe}
        return sorted(filter(None, probed))

    def has_wrong_port(self, name: str) -> bool:
        """Return whether a container listened, but not where it is probed. A starved node does not cause that."""
        if self.list_unreachable_ports(name):
            return True
        probed = {find_port(self.get_container_spec(name), probe) for probe in Probe}
        has_listened = len(self.containers) == 1 or not probed.isdisjoint(self.ports)
        # A program may open a port that its container declares long after its other ones.
        declared = {port.get("containerPort") for port in list_mappings(self.get_container_spec(name), "ports")}
        return has_listened and not declared.issuperset(self.list_closed_ports(name))

    def find_first_s(self, kind: Kind) -> float | None:
        return min((event.time_s for event in self.events if event.kind is kind and event.time_s), default=None)

    @property
    def started_s(self) -> float | None:
        return self.find_first_s(Kind.STARTED)

    def find_end_s(self) -> float | None:
        """Return when its last container ended, or else the end of the watch."""
        if self.status is None or not self.status.is_finished:
            return self.end_s
        return max(
            (event.time_s for event in self.events if event.kind is Kind.TERMINATED and event.time_s), default=None
        )

    @property
    def node_sized_variables(self) -> list[str]:
        """The warnings about variables that got the size of the lab's node."""
        return list(find_node_sized_variables(self.spec, read_pod(self.spec))) if self.spec else []

    @property
    def container_starvation(self) -> Starvation | None:
        """The evidence that the node may have decided the state of one of its containers."""
        return next((container.starvation for container in self.containers.values() if container.starvation), None)

    @property
    def awaits_hook_output(self) -> bool:
        """Whether only an event has reported a failed postStart hook. Its output follows with the status."""
        return any(container.has_failed_hook and not container.was_created for container in self.containers.values())

    @property
    def was_evicted(self) -> bool:
        """Whether the kubelet ended it after it had started."""
        kinds = {event.kind for event in self.events}
        return Kind.EVICTED in kinds and any(container.was_created for container in self.containers.values())

    @property
    def has_trouble(self) -> bool:
        """Whether a container has failed, or is neither ready nor completed."""
        for container in self.containers.values():
            is_ready_or_completed = container.ready or container.exit_code == 0
            if container.has_failed or not is_ready_or_completed:
                return True
        return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Watched:
    """The pods of every repetition. ``loads`` has this machine's load in every window with a neighbour."""

    runs: Sequence[Mapping[str, WatchedPod]]
    duration_s: float
    is_user_mode: bool
    loads: Sequence[MachineLoad]
    has_services: bool = False
    watched_s: float = 0.0
    """How long the longest window really lasted, including the start of its pods."""
    starvations: Mapping[str, Starvation] = frozendict()
    """By pod, the evidence that other work or steal time starved the node in its last window or an earlier one."""

    def find_starvation(self, read: Read) -> Starvation | None:
        """Return that evidence for the pod of a value."""
        return next((starvation for pod, starvation in self.starvations.items() if read.may_be_of(pod)), None)
