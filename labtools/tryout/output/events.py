"""Select the events of a pod that still matter at the end of its watch."""

from dataclasses import replace

from lab.parsers.events import Probe
from lab.terminal import console
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.observation import WatchedContainer, WatchedPod
from lab.workload_stages.watch.probes import ProbeState


def list_remarks(pod: WatchedPod) -> list[str]:
    """List what explains the outcome of a pod. Only ``--verbose`` has the failures of probes that are over."""
    if console.is_verbose():
        return stage.list_remarks(pod)
    containers = {name: _drop_past_failures(container) for name, container in pod.containers.items()}
    return stage.list_remarks(replace(pod, containers=containers))


def _drop_past_failures(container: WatchedContainer) -> WatchedContainer:
    """Keep the last failure of each probe that has not been seen to pass since."""
    last = {event.probe: event for event in container.events if event.kind is Kind.PROBE_FAILED}
    current = [event for probe, event in last.items() if not _has_recovered(container, probe)]
    events = [event for event in container.events if event.kind is not Kind.PROBE_FAILED or event in current]
    return replace(container, events=events)


def _has_recovered(container: WatchedContainer, probe: Probe | None) -> bool:
    if any(event.kind is Kind.PROBE_KILL and event.probe is probe for event in container.events):
        return False
    if any(item.probe is probe and item.state is not ProbeState.NOT_SEEN for item in container.open_probes):
        return False
    if probe is Probe.STARTUP:
        return bool(container.status and container.status.started)
    if probe is Probe.READINESS:
        return bool(container.ready) and not container.find(Kind.PROBE_KILL)
    return container.is_running and not container.was_signalled
