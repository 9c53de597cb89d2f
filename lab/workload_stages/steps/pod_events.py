"""The events of one pod in one step as claims read them, and the kinds about which the evidence leaves a doubt."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from lab.core.blame import Blame
from lab.core.model import Raw
from lab.core.partial_text import PartialList, UnknownPart
from lab.parsers.events import EVENT_BURST, parse_api_events
from lab.parsers.pods import ListedPod
from lab.parsers.starvation import Starvation, Waits, to_unknown_part
from lab.workload_stages.pod_history.timeline import PROBE_KILL_S, Event, Kind, parse_time, rank_event

NAMES = {
    Kind.STARTED: "started",
    Kind.RESTARTED: "restarted",
    Kind.TERMINATED: "exited",
    Kind.OOM_KILL: "OOM-killed",
    Kind.READY: "ready",
    Kind.UNREADY: "no longer ready",
    Kind.PROBE_FAILED: "probe failed",
    Kind.PROBE_ERROR: "probe cannot run",
    Kind.PROBE_KILL: "killed by a probe",
    Kind.HOOK_FAILED: "hook failed",
    Kind.RESIZE_PENDING: "resize pending",
    Kind.RESIZE_FAILED: "resize failed",
    Kind.RESIZED: "resized",
    Kind.REJECTED: "rejected",
    Kind.PREEMPTED: "preempted",
    Kind.EVICTING: "chosen for eviction",
    Kind.EVICTED: "evicted",
    Kind.DELETED: "deletion requested",
}
"""The words of claims. Unlike the wording of tables, they never change. The stage does not collect the other kinds."""

_READINESS = (Kind.READY, Kind.UNREADY)
_FROM_STATUS = (
    Kind.STARTED, Kind.RESTARTED, Kind.TERMINATED, Kind.READY, Kind.UNREADY, Kind.RESIZE_PENDING, Kind.RESIZE_FAILED,
)  # fmt: skip
_FROM_KUBELET_EVENTS = (Kind.PROBE_FAILED, Kind.PROBE_ERROR, Kind.PROBE_KILL, Kind.HOOK_FAILED, Kind.RESIZED)
_FROM_FILE = {
    "events.json": (*_FROM_KUBELET_EVENTS, Kind.PREEMPTED),
    "evictions.log": (Kind.EVICTING, Kind.EVICTED),
    "lifecycle.log": (Kind.DELETED,),
}
_AFTER_FAILED_PROBE = (Kind.PROBE_FAILED, Kind.PROBE_KILL, Kind.UNREADY)
_AFTER_PROBE_KILL = (Kind.TERMINATED, Kind.RESTARTED)
_AFTER_START = (Kind.STARTED, Kind.READY, *_AFTER_FAILED_PROBE, *_AFTER_PROBE_KILL)

_GAP = UnknownPart(
    "may lack an event, because the watch of the API server had a gap", "measure again", blame=Blame.CONNECTION
)
_UNWATCHED = UnknownPart(
    "may lack an event, because its release looked only at the end of each step", "measure again", blame=Blame.LAB
)
_LIMITED = UnknownPart(
    f"may lack an event, because the kubelet drops most Events of a pod after the first {EVENT_BURST}",
    "ask in an earlier step, or about readiness and restarts",
)

Doubts = Mapping[Kind, UnknownPart]
"""Why events of these kinds may be absent from a list."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodEvents:
    """The events of a pod in a step, without those that a starved node may have caused."""

    events: Sequence[Event]
    doubts: Doubts
    source: str

    def view(self) -> list[str]:
        """Return the kinds in order."""
        names = [NAMES[event.kind] for event in self.events]
        if not self.doubts:
            return names
        doubts = {NAMES[kind]: doubt for kind, doubt in self.doubts.items()}
        return PartialList.from_doubts(names, doubts)

    def read(self) -> list[str] | None:
        """Return the kinds in order, if they are all."""
        return None if self.doubts else self.view()


class EventTracker:
    """Gives every exit and every change of readiness in consecutive steps exactly one event.

    The timeline repeats an exit when its code becomes known. It has no loss of readiness for a pod that has ended, and
    takes a new ``lastTransitionTime`` for a change, although a restarted kubelet of 1.34 writes one without a change.
    """

    def __init__(self) -> None:
        self._ready: dict[str, str] = {}
        """The names of the ready pods by UID."""
        self._exited: set[str] = set()

    def adjust(
        self, events: Sequence[Event], changes: Sequence[ListedPod], snapshot: Sequence[ListedPod]
    ) -> list[Event]:
        """Return the events of the next step, from those of the timeline and the statuses of the pods."""
        adjusted = [event for event in events if self._is_kept(event)]
        self._exited |= {event.container_id for event in events if event.kind is Kind.TERMINATED}
        for change in self._follow_readiness(changes, snapshot):
            adjusted.insert(_find_position(change, adjusted), change)
        return adjusted

    def _is_kept(self, event: Event) -> bool:
        if event.kind is Kind.TERMINATED:
            return event.container_id not in self._exited
        return event.kind not in _READINESS

    def _follow_readiness(self, changes: Sequence[ListedPod], snapshot: Sequence[ListedPod]) -> Iterator[Event]:
        for pod in (*changes, *snapshot):
            time_s = parse_time(pod.status.find("Ready").last_transition_time)
            if pod.status.is_ready and pod.uid not in self._ready:
                self._ready[pod.uid] = pod.name
                yield Event(kind=Kind.READY, time_s=time_s, pod=pod.name, uid=pod.uid)
            elif not pod.status.is_ready and pod.uid in self._ready:
                del self._ready[pod.uid]
                yield Event(kind=Kind.UNREADY, time_s=time_s, pod=pod.name, uid=pod.uid)
        existing = {pod.uid for pod in snapshot}
        for uid in sorted(self._ready.keys() - existing):
            yield Event(kind=Kind.UNREADY, time_s=None, pod=self._ready.pop(uid), uid=uid)


def _find_position(change: Event, events: Sequence[Event]) -> int:
    """Return the place of a change of readiness: in the timeline's order, but after the pod's earlier changes."""
    position = 0
    for number, event in enumerate(events, start=1):
        is_earlier_change = event.kind in _READINESS and event.uid == change.uid
        if event.pod == change.pod and (is_earlier_change or rank_event(event) <= rank_event(change)):
            position = number
    return position


def find_step_doubts(files: Raw, *, is_watched: bool, has_gap: bool) -> Doubts:
    """Return what the files of a step cannot rule out for any pod."""
    doubts: dict[Kind, UnknownPart] = {}
    for file, kinds in _FROM_FILE.items():
        if file not in files:
            absent = UnknownPart(
                f"may lack an event, because {file} was not collected", "measure again", blame=Blame.LAB
            )
            doubts |= dict.fromkeys(kinds, absent)
    if has_gap or not is_watched:
        doubts |= dict.fromkeys(_FROM_STATUS, _GAP if is_watched else _UNWATCHED)
    return doubts


def find_limited_pods(files: Raw) -> set[str]:
    """Return the names of the pods whose Events the kubelet may have dropped."""
    counts: Counter[tuple[str, str]] = Counter()
    if "events.json" in files:
        for event in parse_api_events(files["events.json"]):
            counts[event.pod, event.uid] += event.count
    return {name for (name, _), total in counts.items() if total >= EVENT_BURST}


def read_pod_events(
    events: Sequence[Event], doubts: Doubts, waits: Waits, *, late: Starvation | None, is_limited: bool, source: str
) -> PodEvents:
    """Judge the events of one pod. ``late`` is the evidence that the node has decided its state after the step."""
    doubts = dict(doubts)
    if is_limited:
        doubts |= dict.fromkeys(_FROM_KUBELET_EVENTS, _LIMITED)
    caused: set[Kind] = set()
    if starved := to_unknown_part(late or _find_starved_probe(events, waits)):
        seen = {event.kind for event in events}
        caused = seen.intersection(_AFTER_FAILED_PROBE)
        if Kind.PROBE_KILL in seen:
            caused.update(_AFTER_PROBE_KILL)
        doubted = [kind for kind in _AFTER_START if late or kind in caused]
        doubts |= dict.fromkeys(doubted, starved)
    kept = [event for event in events if event.kind in NAMES and event.kind not in caused]
    return PodEvents(events=kept, doubts=doubts, source=source)


def _find_starved_probe(events: Sequence[Event], waits: Waits) -> Starvation | None:
    """A pod may have recovered by the end of the step. One failure with CPU to spare is the pod's own."""
    failures = [event for event in events if event.kind is Kind.PROBE_FAILED]
    # The times of events are rounded down to seconds.
    ends = [(event.time_s + 1, event.uid) for event in failures if event.time_s]
    found = [waits.find(end_s - PROBE_KILL_S, end_s, uid) for end_s, uid in ends]
    return found[-1] if found and all(found) else None
