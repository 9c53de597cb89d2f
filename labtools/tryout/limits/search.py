"""The search for memory limits across all pods. It only reads rounds, so a stored search can be replayed.

A container survives a round if it is ready or has completed, has had no error, restart, failing probe, eviction or OOM
kill, and has neither kept reading its files again nor waited for memory for more than a fifth of its time. A limit that
survives as written is kept. Otherwise the search finds the need, adds the margin and tests the result, in at most 30
rounds. A memory request that was absent or equal to the limit follows the limit; any other stays.

If a container is still starting or growing at the end of a round, the rounds become three times as long, once. A Job
that has not completed gets no limit. Beside a Service it may be a client, so no running container gets one then.
"""

import json
from collections.abc import Mapping
from dataclasses import replace

from lab.core.formatting import MIB
from lab.core.model import Raw
from lab.rules.quantities import parse_memory_bytes
from labtools.tryout.limits import choice, sharing
from labtools.tryout.limits.bounds import FULL_NODE, Bounds, Room
from labtools.tryout.limits.choice import NO_LIMIT, Purpose, Trial, TrialOutcome, Wish
from labtools.tryout.limits.resources import list_changes
from labtools.tryout.limits.state import LimitSearch, SearchStatus
from labtools.tryout.limits.trials import Target, has_thrashed_early, read_limit_mib, read_mib, read_trial
from labtools.tryout.rounds import POD_LEVEL, Round, parse_round, split_raw

BOUNDS_FILE = "search.json"
EXTENSION = 3
"""If a container has not settled, the duration is multiplied by this, once."""
MOST_ROUNDS = 30
MOST_STARVED_ROUNDS = 3
"""A limit is given up after this many consecutive rounds on a starved node."""


class Search:
    """Takes one round after another, and proposes the limits and the duration of the next."""

    def __init__(self, bounds: Bounds, first: Round) -> None:
        self.bounds = bounds
        self.rounds: list[Round] = []
        self.duration_s = first.duration_s
        self.targets: dict[Target, LimitSearch] = {}
        self.found_before: list[Target] = []
        """The targets whose limit was found before the last round."""
        for target in _list_targets(first, bounds):
            limit_mib = read_limit_mib(first, target)
            self.targets[target] = LimitSearch(limit_mib=limit_mib, wish=Wish(limit_mib, Purpose.CONFIRM))
        self.add(first)

    @classmethod
    def replay(cls, raw: Raw) -> Search:
        """Return the search that an attempt has stored. It must have finished a round."""
        first, *later = map(parse_round, split_raw(raw))
        bounds = Bounds(**json.loads(raw[BOUNDS_FILE]))
        search = cls(bounds, first)
        for watch in later:
            search.add(watch)
        return search

    @property
    def limits(self) -> dict[Target, float]:
        """The limits of the next round."""
        return {target: item.limit_mib for target, item in self.targets.items()}

    @property
    def needs_round(self) -> bool:
        """Whether a limit is still open, and the number of rounds allows another."""
        return bool(self.select(SearchStatus.OPEN)) and len(self.rounds) < MOST_ROUNDS

    def select(self, *statuses: SearchStatus) -> list[Target]:
        return [target for target, item in self.targets.items() if item.status in statuses]

    def list_related(self, target: Target) -> list[Target]:
        """Return the targets on which one may depend. Pods find each other only through Services."""
        has_services = self.rounds[0].pods[target.pod].has_services
        return [other for other in self.targets if other != target and (has_services or other.pod == target.pod)]

    def add(self, watch: Round) -> None:
        """Record a round. A limit is found only as long as the newest whole round confirms it."""
        self.rounds.append(watch)
        self.found_before = self.select(SearchStatus.FOUND)
        active = self.select(SearchStatus.OPEN, SearchStatus.FOUND)
        trials = {target: self._read_trial(watch, target) for target in self.targets}
        judged = {target: self._judge(target, trials) for target in active}
        for target in active:
            self.targets[target].trials.append(judged[target])
        for target in active:
            self._advance(target)
        sharing.take_turns(self.targets, self.list_related)
        used_mib = {target: self._measure(target) for target in self.targets}
        sharing.assign_limits(self.targets, Room(bounds=self.bounds, first=self.rounds[0], used_mib=used_mib))
        for target in self.select(SearchStatus.OPEN, SearchStatus.FOUND):
            self.targets[target].status = SearchStatus.FOUND if self._is_confirmed(target) else SearchStatus.OPEN

    def _read_trial(self, watch: Round, target: Target) -> Trial:
        has_pod_limit = Target(target.pod, POD_LEVEL) in self.targets
        trial = read_trial(watch, target, has_pod_limit=has_pod_limit)
        if target.pod not in watch.stored:
            return replace(trial, limit_mib=self.targets[target].limit_mib)
        return trial

    def _judge(self, target: Target, trials: Mapping[Target, Trial]) -> Trial:
        """Return the trial of a target in the light of the other targets, and of the length of the round."""
        trial = trials[target]
        watch = self.rounds[-1]
        undecided = replace(trial, outcome=TrialOutcome.UNDECIDED)
        is_unfinished = trial.is_slow or (trial.outcome.is_survival and not trial.has_completed)
        if watch.was_cut and is_unfinished:
            return replace(undecided, detail="")
        if trial.outcome is TrialOutcome.SURVIVED:
            return self._judge_survival(target, trial)
        if trial.outcome is not TrialOutcome.FAILED:
            return trial
        failing = [other for other in self.list_related(target) if self._is_suspect(other, trials[other])]
        active = [other for other in failing if not self.targets[other].is_given_up]
        is_explained = any(trials[other].outcome.is_shortage for other in active)
        if is_explained or (active and self._has_survived(target, trial.limit_mib)):
            return replace(undecided, failed_with=[other.title for other in active])
        if trial.is_slow and self._extend_duration():
            return undecided
        is_control = self.targets[target].wish.purpose is Purpose.CONTROL and not self.targets[target].is_waiting
        return trial if is_control else replace(trial, failed_with=[other.title for other in failing])

    def _judge_survival(self, target: Target, trial: Trial) -> Trial:
        if trial.has_completed:
            return trial
        failures = choice.list_failures(self.targets[target].trials)
        lasted_s = max((item.run_s or 0 for item in failures if item.outcome is TrialOutcome.FAILED), default=0)
        if 2 * lasted_s > trial.duration_s:
            # The samples do not show a leak inside a heap that the runtime allocated at its start.
            detail = f"it failed only after {lasted_s:.0f} s, and under a higher limit it may just last longer"
            return replace(trial, outcome=TrialOutcome.UNSETTLED, detail=detail)
        if has_thrashed_early(self.rounds[-1], target) and self._extend_duration():
            return replace(trial, outcome=TrialOutcome.UNDECIDED, detail="was short of memory at first")
        return trial

    def _is_suspect(self, target: Target, trial: Trial) -> bool:
        """Return whether a target has failed for a reason of its own, as far as is known."""
        if trial.outcome is TrialOutcome.FAILED:
            return not self._has_survived(target, trial.limit_mib)
        return trial.outcome.is_shortage

    def _has_survived(self, target: Target, limit_mib: float) -> bool:
        lowest_mib = choice.find_lowest_survived(self.targets[target].trials)
        return lowest_mib is not None and lowest_mib <= limit_mib

    def _extend_duration(self) -> bool:
        """Make the next watch longer, unless the last one already was. Return whether it will be."""
        if self.rounds[-1].duration_s > self.rounds[0].duration_s:
            return False
        self.duration_s = self.rounds[0].duration_s * EXTENSION
        return True

    def _advance(self, target: Target) -> None:
        """Choose the next limit of a target, or give it up."""
        item = self.targets[target]
        trial = item.trials[-1]
        is_blocked = trial.outcome is TrialOutcome.BLOCKED and not self._may_be_released(target)
        if trial.outcome is TrialOutcome.STARVED:
            # The wish stays as it is, so the round is repeated.
            recent = [earlier.outcome for earlier in item.trials[-MOST_STARVED_ROUNDS:]]
            if recent == [TrialOutcome.STARVED] * MOST_STARVED_ROUNDS:
                item.status = SearchStatus.OTHER_PROBLEM
        elif is_blocked or target.pod not in self.rounds[-1].stored or choice.has_other_problem(item.trials):
            item.status = SearchStatus.OTHER_PROBLEM
        elif trial.outcome.is_failure and trial.limit_mib == NO_LIMIT:
            item.status = SearchStatus.AT_BOUND
            item.obstacle = FULL_NODE
        elif trial.outcome is TrialOutcome.UNSETTLED and not self._extend_duration():
            item.status = SearchStatus.LOWER_BOUND
        else:
            item.wish = choice.choose_limit(item.trials, self.compute_least(target), self._compute_testable(target))

    def _may_be_released(self, target: Target) -> bool:
        """Return whether another limit of the same pod was still being searched for in the last round."""
        for other, item in self.targets.items():
            trial = item.trials[-1]
            is_uncertain = trial.outcome is TrialOutcome.UNDECIDED and not is_cut_short(trial)
            is_unresolved = trial.outcome.is_failure or is_uncertain or trial.outcome is TrialOutcome.STARVED
            if other.pod == target.pod and len(item.trials) == len(self.rounds) and is_unresolved:
                return True
        return False

    def compute_least(self, target: Target) -> float:
        """Return the lowest limit to recommend. One that equals the request could make the pod Guaranteed."""
        first = self.rounds[0]
        request_mib = read_mib(first, target, "requests")
        if request_mib is None or request_mib == read_mib(first, target, "limits"):
            return 0
        return request_mib + 1

    def _measure(self, target: Target) -> float:
        """Return what a target takes of the node under its written limit."""
        first = self.targets[target].trials[0]
        request_mib = read_mib(self.rounds[0], target, "requests") or 0
        if first.outcome.is_shortage and first.limit_mib != NO_LIMIT:
            return first.limit_mib
        peak_mib = max(trial.peak_mib or 0 for trial in self.targets[target].trials)
        return max(min(peak_mib, first.limit_mib), request_mib)

    def _is_confirmed(self, target: Target) -> bool:
        """Return whether a target has survived the limit that it is to keep, in the last round that could tell."""
        item = self.targets[target]
        trials = [trial for trial in item.trials if not is_cut_short(trial)]
        if not trials or item.is_waiting or trials[-1].outcome is not TrialOutcome.SURVIVED:
            return False
        return item.wish.purpose is Purpose.CONFIRM and trials[-1].limit_mib == self.read_next_limit(target)

    def read_next_limit(self, target: Target) -> float:
        """Return the limit of the next round. A pod's can be higher than the chosen one, to fit its containers."""
        return self._read_effective_limit(target, self.limits)

    def _compute_testable(self, target: Target) -> float:
        """Return the limit that a pod has at least, because of those of its containers."""
        if target.container != POD_LEVEL:
            return 0
        return self._read_effective_limit(target, self.limits | {target: read_limit_mib(self.rounds[0], target)})

    def _read_effective_limit(self, target: Target, limits: Mapping[Target, float]) -> float:
        changes = list_changes(self.rounds[0], limits, target.pod)
        quantity = changes.get(target.container, {}).get("limits")
        return parse_memory_bytes(quantity) / MIB if quantity else limits[target]


def is_cut_short(trial: Trial) -> bool:
    """Return whether nothing was wrong with a container when the failures of others ended its round."""
    return trial.outcome is TrialOutcome.UNDECIDED and not trial.detail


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
