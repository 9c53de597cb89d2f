"""Find the pods that took no part in a step.

A pod took part if it was evicted, ranked, preempted or OOM-killed in the step, or if one of its containers ran or
awaited a restart. A pod of which the attempt has no record is never called absent.
"""

import re
from collections.abc import Sequence

from lab.core.model import JSON, Raw
from lab.experiment.schema import to_tuple
from lab.parsers.events import parse_api_events
from lab.parsers.pods import Container, ListedPod, parse_pod_list
from lab.rules.expected import INIT
from lab.rules.pods import will_restart
from lab.stages.common.admissions.records import read_admissions
from lab.stages.common.pod_use import Absence, Absences
from lab.workload_stages.pod_history.timeline import Kind, parse_time
from lab.workload_stages.steps.observation import Snapshot, StepResult, StepResults

_TAKING_PART = (Kind.STARTED, Kind.RESTARTED, Kind.EVICTING, Kind.PREEMPTED, Kind.OOM_KILL)
_NOT_APPLIED = Absence(reason="it had not been created yet")
_DELETED = Absence(reason="it had been deleted")


def find_absences(raw: Raw, tables: Sequence[JSON], results: StepResults) -> Absences:
    applied = {name for table in tables for name in to_tuple(table.get("apply"))}
    absences: dict[str, dict[str, Absence]] = {}
    # What to say about each pod so far, if a snapshot lacks it.
    known: dict[str, Absence] = {}
    first_steps: dict[str, int] = {}
    refusals: dict[str, str] = {}
    started: set[str] = set()
    instances: set[str] = set()
    active: set[str] = set()
    for table, (name, step) in zip(tables, results.steps.items(), strict=True):
        if step.snapshot is None:
            continue
        listed = parse_pod_list(raw[f"{step.number}-pods.json"])
        pods = {pod.name: pod for pod in listed if pod.is_measured or pod.name in applied}
        if step.answer == "refused":
            known |= _explain_refusal(raw, table, step, started)
        known |= dict.fromkeys(pods, _DELETED)

        present = active | _list_victims_and_starts(step.snapshot)
        active = {pod.name for pod in pods.values() if _is_active(pod, step.snapshot)}
        present |= active
        present |= {pod.name for pod in pods.values() if _list_instances(pod) - instances}
        instances.update(*map(_list_instances, pods.values()))
        # On a busy node, the status lags behind the kubelet's events.
        if events := raw.get(f"{step.number}-events.json"):
            present |= {event.pod for event in parse_api_events(events) if event.reason == "Started"} - started
        started |= present
        for pod_name in (*known, *present):
            first_steps.setdefault(pod_name, len(absences))

        explained = {}
        for pod in pods.values():
            reason = _explain(pod)
            if pod.status.find("PodScheduled") and not pod.spec.get("nodeName"):
                # During a shortage, the scheduler names only the node's taint.
                reason = refusals.setdefault(pod.uid, reason)
            explained[pod.name] = Absence(reason=reason, is_unstarted=pod.name not in started)
        absences[name] = {pod: absence for pod, absence in (known | explained).items() if pod not in present}
    for position, absent in enumerate(absences.values()):
        absent.update((pod, _NOT_APPLIED) for pod in known if first_steps[pod] > position)
    return absences


def _explain_refusal(raw: Raw, table: JSON, step: StepResult, started: set[str]) -> dict[str, Absence]:
    """A step also applies other objects. Only the dry run of a manifest, or the message, shows that one is a pod.

    The step's message is that of its first refusal, so any further pod needs the reason from its own dry run.
    """
    admissions = read_admissions(raw)
    absences = {}
    for name in to_tuple(table.get("apply")):
        is_named = bool(re.search(rf'(pods|Pod) "{re.escape(name)}"', step.message))
        rejection = admissions[name].rejection if name in admissions and not is_named else ""
        reason = f"step {step.name} was refused: {rejection or step.message}"
        is_pod = is_named or name in admissions
        absences[name] = Absence(reason=reason, is_unstarted=is_pod and name not in started)
    return absences


def _list_victims_and_starts(snapshot: Snapshot) -> set[str]:
    pods = [event.pod for event in snapshot.events if event.kind in _TAKING_PART]
    return {pod.rpartition("/")[2] for pod in (*pods, *(snapshot.ranking or ()))}


def _list_instances(pod: ListedPod) -> set[str]:
    """Return the IDs of the containers that run, or that have run."""
    ids = set()
    for status in pod.status.containers.values():
        if status.is_running:
            ids.add(status.id)
        ids.update(ended.id for ended in status.terminations if parse_time(ended.started_at))
    return ids


def _is_active(pod: ListedPod, snapshot: Snapshot) -> bool:
    if pod.status.is_finished:
        return False
    if not pod.status.containers:
        # The API server can reject the status of a static pod forever, but a cgroup shows that the kubelet has it.
        return pod.name in snapshot.pods and snapshot.pods[pod.name].observed.cgroup_class is not None
    return any(container.status.is_running or _awaits_restart(container, pod) for container in pod.containers)


def _awaits_restart(container: Container, pod: ListedPod) -> bool:
    ended = container.status.state.terminated
    if ended is None:
        return bool(container.status.terminations)
    return will_restart(container.spec, pod.spec, ended.exit_code, is_init=container.kind == INIT)


def _explain(pod: ListedPod) -> str:
    """Return the phase, and the first reason that the pod's status gives."""
    status = pod.status
    scheduling = status.find("PodScheduled")
    states = [container.state.waiting or container.state.terminated for container in status.containers.values()]
    # A container that has completed or waits for its turn is not the cause.
    states.sort(key=lambda state: state is None or state.reason in ("Completed", "PodInitializing"))
    for source in (status, scheduling, *states):
        if source and source.reason:
            return f"it was {status.phase} ({': '.join(filter(None, [source.reason, source.message]))})"
    return f"it was {status.phase}"
