"""Read what went wrong from a pod's status: OOM kills, evictions, failures and restarts."""

import re
from enum import StrEnum
from typing import NamedTuple

from lab.manifest.workloads import Object, get_mapping, list_mappings

SIGKILL_EXIT_CODE = 137
_ALL_STATUSES = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
_LIMIT_RANGER = "kubernetes.io/limit-ranger"
_EVICTIONS = ("Evicted", "EvictionByEvictionAPI", "DeletionByTaintManager")
_LOST = "ContainerStatusUnknown"
"""The kubelet gives this reason, exit code 137 and one more restart to a container that it no longer finds."""


class Kind(StrEnum):
    """The kinds of incident, most serious first. The values are those of ``--json``."""

    OOM_KILL = "oom_kill"
    EVICTION = "eviction"
    SIGKILL = "sigkill"
    THROTTLING = "throttling"
    DISRUPTION = "disruption"
    FAILURE = "failure"
    RESTART = "restart"

    @property
    def rank(self) -> int:
        """The position in the order of seriousness."""
        return list(Kind).index(self)


CAUSED_BY_RESOURCES = (Kind.OOM_KILL, Kind.EVICTION, Kind.SIGKILL, Kind.THROTTLING)
"""After these, the pod's requests and limits may be too low, so advice must not copy them."""


class Incident(NamedTuple):
    """Something that happened to a container, or to the whole pod if ``container`` is None."""

    kind: Kind
    pod: str
    container: str | None = None
    time: str | None = None
    restarts: int | None = None
    exit_code: int | None = None
    reason: str = ""
    message: str = ""
    waiting: str = ""
    """Why the container is not running now, such as ``CrashLoopBackOff``."""
    has_default_limit: bool = False
    """Whether admission took the container's memory limit from a LimitRange."""
    is_spec_changed: bool = False
    node_shortage: str = ""
    """The evidence that the node was short of memory at that time."""
    try_command: str = ""
    """The `lab try` command that reads this pod."""


def read_incidents(pod: Object, status: Object) -> tuple[Incident, ...]:
    """Return the incidents in the status of a pod, at most one for each container and one for the pod."""
    incidents = []
    disruption = _read_disruption(pod, status)
    if disruption:
        incidents.append(disruption)
    for key in _ALL_STATUSES:
        if key not in status:
            continue
        for entry in list_mappings(status, key):
            if not (entry.get("restartCount") or entry.get("lastState") or _get_end(entry, "state")):
                continue
            if incident := _read_container(pod, entry, disruption):
                incidents.append(incident)
    return tuple(incidents)


def is_eviction_or_oom_kill(pod: Object) -> bool:
    """Return whether a pod was evicted or has an OOM-killed container."""
    incidents = read_incidents(pod, get_mapping(pod, "status"))
    return any(incident.kind in (Kind.OOM_KILL, Kind.EVICTION) for incident in incidents)


def _read_disruption(pod: Object, status: Object) -> Incident | None:
    """Read ``status.reason`` and the DisruptionTarget condition. An eviction at a storage limit sets only the first."""
    condition: Object = {}
    for entry in list_mappings(status, "conditions"):
        if entry.get("type") == "DisruptionTarget" and entry.get("status") in ("True", True):
            condition = entry
    if not (condition or status.get("reason")):
        return None
    reason = str(status.get("reason") or condition.get("reason") or "DisruptionTarget")
    message = str(status.get("message") or condition.get("message") or "").strip()
    is_eviction = reason in _EVICTIONS or message.startswith("The node was low on resource")
    return Incident(
        kind=Kind.EVICTION if is_eviction else Kind.DISRUPTION,
        pod=_get_name(pod),
        time=_get_text(condition, "lastTransitionTime"),
        reason=reason,
        message=message,
    )


def _read_container(pod: Object, entry: Object, disruption: Incident | None) -> Incident | None:
    current = _get_end(entry, "state")
    previous = _get_end(entry, "lastState")
    restarts = _get_integer(entry, "restartCount")
    name = str(entry.get("name"))
    if not _is_oom_kill(current) and (disruption or _is_stopped_with_pod(pod, name)):
        current = {}
    if disruption and previous.get("reason") == _LOST:
        previous = {}
        restarts = max((restarts or 0) - 1, 0)
    kind, end = _select_end(current, previous)
    if kind is Kind.RESTART and not restarts:
        return None
    generation = _get_integer(get_mapping(pod, "metadata"), "generation") or 1
    is_in_shortage = disruption and end is current and "low on resource: memory" in disruption.message
    message = ""
    if end.get("reason") == "StartError":
        message = str(end.get("message") or "")
    waiting = get_mapping(get_mapping(entry, "state"), "waiting")
    return Incident(
        kind=kind,
        pod=_get_name(pod),
        container=name,
        time=_get_text(end, "finishedAt"),
        restarts=restarts,
        exit_code=_get_integer(end, "exitCode"),
        reason=_get_text(end, "reason") or "",
        message=message,
        waiting=_get_text(waiting, "reason") or "",
        has_default_limit=_has_default_limit(pod, name),
        is_spec_changed=generation > 1,
        node_shortage="the kubelet evicted the pod for that reason" if is_in_shortage else "",
    )


def _select_end(current: Object, previous: Object) -> tuple[Kind, Object]:
    """Return the more serious of a container's two terminations, or the later of equal ones."""
    for end in (current, previous):
        if _is_oom_kill(end):
            return Kind.OOM_KILL, end
    for end in (current, previous):
        if end.get("exitCode") == SIGKILL_EXIT_CODE and end.get("reason") != _LOST:
            return Kind.SIGKILL, end
    if current.get("exitCode"):
        return Kind.FAILURE, current
    return Kind.RESTART, previous


def _is_oom_kill(end: Object) -> bool:
    # If the limit is too low for runc itself, the container fails to start with this message.
    is_at_start = end.get("reason") == "StartError" and "init was OOM-killed" in str(end.get("message"))
    return end.get("reason") == "OOMKilled" or is_at_start


def _is_stopped_with_pod(pod: Object, container: str) -> bool:
    """Return whether the kubelet stops the container because the pod ends, so that its exit code means nothing."""
    if get_mapping(pod, "metadata").get("deletionTimestamp"):
        return True
    if get_mapping(pod, "status").get("phase") not in ("Succeeded", "Failed"):
        return False
    init_containers = list_mappings(get_mapping(pod, "spec"), "initContainers")
    return any(entry.get("name") == container and entry.get("restartPolicy") == "Always" for entry in init_containers)


def _has_default_limit(pod: Object, container: str) -> bool:
    """Read the annotation of the LimitRanger plugin, such as ``cpu, memory limit for init container setup``."""
    annotation = get_mapping(get_mapping(pod, "metadata"), "annotations").get(_LIMIT_RANGER)
    if not annotation:
        return False
    defaults = re.findall(r"\bmemory(?:, [^ ;]+?)* limit for (?:init )?container ([^ ;]+)", str(annotation))
    return container in defaults


def _get_end(entry: Object, state: str) -> Object:
    return get_mapping(get_mapping(entry, state), "terminated")


def _get_name(pod: Object) -> str:
    return str(get_mapping(pod, "metadata").get("name"))


def _get_text(owner: Object, key: str) -> str | None:
    return str(owner[key]) if owner.get(key) else None


def _get_integer(owner: Object, key: str) -> int | None:
    value = owner.get(key)
    return value if type(value) is int else None
