"""The search for memory limits across all pods. It only reads rounds, so a stored search can be replayed."""

from __future__ import annotations

import enum
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.core.model import Raw
from lab.stages.limits.choice import NO_LIMIT, STEP_MIB, Outcome, Trial, choose_limit
from lab.stages.limits.rounds import POD_LEVEL, Round, parse_round, split_raw
from lab.stages.limits.trials import Target, read_limit_mib, read_mib, read_trial

BOUNDS_FILE = "search.json"
EXTENSION = 3
"""If a container has not settled, the duration is multiplied by this, once."""
MOST_ROUNDS = 20


class State(enum.Enum):
    """Where the search for one limit stands."""

    OPEN = enum.auto()
    FOUND = enum.auto()
    AT_NODE_SIZE = enum.auto()
    AT_LIMIT_RANGE = enum.auto()
    UNSETTLED = enum.auto()
    BROKEN = enum.auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Bounds:
    """The memory that all pods can use, each pod's maximum per container, and the pods with a pod-level limit."""

    node_mib: float
    container_max_mib: Mapping[str, float]
    pod_level: Sequence[str]


@dataclass(slots=True, kw_only=True)
class Candidate:
    """The search for one limit. ``limit_mib`` is that of the next round; ``deciding`` is the trial behind ``state``."""

    limit_mib: float
    state: State = State.OPEN
    trials: list[Trial] = field(default_factory=list)
    deciding: Trial | None = None

    @property
    def is_given_up(self) -> bool:
        """Whether no limit will be recommended."""
        return self.state not in (State.OPEN, State.FOUND)


class Search:
    """Takes one round after another, and proposes the limits and the duration of the next."""

    def __init__(self, bounds: Bounds, first: Round) -> None:
        self.bounds = bounds
        self.rounds: list[Round] = []
        self.duration_s = first.duration_s
        self.candidates: dict[Target, Candidate] = {}
        for target in _list_targets(first, bounds):
            self.candidates[target] = Candidate(limit_mib=read_limit_mib(first, target))
        self.add(first)

    @classmethod
    def replay(cls, raw: Raw) -> Search:
        """Return the search that an attempt has stored."""
        first, *later = map(parse_round, split_raw(raw))
        bounds = Bounds(**json.loads(raw[BOUNDS_FILE]))
        search = cls(bounds, first)
        for watch in later:
            search.add(watch)
        return search

    @property
    def needs_round(self) -> bool:
        """Whether a limit is still open, and the number of rounds allows another."""
        is_open = any(candidate.state is State.OPEN for candidate in self.candidates.values())
        return is_open and len(self.rounds) < MOST_ROUNDS

    def add(self, watch: Round) -> None:
        """Record a round. A limit is found only as long as the newest round confirms it."""
        self.rounds.append(watch)
        trials = {target: self._read_trial(watch, target) for target in self.candidates}
        active = [target for target, candidate in self.candidates.items() if not candidate.is_given_up]
        has_shortage = any(trials[target].outcome.is_out_of_memory for target in active)
        for target, trial in trials.items():
            candidate = self.candidates[target]
            is_in_doubt = watch.was_cut or (has_shortage and trial.outcome is Outcome.BROKEN)
            if is_in_doubt and not trial.outcome.is_out_of_memory:
                candidate.trials.append(replace(trial, outcome=Outcome.UNDECIDED))
            else:
                candidate.trials.append(_compare_with_earlier(trial, candidate.trials, watch.duration_s))
        for target in active:
            candidate = self.candidates[target]
            candidate.deciding = candidate.trials[-1]
            candidate.state = self._advance(target)

    def _read_trial(self, watch: Round, target: Target) -> Trial:
        has_pod_limit = Target(target.pod, POD_LEVEL) in self.candidates
        trial = read_trial(watch, target, has_pod_limit=has_pod_limit)
        if target.pod not in watch.stored:
            return replace(trial, limit_mib=self.candidates[target].limit_mib)
        return trial

    def _advance(self, target: Target) -> State:
        """Choose the next limit of a target, and return its state."""
        candidate = self.candidates[target]
        trial = candidate.trials[-1]
        if trial.outcome is Outcome.UNDECIDED:
            return State.OPEN
        if trial.outcome is Outcome.BROKEN:
            return State.OPEN if trial.is_slow and self._extend_duration() else State.BROKEN
        if trial.outcome is Outcome.UNSETTLED:
            return State.OPEN if self._extend_duration() else State.UNSETTLED
        if trial.outcome.is_out_of_memory and trial.limit_mib == NO_LIMIT:
            return State.AT_NODE_SIZE if trial.outcome is Outcome.KILLED else State.BROKEN
        room_mib = self._compute_room(target)
        allowed_mib = NO_LIMIT
        if target.container != POD_LEVEL:
            allowed_mib = self.bounds.container_max_mib.get(target.pod, NO_LIMIT)
        limit_mib = choose_limit(candidate.trials, self._compute_least(target), min(room_mib, allowed_mib))
        # A pod's limit can be higher than the one that was chosen for it, to make room for its containers.
        if limit_mib not in (trial.limit_mib, candidate.limit_mib):
            candidate.limit_mib = limit_mib
            return State.OPEN
        if trial.outcome is Outcome.SURVIVED:
            return State.FOUND
        return State.AT_LIMIT_RANGE if allowed_mib < room_mib else State.AT_NODE_SIZE

    def _extend_duration(self) -> bool:
        """Give a slow start-up a longer watch, unless the last round already was one. Return whether it gets it."""
        if self.rounds[-1].duration_s > self.rounds[0].duration_s:
            return False
        self.duration_s = self.rounds[0].duration_s * EXTENSION
        return True

    def _compute_least(self, target: Target) -> float:
        """Return the lowest limit to choose. One that equals the request could make the pod Guaranteed."""
        request_mib = read_mib(self.rounds[0], target, "requests")
        return request_mib + STEP_MIB if request_mib else 0

    def _compute_room(self, target: Target) -> float:
        """Return the memory of the node that the other targets leave."""
        room_mib = self.bounds.node_mib
        for other, candidate in self.candidates.items():
            is_nested = other.pod == target.pod and POD_LEVEL in (other.container, target.container)
            if other == target or is_nested:
                continue
            trial = candidate.trials[-1]
            if candidate.limit_mib not in (NO_LIMIT, candidate.trials[0].limit_mib):
                room_mib -= candidate.limit_mib
            else:
                request_mib = read_mib(self.rounds[-1], other, "requests") or 0
                room_mib -= max(trial.peak_mib or 0, request_mib)
        return room_mib


def _list_targets(first: Round, bounds: Bounds) -> list[Target]:
    """Under a pod-level limit, a container has a search only if it has a limit of its own."""
    targets = []
    for name, pod in first.pods.items():
        # The API server drops the limit if pod-level resources are disabled.
        has_pod_limit = name in bounds.pod_level and read_mib(first, Target(name, POD_LEVEL), "limits")
        if has_pod_limit:
            targets.append(Target(name, POD_LEVEL))
        for container in pod.containers:
            target = Target(name, container)
            if not has_pod_limit or read_mib(first, target, "limits"):
                targets.append(target)
    return targets


def _compare_with_earlier(trial: Trial, earlier: Sequence[Trial], duration_s: float) -> Trial:
    """Return a trial with the outcome that it has in the light of the earlier ones."""
    survived = [other.limit_mib for other in earlier if other.outcome is Outcome.SURVIVED]
    if trial.outcome is Outcome.BROKEN and trial.has_started and trial.limit_mib < max(survived, default=0):
        return replace(trial, outcome=Outcome.STARVED)
    lasted_s = _find_longest_heap_failure(earlier)
    if trial.outcome is Outcome.SURVIVED and not trial.has_completed and lasted_s * EXTENSION > duration_s:
        # The samples do not show a leak inside a heap that the runtime allocated at its start.
        detail = f"it ran out of heap only after {lasted_s:.0f} s, and a larger heap may just last longer"
        return replace(trial, outcome=Outcome.UNSETTLED, detail=detail)
    return trial


def _find_longest_heap_failure(trials: Sequence[Trial]) -> float:
    failures = [trial for trial in trials if trial.outcome is Outcome.OUT_OF_HEAP]
    return max((trial.run_s or 0 for trial in failures), default=0)
