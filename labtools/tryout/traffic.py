"""Tell whether a container that listens has served anything but probes. See node-scripts/pod_memory.py."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.manifest.workloads import Object, list_containers
from lab.parsers.events import Probe
from lab.parsers.lines import filter_by_kind, parse_records
from lab.workload_stages.watch.probes import read_schedule

EXTRA_RUNS = 5
"""The kubelet also runs a probe when the pod's status changes, and a hook or a waiting pod may connect too."""
PROBE_BYTES = 4 << 10
"""What a pod receives in one probe, with a TLS handshake."""
COMMAND_CONNECTIONS = 2
COMMAND_BYTES = 32 << 10
"""A command that probes over the loopback interface may connect twice, and the pod receives the response too."""
BACKGROUND_BYTES = 8 << 10
"""IPv6 discovery by other pods, and a few name lookups."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Traffic:
    """The TCP ports on which a container listens, and what its whole pod has accepted and received."""

    time_s: float
    ports: Sequence[int]
    connections: int | None
    received_bytes: int | None

    @property
    def is_counted(self) -> bool:
        """Whether both counters are known."""
        return self.connections is not None and self.received_bytes is not None


def parse_traffic(text: str) -> dict[tuple[str, str], Traffic]:
    """Return the containers that listened at the end of a watch, by pod UID and name."""
    traffic = {}
    for record in filter_by_kind(parse_records(text, "pod-memory"), "traffic"):
        traffic[record["uid"], record["container"]] = Traffic(
            time_s=record["t"],
            ports=record["ports"],
            connections=record["connections"],
            received_bytes=record["received"],
        )
    return traffic


class Ports(NamedTuple):
    """The TCP ports on which a pod was ever seen to listen, and those that were only on a ``loopback`` address."""

    all: Sequence[int] = ()
    loopback: Sequence[int] = ()


def parse_ports(text: str) -> dict[str, Ports]:
    """Return the ports of each pod, by its UID. Releases up to 0.11.2 did not record their addresses."""
    ports: dict[str, set[int]] = {}
    reachable: dict[str, set[int]] = {}
    for record in parse_records(text, "pod-memory"):
        if record["kind"] in ("ports", "traffic"):
            listening = set(record["ports"])
            ports.setdefault(record["uid"], set()).update(listening)
            reachable.setdefault(record["uid"], set()).update(listening.difference(record.get("loopback", ())))
    return {uid: Ports(sorted(listening), sorted(listening - reachable[uid])) for uid, listening in ports.items()}


def is_idle(traffic: Traffic, spec: Object, *, life_s: float, start_s: float) -> bool:
    """Return whether the probes of a pod can explain its traffic. It lived for ``life_s``, and started in ``start_s``.

    A counter that is missing shows no load.
    """
    if traffic.connections == 0:
        return True
    connections = float(EXTRA_RUNS)
    received_bytes = float(BACKGROUND_BYTES)
    for container in list_containers(spec):
        for probe in Probe:
            schedule = read_schedule(container, probe)
            if schedule is None:
                continue
            seconds = start_s if probe is Probe.STARTUP else life_s
            runs = seconds / schedule.period_s + EXTRA_RUNS
            connections += runs * (COMMAND_CONNECTIONS if schedule.is_command else 1)
            received_bytes += runs * (COMMAND_BYTES if schedule.is_command else PROBE_BYTES)
    return (traffic.connections or 0) <= connections and (traffic.received_bytes or 0) <= received_bytes
