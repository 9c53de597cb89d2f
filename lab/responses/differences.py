"""List the differences between the answers of two attempts, with what each one does to a pod."""

import enum
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.core.model import JSON
from lab.responses.documents import Answers, ClusterAnswer, Request, Source
from lab.responses.outcomes import GONE, PodOutcome, State
from lab.responses.paths import ABSENT, PathDifference, compare_paths
from lab.rules.messages import STRICT_ERRORS

ACCEPTED = "accepted"
REJECTED = "rejected"
RESPONSE = "response"
OUTCOME = "outcome"
WARNINGS = "warnings"
LEARNT_FIELD = "a field that kubectl refused as unknown"
REPLICAS = "the number of admitted replicas"
CLASS = "status.qosClass"
CLASS_SUBJECT = "class (pod)"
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


class Direction(enum.IntEnum):
    """Whether the second version rejects or ends a pod that the first did not, or the reverse."""

    WORSE = -1
    NEITHER = 0
    BETTER = 1

    @classmethod
    def from_ranks(cls, old: int, new: int) -> Direction:
        """Return the direction between two values of which the higher is the better one."""
        if old == new:
            return cls.NEITHER
        return cls.WORSE if new < old else cls.BETTER


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """A path at which two answers differ. ``file`` is the raw file of the second one."""

    request: Request
    found: PathDifference
    impact: Impact
    timing: Timing
    direction: Direction = Direction.NEITHER
    words: tuple[str, ...] = ()
    """What the cluster says about it: the reasons for a rejection, the new warnings, or the message in a status."""
    file: str

    @property
    def path(self) -> str:
        return self.found.path

    @property
    def a(self) -> str:
        return self.found.a

    @property
    def b(self) -> str:
        return self.found.b

    @property
    def is_timed(self) -> bool:
        """Whether timing can be its cause."""
        return self.timing is not Timing.NONE

    @property
    def is_breaking(self) -> bool:
        """Whether only the second version rejects or ends the pod."""
        return self.direction is Direction.WORSE

    @property
    def subject(self) -> str:
        """What it has in common with the same difference in other pods, such as ``Started (event)``."""
        if self.path == CLASS:
            return CLASS_SUBJECT
        owner = _OWNERS.get(self.request.source, self.request.source)
        return f"{self.found.general_path} ({owner})" if owner else self.found.general_path


class _Rated(NamedTuple):
    """A :class:`Difference` without its request."""

    found: PathDifference
    impact: Impact
    timing: Timing = Timing.NONE
    direction: Direction = Direction.NEITHER
    words: tuple[str, ...] = ()


def pair_answers(
    a: Answers, b: Answers, pods: Container[str] | None = None
) -> dict[Request, tuple[ClusterAnswer, ClusterAnswer]]:
    """Return both answers to each request that both attempts made.

    A list of pods also answers for a pod that it lacks, if that pod runs on the other side and is among the ``pods``
    that both attempts were given. For a pod that the API server has rejected, the response already says so.
    """
    pairs = {}
    for request in {**a.by_request, **b.by_request}:
        old = a.by_request.get(request)
        new = b.by_request.get(request)
        is_up = any(answer and answer.outcome and answer.outcome.state > State.DOWN for answer in (old, new))
        if is_up and (pods is None or request.pod in pods):
            old = old or _find_absence(a, request)
            new = new or _find_absence(b, request)
        if old and new:
            pairs[request] = old, new
    return pairs


def _find_absence(answers: Answers, request: Request) -> ClusterAnswer | None:
    dry_run = answers.by_request.get(Request(Source.DRY_RUN, request.pod))
    if request.moment not in answers.pod_lists or (dry_run and dry_run.content["rejection"]):
        return None
    return ClusterAnswer({}, answers.pod_lists[request.moment], GONE)


def compare_answers(a: Answers, b: Answers, pods: Container[str] | None = None) -> list[Difference]:
    """Return the differences between the answers to the same requests, the worst first."""
    differences = []
    for request, (old, new) in pair_answers(a, b, pods).items():
        for rated in _compare(request.source, old, new):
            differences.append(Difference(request=request, file=new.file, **rated._asdict()))
    return sorted(differences, key=lambda difference: difference.impact)


def _compare(source: Source, a: ClusterAnswer, b: ClusterAnswer) -> Iterator[_Rated]:
    if source in (Source.DRY_RUN, Source.WORKLOAD):
        yield from _compare_responses(a.content, b.content)
    elif source is Source.QUOTA:
        old, new = (answer.content["admitted"] for answer in (a, b))
        for found in compare_paths({REPLICAS: old}, {REPLICAS: new}):
            yield _Rated(found, Impact.REJECTION, direction=Direction.from_ranks(old, new))
    elif source is Source.ACTION:
        # The stage declares whether an action was accepted. Its wording may quote the state of the moment.
        if (a.content["rejection"] is None) == (b.content["rejection"] is None):
            for rated in _compare_responses(a.content, b.content):
                yield _Rated(rated.found, Impact.REPORT, Timing.MOMENT)
    elif source is Source.POD:
        yield from _compare_pods(a, b)
    elif source is Source.EVENTS:
        yield from _compare_events(a.content, b.content)
    else:
        for found in compare_paths(a.content, b.content):
            yield _Rated(found, Impact.REPORT, Timing.MOMENT if found.path.startswith(_OF_A_MOMENT) else Timing.NONE)


def _name(path: str, a: str, b: str) -> PathDifference:
    return PathDifference(path, path, a, b)


def _compare_responses(a: JSON, b: JSON) -> Iterator[_Rated]:
    """A response with an unknown field is a rejection for kubectl, and has an object for a client that is not strict.

    For example, a version that learns a field gives the object with it. If it rejects the value of that field, that is
    only another reason for a rejection.
    """
    old = _list_strict_reasons(a)
    new = _list_strict_reasons(b)
    texts = (_format_response(old), _format_response(new))
    are_both_stored = a["rejection"] is None and b["rejection"] is None
    if old is None and new is not None:
        yield _Rated(_name(RESPONSE, *texts), Impact.REJECTION, direction=Direction.WORSE, words=tuple(new))
    elif are_both_stored:
        yield from _compare_warnings(a["warnings"], b["warnings"])
        if "object" in a and "object" in b:
            yield from (_Rated(found, _rate_path(found)) for found in compare_paths(a["object"], b["object"]))
    elif old is not None and new is None:
        yield _Rated(_name(RESPONSE, *texts), Impact.REJECTION, direction=Direction.BETTER, words=tuple(old))
    else:
        if old != new:
            yield _Rated(PathDifference("rejection", "the reason for a rejection", *texts), Impact.REPORT)
        yield from (rated._replace(words=()) for rated in _compare_warnings(a["warnings"], b["warnings"]))


def _list_strict_reasons(response: JSON) -> list[str] | None:
    """Return why kubectl fails with this response, or None if it does not."""
    if response["rejection"] is not None:
        return list(response["rejection"])
    return [warning for warning in response["warnings"] if warning.startswith(STRICT_ERRORS)] or None


def _format_response(reasons: Sequence[str] | None) -> str:
    return ACCEPTED if reasons is None else f"{REJECTED}: {'; '.join(reasons)}"


def _compare_warnings(old: Sequence[str], new: Sequence[str]) -> Iterator[_Rated]:
    if old != new:
        old_text, new_text = ("; ".join(warnings) or ABSENT for warnings in (old, new))
        added = tuple(warning for warning in new if warning not in old)
        is_learnt = any(warning.startswith(STRICT_ERRORS) and warning not in new for warning in old)
        found = PathDifference(WARNINGS, LEARNT_FIELD if is_learnt else WARNINGS, old_text, new_text)
        yield _Rated(found, Impact.REPORT, words=added)


def _rate_path(found: PathDifference) -> Impact:
    if found.path == CLASS:
        return Impact.RESOURCES
    return Impact.REPORT if found.steps[0] in ("metadata", "status") else Impact.FIELD


def _compare_pods(a: ClusterAnswer, b: ClusterAnswer) -> Iterator[_Rated]:
    """If the outcomes differ, so does most of the status, which then adds nothing."""
    assert a.outcome is not None
    assert b.outcome is not None
    has_same_outcome = (a.outcome.state, a.outcome.phase) == (b.outcome.state, b.outcome.phase)
    if not has_same_outcome:
        yield _compare_outcomes(a.outcome, b.outcome)
    if GONE in (a.outcome, b.outcome):
        return
    is_steady = has_same_outcome and a.is_steady and b.is_steady
    for found in compare_paths(a.content, b.content):
        impact = _rate_path(found)
        if impact is not Impact.REPORT:
            yield _Rated(found, impact)
        elif is_steady:
            yield _Rated(found, impact, Timing.NONE if ABSENT in (found.a, found.b) else Timing.RACE)
        elif has_same_outcome:
            yield _Rated(found, impact, Timing.MOMENT)


def _compare_outcomes(old: PodOutcome, new: PodOutcome) -> _Rated:
    """The kubelet's admission follows from the request. Repetitions decide every other outcome."""
    found = PathDifference(OUTCOME, OUTCOME, old.text, new.text, values=(old, new))
    states = {old.state, new.state}
    # A pod that is not ready still runs.
    direction = Direction.from_ranks(*(min(outcome.state, State.UNREADY) for outcome in (old, new)))
    message = old.words if direction is Direction.BETTER else new.words
    words = (message.strip(),) if message else ()
    if states == {State.REJECTED}:
        return _Rated(found, Impact.REPORT)
    if State.REJECTED in states:
        return _Rated(found, Impact.REJECTION, Timing.NONE, direction, words)
    return _Rated(found, Impact.FAILURE, Timing.RACE, direction, words)


def _compare_events(a: JSON, b: JSON) -> Iterator[_Rated]:
    """Whether an event occurs can depend on timing, and so can the error in a warning. Other wording cannot."""
    for name in a | b:
        old = a.get(name, set())
        new = b.get(name, set())
        if old == new:
            continue
        kind, _, reason = name.partition(" ")
        is_reworded = kind == "Normal" and old and new and old.isdisjoint(new)
        texts = (" | ".join(sorted(messages)) if messages else ABSENT for messages in (old, new))
        yield _Rated(_name(reason, *texts), Impact.REPORT, Timing.NONE if is_reworded else Timing.RACE)
