"""Say what a pod's incidents mean, as far as its status decides it, and what to do next."""

import math
import os
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import count
from lab.core.model import ParseError
from lab.manifest.workloads import Object, list_mappings
from lab.rules.statuses import LOST, OOM_KILLED, REMOVED
from labtools.admission.notation import format_memory
from labtools.why.evictions import explain_eviction
from labtools.why.incidents import Incident, IncidentKind
from labtools.why.inventory import Explainer, PodRecord
from labtools.why.memory_limits import MemoryLimit, find_memory_limits

LABELS = {
    IncidentKind.OOM_KILL: "OOM-killed",
    IncidentKind.EVICTION: "Evicted",
    IncidentKind.SIGKILL: "Killed",
    IncidentKind.THROTTLING: "Throttled",
    IncidentKind.PENDING: "Pending",
    IncidentKind.START_FAILURE: "Cannot start",
    IncidentKind.DISRUPTION: "Stopped",
    IncidentKind.FAILURE: "Failed",
    IncidentKind.NOT_READY: "Not ready",
    IncidentKind.RESTART: "Restarted",
}
MAX_TRIED = 3
"""`lab try` runs all pods of a file. For a longer list, the suggested command fetches one pod from the cluster."""
_EPHEMERAL = "ephemeral container"
_SIGKILL_CAUSE = (
    "The status does not name the cause. It may be an OOM kill, which containerd sometimes reports as Error, or a "
    "failed liveness or startup probe. `kubectl describe pod` shows recent events."
)
_PLACEHOLDER_CAUSES = {
    REMOVED: "A restart rule of the pod restarted all containers. The status does not keep the exit code.",
    LOST: "The kubelet no longer found the container, so its exit code is unknown.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Diagnosis:
    """The latest of equal incidents: what happened, why, and a ``command`` to run next, with its ``purpose``."""

    incident: Incident
    summary: str
    cause: str = ""
    purpose: str = ""
    command: str = ""
    limits: Sequence[MemoryLimit] = ()

    def as_json(self) -> dict[str, Any]:
        incident = self.incident
        limits = {limit.level: math.ceil(limit.size) for limit in self.limits}
        return {
            "kind": incident.kind.value,
            "container": incident.container,
            "time": incident.time,
            "restarts": incident.restarts,
            "exit_code": incident.exit_code,
            "reason": incident.reason or None,
            "memory_limits": limits or None,
            "summary": self.summary,
            "cause": self.cause or None,
            "command": self.command or None,
        }


def diagnose(record: PodRecord, explainer: Explainer) -> list[Diagnosis]:
    """Return a diagnosis for each container and kind of incident, most serious first."""
    groups: dict[object, list[Incident]] = {}
    for incident in sorted(record.incidents, key=lambda incident: incident.kind.rank):
        subject = incident.container or (incident.reason, incident.scarce_resource)
        groups.setdefault((incident.kind, subject, bool(incident.oom_events)), []).append(incident)
    return [_diagnose_group(record, group, explainer) for group in groups.values()]


def format_mark(record: PodRecord) -> str:
    """Name a record's most serious incident in a few words, as in ``OOM-killed (1 of 3)``."""
    worst = min(record.incidents, key=lambda incident: incident.kind.rank)
    label = LABELS[worst.kind]
    if record.replicas == 1:
        return label
    pods = {incident.pod for incident in record.incidents if incident.kind is worst.kind}
    return f"{label} ({len(pods)} of {record.replicas})"


def _diagnose_group(record: PodRecord, group: Sequence[Incident], explainer: Explainer) -> Diagnosis:
    incident = max(group, key=lambda member: member.time or "")
    workload = record.build_workload()
    role = _find_role(workload.spec, incident.container)
    summary = _summarize(incident, role, _format_pods(record, incident, len(group)))
    if incident.kind is IncidentKind.SIGKILL:
        return Diagnosis(incident=incident, summary=summary, cause=_SIGKILL_CAUSE)
    if incident.kind is not IncidentKind.OOM_KILL:
        message = _PLACEHOLDER_CAUSES.get(incident.reason, incident.message)
        cause = _join(" ", [message, explain_eviction(incident.scarce_resource, workload.spec)])
        return Diagnosis(incident=incident, summary=summary, cause=cause)
    try:
        limits = find_memory_limits(workload, str(incident.container), explainer.minors[-1])
    except ParseError:
        # The explanation of the pod names the quantity.
        return Diagnosis(incident=incident, summary=summary)
    cause, flags = _explain_oom_kill(incident, limits, explainer.node_memory)
    if role == _EPHEMERAL:
        return Diagnosis(incident=incident, summary=summary, cause=cause, limits=limits)
    purpose = "To find a limit that it survives:" if "--find-limit" in flags else "To measure its peak:"
    command = f"{_format_try_command(record, incident.pod, explainer)} {flags}"
    return Diagnosis(incident=incident, summary=summary, cause=cause, purpose=purpose, command=command, limits=limits)


def _format_try_command(record: PodRecord, pod: str, explainer: Explainer) -> str:
    workloads_in_file = explainer.workloads_per_file.get(record.file, 0)
    if 0 < workloads_in_file <= MAX_TRIED and os.path.isfile(record.file):
        path = f"./{record.file}" if record.file.startswith("-") else record.file
        return f"lab try {shlex.quote(path)}"
    args = ["kubectl", *explainer.kubectl_flags, "get", "pod", pod]
    if record.namespace:
        args += ["-n", record.namespace]
    args += ["-o", "yaml"]
    return f"{shlex.join(args)} | lab try -"


def _find_role(spec: Object, container: str | None) -> str:
    for entry in list_mappings(spec, "initContainers"):
        if str(entry.get("name")) == container:
            return "sidecar" if entry.get("restartPolicy") == "Always" else "init container"
    names = [str(entry.get("name")) for entry in list_mappings(spec, "containers")]
    return "container" if container in names else _EPHEMERAL


def _format_pods(record: PodRecord, latest: Incident, affected: int) -> str:
    """Say which of several replicas had an incident."""
    if record.replicas == 1:
        return ""
    if affected == 1:
        return f"in 1 of {record.replicas} pods, {latest.pod}"
    return f"in {affected} of {record.replicas} pods, last in {latest.pod}"


def _summarize(incident: Incident, role: str, pods: str) -> str:
    label = LABELS[incident.kind]
    subject = f"{label}: {role} `{incident.container}`" if incident.container else label
    if incident.oom_events:
        subject = f"{label}: processes in {role} `{incident.container}`, which kept running"
    time = f"at {incident.time}" if incident.time else ""
    circumstances = _join(", ", [pods, time])
    text = _join(" ", [subject, circumstances])
    facts = _join(", ", _list_facts(incident))
    return f"{text} ({facts})." if facts else f"{text}."


def _list_facts(incident: Incident) -> list[str]:
    facts = []
    if incident.kind is not IncidentKind.OOM_KILL and incident.exit_code is not None:
        facts.append(f"exit code {incident.exit_code}")
    if incident.reason not in (OOM_KILLED, "Evicted", "Error", "Completed"):
        facts.append(incident.reason)
    if incident.oom_events:
        facts.append(f"at least {count(incident.oom_events, 'time')} since it started")
    if incident.restarts:
        facts.append(count(incident.restarts, "restart"))
    if incident.waiting:
        facts.append(f"now {incident.waiting}")
    return facts


def _explain_oom_kill(incident: Incident, limits: Sequence[MemoryLimit], node_memory: int | None) -> tuple[str, str]:
    """Return the cause and the flags for `lab try`. The status is the same for a kill at a limit and by the node."""
    remedy = "A memory request that covers its usage makes such a kill less likely."
    if not limits:
        return f"It has no memory limit, so the node ran out of memory. {remedy}", "--real-images"
    described = " ".join(_describe_limit(limit, incident) for limit in limits)
    if node_memory and all(limit.size >= node_memory for limit in limits):
        cause = f"The node has only {format_memory(node_memory)}, so it ran out of memory first."
        return f"{described} {cause} {remedy}", "--real-images"
    if incident.node_shortage:
        cause = f"The node was short of memory: {incident.node_shortage}. The limit may not be the cause."
        return f"{cause} {described} {remedy}", "--real-images"
    reached = "this limit" if len(limits) == 1 else "one of these limits"
    cause = f"It reached {reached}, unless the node ran out of memory."
    if incident.is_spec_changed and not any(limit.pending for limit in limits):
        cause = "The pod has been changed since its creation, so the limit may have been lower at the kill."
    return f"{described} {cause}", "--real-images --find-limit"


def _describe_limit(limit: MemoryLimit, incident: Incident) -> str:
    if limit.level == "pod":
        text = f"The pod's containers share a memory limit of {limit.text}"
    elif limit.is_default or incident.has_default_limit:
        text = f"Its memory limit is {limit.text}, set by a LimitRange"
    else:
        text = f"Its memory limit is {limit.text}"
    if limit.pending:
        text += f" (the resize to {limit.pending} has not taken effect)"
    return f"{text}."


def _join(separator: str, parts: Iterable[str]) -> str:
    return separator.join(part for part in parts if part)
