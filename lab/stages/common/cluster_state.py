"""The pods and the node at one moment of a stage, as far as they tell whether a stand-in of the lab mattered."""

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from lab.core.model import JSON
from lab.experiment.substitution.pod_state import NODE_LABELS, PodState
from lab.manifest.workloads import get_mapping
from lab.parsers.pods import Container, ListedPod, parse_pod_list
from lab.rules.expected import INIT, REGULAR_CONTAINER
from lab.rules.messages import REJECTED
from lab.rules.statuses import OOM_KILLED

_STOPPED = ("Evicted", "Preempting", "Terminated")
"""The values of ``status.reason`` for a pod that the kubelet has stopped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterState:
    """``pods`` has the user's pods that exist, or that have gone since the previous moment, by name."""

    pods: Mapping[str, PodState]
    other_specs: Sequence[JSON] = ()
    """The specs of all other pods that take room on the node, such as CoreDNS."""
    allocatable: Mapping[str, Any] = field(default_factory=dict)
    """The node's ``status.allocatable``; empty if the stage schedules no pod."""
    cpus: int = 0
    """The node's capacity. Busy pods can also use the CPUs that are not allocatable."""
    has_pressure: bool = False
    """Whether the node is short of memory, so that the usage of one pod can decide the fate of another."""
    is_refused: bool = False
    """Whether the API server has refused the request of this step."""
    message: str = ""
    """Its reason for that."""
    command_output: str = ""
    """What the ``exec`` of this step has written to both streams."""
    has_no_effect: bool = False
    """Whether it has refused every object of the step."""
    time_s: float = 0.0
    """The node's clock, an estimate in a plan, or 0 in a stage that does not follow its pods over time."""
    conditions: frozenset[str] = frozenset()
    """The conditions of the node that are True."""
    pressure_seen_s: Mapping[str, float] = field(default_factory=dict)
    """When the kubelet last reported each pressure condition during this step."""
    is_short_of_disk: bool = False
    """Whether the kubelet saw the disk fuller during this step than its default thresholds allow."""


States = Mapping[str, ClusterState]
"""The moments of a stage, in order. Those of the steps stage have the names of their steps."""


def read_state(
    pods_json: str,
    node_json: str = "{}",
    is_own: Callable[[ListedPod], bool] = lambda pod: pod.is_measured,
    failed_probes: Collection[tuple[str, str]] = (),
) -> ClusterState:
    """Return what a pod list and a Node show. ``is_own`` selects the user's pods.

    ``failed_probes`` has the pod's UID and the name of each container whose probe has definitely failed.
    """
    node = json.loads(node_json)
    node_labels = get_mapping(get_mapping(node, "metadata"), "labels") or NODE_LABELS
    pods = {}
    other_specs = []
    for listed in parse_pod_list(pods_json):
        pod = _read_pod(listed, node_labels, failed_probes)
        if is_own(listed):
            pods[listed.name] = pod
        elif pod.takes_node_room:
            other_specs.append(pod.spec)
    status = get_mapping(node, "status")
    cpus = int(get_mapping(status, "capacity").get("cpu", 0))
    return ClusterState(pods=pods, other_specs=other_specs, allocatable=get_mapping(status, "allocatable"), cpus=cpus)


def _read_pod(pod: ListedPod, node_labels: Mapping[str, str], failed_probes: Collection[tuple[str, str]]) -> PodState:
    status = pod.status
    is_deleted = "deletionTimestamp" in pod.item["metadata"]
    is_stopped = is_deleted or status.reason in _STOPPED
    # The kubelet can also lose the IDs of an evicted pod's containers, and reject a running pod after a restart.
    is_rejected = status.message.startswith(REJECTED) and not any(container.status.ids for container in pod.containers)
    containers = () if is_stopped else pod.containers
    failed = [(pod.uid, container.name) for container in containers if _has_failed(container)]
    return PodState(
        spec=dict(pod.spec),
        labels=get_mapping(pod.item["metadata"], "labels"),
        node_labels=node_labels,
        is_on_node=bool(pod.spec.get("nodeName")) and not is_rejected,
        has_ended=status.is_finished,
        has_failed=bool(failed),
        fails_only_probes=bool(failed) and all(container in failed_probes for container in failed),
        was_unready=is_stopped or status.find("Ready").status != "True",
        exited=frozenset(container.name for container in containers if _has_exited(container)),
        is_stopping=is_deleted,
        may_linger=is_deleted,
        phase=status.phase,
        is_failing=status.phase == "Failed" or (status.is_phase_outdated(pod.spec) and _has_last_error(pod)),
        restarts=status.restarts,
        created_s=_read_time_s(pod.item["metadata"].get("creationTimestamp")),
        ended_s=_find_end_s(pod) if status.is_finished else None,
    )


def _has_last_error(pod: ListedPod) -> bool:
    return any(
        container.status.last_termination.exit_code
        for container in pod.containers
        if container.kind == REGULAR_CONTAINER
    )


def _read_time_s(text: str | None) -> float:
    return datetime.fromisoformat(text).timestamp() if text else 0.0


def _find_end_s(pod: ListedPod) -> float:
    """The status of a rejected or evicted pod may lack the end of its containers, but has that of its readiness."""
    times = [container.status.last_termination.finished_at for container in pod.containers]
    times = [*filter(None, times)] or [pod.status.find("Ready").last_transition_time]
    return max(map(_read_time_s, [*times, pod.item["metadata"].get("creationTimestamp")]))


def _has_exited(container: Container) -> bool:
    """An init container is meant to exit with 0."""
    return any(ended.exit_code or container.kind != INIT for ended in container.status.terminations)


def _has_failed(container: Container) -> bool:
    terminations = container.status.terminations
    if not terminations:
        return not container.status.ready
    if terminations[0].reason == OOM_KILLED:
        return False
    return bool(terminations[0].exit_code or container.status.restarts)
