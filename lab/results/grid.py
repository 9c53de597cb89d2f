"""Arrange the attempts by node type, cell (Kubernetes version with feature gates) and stage, for reports.

The grid also has an entry for each stage that the experiment asks for but that was not measured. For example, a user
interrupts a local run of ``class`` and ``cpu``, and then measures ``class`` of one version on a droplet:

========  =======  =======  =========
Node      Cell     class    cpu
========  =======  =======  =========
local     v1.36.5  CURRENT  MISSING
local     v1.37.1  CURRENT  CURRENT
droplet   v1.37.1  CURRENT  ELSEWHERE
========  =======  =======  =========

Only the MISSING entry needs a run. ELSEWHERE means that another node type covers that stage and version.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import cast

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.experiment.model import Experiment
from lab.results.choice import (
    Candidate,
    Facts,
    choose,
    drop_copies,
    get_choice_key,
    get_facts,
    get_position,
    list_samples,
    rank,
)
from lab.results.identity.compare import Identity, compare
from lab.results.identity.stored import has_upgrade_path
from lab.results.pool import Pool, pool
from lab.results.reading import Reading
from lab.results.standing import Standing, State, assess
from lab.results.store import Attempt
from lab.results.tables import Group, form_groups, get_question
from lab.stages import by_name, list_default_names


@dataclass(frozen=True, kw_only=True)
class ResultGrid[Stored: Attempt]:
    """All attempts, arranged by node type, Kubernetes version with feature gates, and stage.

    Each attempt is in one of these lists:

    * ``pooled``: its verdicts count. The ``chosen`` attempts are among these, and decide which others are.
    * ``replaced``: reports show attempts with other inputs or of another owner instead, or it is a copy
    * ``set_aside``: it ships with the lab, but is hidden because it does not match the user's files, flags or results
    * ``invalid``: it does not count, for example because the run used ``--quick``
    * ``unknown``: this release of the lab does not have its stage

    ``stages`` names the experiment's stages, and is None if the experiment's files cannot be read.
    """

    experiment: Experiment
    stages: Sequence[str] | None
    read: Callable[[Stored], Reading]
    """The function that parses an attempt and computes its verdicts. It is slow, so it runs on demand."""
    candidates: Mapping[tuple[Facts, str, Cell], Sequence[Candidate[Stored]]]
    """The valid attempts for each node type, stage and cell (Kubernetes version with feature gates).

    Each list starts with the user's own attempts, newest first. Attempts that ship with the lab follow.
    """
    winners: Sequence[Candidate[Stored]]
    mixed: Sequence[Sequence[Candidate[Stored]]]
    """The sets of attempts that cannot be shown in one table, because they were made with different files or flags.

    For example, the user edits a manifest, and then measures only one of two Kubernetes versions again. The summary
    refuses to show such a set.
    """
    set_aside: tuple[tuple[Stored, tuple[str, ...]], ...]
    """The attempts that ship with the lab but are not shown, because their inputs differ from the user's.

    Each is paired with the names of the differing inputs, such as ``manifest/web``.
    """
    invalid: tuple[Stored, ...]
    unknown: tuple[Stored, ...]
    """The attempts of stages that this release of the lab does not have."""

    @property
    def chosen(self) -> tuple[Stored, ...]:
        """The newest attempt of each column of a table: one per node type, stage, Kubernetes version and set of gates.

        The user's own attempts are listed first, from newest to oldest.
        """
        return tuple(winner.attempt for winner in self.winners)

    @cached_property
    def pooled(self) -> list[Stored]:
        """The attempts whose verdicts count in the tables."""
        return [attempt for winner in self.winners for attempt in self._list_repetitions(winner)]

    @property
    def replaced(self) -> tuple[Stored, ...]:
        """The other valid attempts, apart from those in ``set_aside``."""
        placed = {attempt.path for attempt in self.pooled} | {attempt.path for attempt, _ in self.set_aside}
        valid = [candidate.attempt for of_key in self.candidates.values() for candidate in of_key]
        return tuple(attempt for attempt in sorted(valid, key=rank) if attempt.path not in placed)

    def _list_repetitions(self, head: Candidate[Stored]) -> list[Stored]:
        return drop_copies(other.attempt for other in self.candidates[head.key] if other is head or head.repeats(other))

    def _pool(self, head: Candidate[Stored]) -> Pool:
        return pool(map(self.read, self._list_repetitions(head)), head.attempt)

    def pool_with_others(self, attempt: Attempt) -> Pool | None:
        """Return the result of an attempt together with all stored ones that have its inputs; None if it is invalid."""
        candidates = self.candidates.get(get_choice_key(attempt), ())
        return next((self._pool(other) for other in candidates if other.attempt.path == attempt.path), None)

    @property
    def trials(self) -> list[Stored]:
        """The attempts whose values no stage's table can show, because they have another ``--reps`` or ``--order``.

        For example, the user measures all versions with ``--reps 3``, and then one version again with ``--reps 1``.
        Reports keep showing the values of ``--reps 3``, and the new attempt is a trial. Its verdicts count.
        Outdated attempts are not listed.
        """
        trials = []
        for winner in self.winners:
            for sample in list_samples(self.candidates[winner.key]):
                if not sample.changes and not winner.changes and sample.flags != winner.flags:
                    trials.append(sample.attempt)
        return trials

    @cached_property
    def _measured(self) -> list[Standing]:
        standings = [assess(self._pool(winner), winner.identity, winner.difference) for winner in self.winners]
        return [
            replace(standing, state=State.REMOVED, needs_run=False) if self._is_removed(winner.attempt) else standing
            for winner, standing in zip(self.winners, standings, strict=True)
        ]

    def _is_removed(self, attempt: Stored) -> bool:
        return self.stages is not None and attempt.stage not in self.stages and not has_upgrade_path(attempt)

    @property
    def removed_stages(self) -> list[str]:
        """The stages that the user has measured, but that the experiment no longer has."""
        attempts = [newest.attempt for newest, *_ in self.candidates.values() if not newest.attempt.is_reference]
        return sorted({attempt.stage for attempt in attempts if self._is_removed(attempt)})

    @cached_property
    def groups(self) -> tuple[Group, ...]:
        """The result tables, grouped by node type, in the order in which reports show them.

        A node type is left out if one of its tables would mix different inputs, such as a manifest before and after an
        edit.
        """
        refused = {get_facts(table[0].attempt) for table in self.mixed}
        return form_groups([standing for standing in self._measured if standing.kind not in refused])

    @property
    def attempts(self) -> list[Pool]:
        """All attempts that the reports show in their tables, with their values and verdicts."""
        return [attempt for group in self.groups for attempt in group.attempts]

    @cached_property
    def standings(self) -> list[Standing]:
        """The state, such as CURRENT or MISSING, of each stage on each Kubernetes version and node type.

        Only the versions and node types that the user has run are listed.

        Each entry also says whether it needs a run. If a result is missing on several node types, the lab asks for only
        one run, and prefers a local node because it costs nothing.
        """
        user_groups = [group for group in self.groups if not group.is_reference]
        measured = [standing for group in user_groups for standing in group.standings]
        covered = {get_question(standing) for standing in measured if not standing.needs_run}
        standings = []
        for standing in measured:
            is_spare = get_question(standing) in covered
            standings.append(replace(standing, needs_run=False) if is_spare else standing)
            covered.add(get_question(standing))
        for gap in self._list_gaps(user_groups):
            is_elsewhere = get_question(gap) in covered
            standings.append(replace(gap, state=State.ELSEWHERE, needs_run=False) if is_elsewhere else gap)
            covered.add(get_question(gap))
        return standings

    def find_better_kinds(self) -> dict[Facts, Facts]:
        """Map each type of node on which a stage failed to another type on which the same stage succeeded.

        For example, a small droplet size could map to a larger one. Only a success with the same Kubernetes version and
        provider counts.
        """

        def identify(standing: Standing) -> tuple[object, ...]:
            return standing.kind.get("provider"), standing.cell, standing.stage

        worked = {identify(standing): standing.kind for standing in self.standings if standing.state is State.CURRENT}
        failed = [standing for standing in self.standings if standing.state is State.FAILED]
        return {standing.kind: worked[identify(standing)] for standing in failed if identify(standing) in worked}

    def _list_gaps(self, groups: Sequence[Group]) -> list[Standing]:
        attempts = [attempt for group in groups for attempt in group.attempts]
        # A gap goes to a free kind of node, if one has that version.
        attempts.sort(key=lambda attempt: attempt.shown.environment.must_agree.get("provider") != "local")
        stored = {(get_facts(attempt.shown), attempt.cell, attempt.stage) for attempt in attempts}
        columns = [
            (get_facts(attempt.shown), attempt.cell) for attempt in attempts if not has_upgrade_path(attempt.shown)
        ]
        gaps = []
        for kind, cell in dict.fromkeys(columns):
            absent = [stage for stage in self.stages or () if (kind, cell, stage) not in stored]
            gaps += [Standing(kind=kind, cell=cell, stage=stage) for stage in absent]
        return gaps

    def look_up(
        self, cell: Cell, stage: str, plan: Callable[[], Identity], *, with_reference: bool = False
    ) -> Standing:
        """Look up the stored result of a stage on one Kubernetes version, and compare it with a planned run.

        The returned object has the state, such as CURRENT or MISSING, and the result if there is one. Among several
        results, one with the planned run's ``--reps`` and ``--order`` is preferred. With ``with_reference``, the
        results that ship with the lab count too.

        ``plan`` is a function that returns the planned run's input hashes and node type. It may query the cloud
        provider, so it is called only if there are results to compare.
        """
        winners = [winner for winner in self.winners if winner.key[1:] == (stage, cell)]
        winners = [winner for winner in winners if with_reference or not winner.attempt.is_reference]
        samples = []
        for winner in winners:
            planned = plan()
            if not compare(winner.identity, planned).environment:
                samples += list_samples(self.candidates[winner.key]) or [winner]
        if not samples:
            return Standing(cell=cell, stage=stage)
        best = min(samples, key=lambda sample: bool(compare(sample.identity, planned).inputs))
        return assess(self._pool(best), best.identity, compare(best.identity, planned), is_planned=True)

    def find_previous(self, attempt: Stored) -> Stored | None:
        """Return the user's last attempt before ``attempt``, or None if there is none.

        Only attempts with the same node type, stage, Kubernetes version and feature gates count.
        """
        candidates = self.candidates.get(get_choice_key(attempt), ())
        earlier = (other.attempt for other in candidates if rank(other.attempt) > rank(attempt))
        return next((other for other in earlier if not other.is_reference), None)


def build_grid[Stored: Attempt](
    attempts: Iterable[Stored],
    experiment: Experiment,
    claimed: Sequence[str] = (),
    read: Callable[[Stored], Reading] = lambda attempt: cast(Reading, attempt),
) -> ResultGrid[Stored]:
    """Arrange attempts by node type, Kubernetes version and stage, and select one for each combination.

    ``claimed`` names the stages that CLAIM.md has claims for. ``read`` parses an attempt and computes its verdicts.
    Omit ``read`` if the attempts are already parsed.
    """
    ranked = sorted(attempts, key=rank)
    known = [attempt for attempt in ranked if attempt.stage in by_name]
    valid = [Candidate(attempt, experiment, claimed) for attempt in known if attempt.is_counted and not attempt.quick]
    candidates = group_pairs((candidate.key, candidate) for candidate in valid)
    stages = _list_stages(experiment, claimed)
    winners: list[Candidate[Stored]] = []
    mixed = []
    for (_, stage), cells in group_pairs((key[:2], of_cell) for key, of_cell in candidates.items()).items():
        table, is_mixed = choose(cells)
        is_removed = stages is not None and stage not in stages
        if is_mixed and is_removed and all(candidate.changes for candidate in table):
            # No run could end this refusal.
            continue
        winners += table
        if is_mixed:
            mixed.append(sorted(table, key=lambda candidate: get_position(candidate.attempt)))
    set_aside = {}
    for first, *_ in candidates.values():
        if not first.attempt.is_reference:
            continue
        if inputs := _list_other_inputs(first, winners):
            set_aside[first] = inputs
        else:
            winners.append(first)
    return ResultGrid(
        experiment=experiment,
        stages=stages,
        read=read,
        candidates=candidates,
        winners=sorted(winners, key=lambda winner: rank(winner.attempt)),
        mixed=mixed,
        set_aside=tuple((candidate.attempt, inputs) for candidate, inputs in set_aside.items()),
        invalid=tuple(attempt for attempt in known if attempt.quick or not attempt.is_counted),
        unknown=tuple(attempt for attempt in ranked if attempt.stage not in by_name),
    )


def _list_stages(experiment: Experiment, claimed: Sequence[str]) -> list[str] | None:
    if experiment.load_error:
        return None
    names = set(list_default_names(experiment, claimed))
    if not experiment.steps:
        # Only --path can run that stage.
        names.discard("steps")
    return [name for name in by_name if name in names]


def _list_other_inputs[Stored: Attempt](
    reference: Candidate[Stored], winners: Sequence[Candidate[Stored]]
) -> tuple[str, ...]:
    """Return the reasons not to show ``reference``, a result that ships with the lab, beside the other results.

    Each reason is the name of an input that differs, such as ``manifest/web`` after the user has edited that manifest.
    ``winners`` are the results that the reports already show.
    """
    inputs: list[str] = []
    if any(not winner.attempt.is_reference for winner in winners):
        inputs += reference.changes
    for winner in winners:
        if winner.key[:2] == reference.key[:2]:
            inputs += reference.compare(winner)
    return tuple(dict.fromkeys(inputs))
