"""List the differences between the answers of two attempts, with what each one does to a pod."""

from __future__ import annotations

import enum
from collections.abc import Iterator

from lab.answers.documents import Answer, Answers, Request, Source
from lab.answers.paths import ABSENT, PathDifference, compare_paths
from lab.core.frozen import frozen
from lab.core.model import JSON

ACCEPTED = "accepted"
REJECTED = "rejected"
RESPONSE = "response"
OUTCOME = "outcome"
REPLICAS = "the number of admitted replicas"
CLASS = "status.qosClass"
_OWNERS = {Source.DRY_RUN: "", Source.POD: "", Source.EVENTS: "event", Source.KUBELET: "kubelet"}
_OF_A_MOMENT = ("status.conditions", "spec.taints")
"""The parts of a Node that follow the load on it."""


class Impact(enum.IntEnum):
    """What a difference does to a pod, the worst first."""

    REJECTION = enum.auto()
    """The API server or the kubelet rejects it on one version."""
    FAILURE = enum.auto()
    """It is evicted, fails or runs another course."""
    RESOURCES = enum.auto()
    """It gets another class, limit or OOM score."""
    FIELD = enum.auto()
    """A field of its spec is dropped or defaulted differently."""
    REPORT = enum.auto()
    """The cluster reports something else: in a status, an event, a warning or its settings."""


class Timing(enum.Enum):
    """How far a difference can depend on timing."""

    NONE = enum.auto()
    """It follows from the request: a response, a stored spec, a setting, or the fields of a steady pod's status."""
    RACE = enum.auto()
    """Repetitions can decide it. On 1.37, a steady pod reports a CPU request of 120m, and later one of 104m."""
    MOMENT = enum.auto()
    """It shows when the lab looked, as does the state of a container that keeps crashing."""


@frozen(kw_only=True)
class Difference:
    """A path at which two answers differ. ``file`` is the raw file of the second one."""

    request: Request
    path: str
    general_path: str
    a: str
    b: str
    impact: Impact
    timing: Timing
    file: str

    @property
    def is_timed(self) -> bool:
        """Whether timing can be its cause."""
        return self.timing is not Timing.NONE

    @property
    def reason(self) -> str:
        """Why one of the API servers rejects the pod, if that is the difference."""
        rejection = self.b if self.a == ACCEPTED else self.a
        return rejection.removeprefix(f"{REJECTED}: ") if self.path == RESPONSE else ""

    @property
    def short_values(self) -> tuple[str, str]:
        """Both values, without that reason."""
        if self.path != RESPONSE:
            return self.a, self.b
        return (ACCEPTED, REJECTED) if self.a == ACCEPTED else (REJECTED, ACCEPTED)

    @property
    def is_breaking(self) -> bool:
        """Whether the second version rejects or ends the pod."""
        return self.impact <= Impact.FAILURE and not self.is_relief

    @property
    def is_relief(self) -> bool:
        """Whether it is the first version that rejects or ends the pod, and not the second."""
        if self.path == REPLICAS:
            return int(self.a) < int(self.b)
        return self.impact <= Impact.FAILURE and self.b in (ACCEPTED, "Pending", "Running", "Succeeded")

    @property
    def subject(self) -> str:
        """What it has in common with the same difference in other pods, such as ``Started (event)``."""
        if self.path == CLASS:
            return "class (pod)"
        owner = _OWNERS.get(self.request.source, self.request.source)
        return f"{self.general_path} ({owner})" if owner else self.general_path


_OUTCOME_TIMING = {Impact.REJECTION: Timing.NONE, Impact.FAILURE: Timing.RACE, Impact.REPORT: Timing.MOMENT}
_Found = tuple[PathDifference, Impact, Timing]
"""A difference, its impact, and its timing."""


def list_common(a: Answers, b: Answers) -> list[Request]:
    """Return the requests that both attempts have answers to. The others were not made, or their pod was rejected."""
    return [request for request in a.by_request if request in b.by_request]


def compare_answers(a: Answers, b: Answers) -> list[Difference]:
    """Return the differences between the answers to the same requests, the worst first."""
    differences = []
    for request in list_common(a, b):
        second = b.by_request[request]
        for found, impact, timing in _compare(request.source, a.by_request[request], second):
            fields = found._asdict()
            difference = Difference(request=request, **fields, impact=impact, timing=timing, file=second.file)
            differences.append(difference)
    return sorted(differences, key=lambda difference: difference.impact)


def _compare(source: Source, a: Answer, b: Answer) -> Iterator[_Found]:
    if source in (Source.DRY_RUN, Source.WORKLOAD):
        yield from _compare_responses(a.content, b.content)
    elif source is Source.QUOTA:
        for found in compare_paths({REPLICAS: a.content["admitted"]}, {REPLICAS: b.content["admitted"]}):
            yield found, Impact.REJECTION, Timing.NONE
    elif source is Source.ACTION:
        # The stage declares whether an action was accepted. Its wording may quote the state of the moment.
        if (a.content["rejection"] is None) == (b.content["rejection"] is None):
            yield from ((found, impact, Timing.MOMENT) for found, impact, _ in _compare_responses(a.content, b.content))
    elif source is Source.POD:
        yield from _compare_pods(a.content, b.content)
    elif source is Source.EVENTS:
        yield from _compare_events(a.content, b.content)
    else:
        for found in compare_paths(a.content, b.content):
            yield found, Impact.REPORT, Timing.MOMENT if found.path.startswith(_OF_A_MOMENT) else Timing.NONE


def _compare_responses(a: JSON, b: JSON) -> Iterator[_Found]:
    old = _format_response(a)
    new = _format_response(b)
    if (old == ACCEPTED) != (new == ACCEPTED):
        yield PathDifference(RESPONSE, RESPONSE, old, new), Impact.REJECTION, Timing.NONE
        return
    if old != new:
        yield PathDifference("rejection", "rejection", old, new), Impact.REPORT, Timing.NONE
    if a["warnings"] != b["warnings"]:
        texts = ("; ".join(response["warnings"]) or ABSENT for response in (a, b))
        yield PathDifference("warnings", "warnings", *texts), Impact.REPORT, Timing.NONE
    for found in compare_paths(a.get("object", {}), b.get("object", {})):
        yield found, _rate_path(found.path), Timing.NONE


def _format_response(response: JSON) -> str:
    reasons = response["rejection"]
    return ACCEPTED if reasons is None else f"{REJECTED}: {'; '.join(reasons)}"


def _rate_path(path: str) -> Impact:
    if path == CLASS:
        return Impact.RESOURCES
    return Impact.FIELD if path.startswith("spec.") else Impact.REPORT


def _compare_pods(a: JSON, b: JSON) -> Iterator[_Found]:
    """If the outcomes differ, so does most of the status, which then adds nothing."""
    statuses = [pod.get("status", {}) for pod in (a, b)]
    old, new = map(describe_outcome, statuses)
    if old != new:
        impact = min(map(_rate_outcome, statuses))
        yield PathDifference(OUTCOME, OUTCOME, old, new), impact, _OUTCOME_TIMING[impact]
    is_steady = _is_steady(a) and _is_steady(b)
    for found in compare_paths(a, b):
        impact = _rate_path(found.path)
        if impact is not Impact.REPORT:
            yield found, impact, Timing.NONE
        elif is_steady:
            yield found, impact, Timing.NONE if ABSENT in (found.a, found.b) else Timing.RACE
        elif old == new:
            yield found, impact, Timing.MOMENT


def describe_outcome(status: JSON) -> str:
    """Return the phase of a pod, or why the kubelet has ended it."""
    reason = status.get("reason")
    if _rate_outcome(status) is Impact.REJECTION:
        return f"rejected by the kubelet ({reason})"
    phase = status.get("phase", ABSENT)
    if reason == "Evicted":
        return "evicted"
    return f"{phase} ({reason})" if reason else phase


def _rate_outcome(status: JSON) -> Impact:
    """The kubelet gives a pod a reason only if it rejects or ends it. A rejected one has no containers."""
    if not status.get("reason"):
        return Impact.REPORT
    has_containers = status.get("containerStatuses") or status.get("initContainerStatuses")
    return Impact.FAILURE if has_containers else Impact.REJECTION


def _is_steady(pod: JSON) -> bool:
    """Return whether a pod is ready, and nothing else has happened to it: no restart, resize or deletion."""
    status = pod.get("status", {})
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", ())}
    is_changing = any(kind.startswith(("PodResize", "Disruption")) for kind in conditions)
    has_restarted = any(container.get("lastState") for container in containers)
    is_deleted = "deletionTimestamp" in pod["metadata"]
    return conditions.get("Ready") == "True" and not (is_changing or has_restarted or is_deleted)


def _compare_events(a: JSON, b: JSON) -> Iterator[_Found]:
    """Whether an event occurs can depend on timing, and so can the error in a warning. Other wording cannot."""
    for name in a | b:
        old = a.get(name, set())
        new = b.get(name, set())
        if old == new:
            continue
        kind, _, reason = name.partition(" ")
        is_reworded = kind == "Normal" and old and new and old.isdisjoint(new)
        texts = (" | ".join(sorted(messages)) if messages else ABSENT for messages in (old, new))
        yield PathDifference(reason, reason, *texts), Impact.REPORT, Timing.NONE if is_reworded else Timing.RACE
