"""Arrange the attempts that :func:`lab.results.choice.choose` has chosen in tables, in the order of the reports.

:class:`StageTable` enforces that a table holds attempts of one stage, stamp and node setup. The user's attempts
and the reference form separate groups, so no headline, count or range of values draws on both.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, zip_longest

from lab.core.formatting import count, group_pairs
from lab.core.model import Cell, ResultsError
from lab.experiment import Experiment
from lab.results.choice import (
    Facts,
    choose,
    format_attempt,
    get_choice_key,
    get_facts,
    get_position,
    get_sort_key,
    rank,
    require_same_inputs,
)
from lab.results.identity import node_setup
from lab.results.identity.compare import Identity, name_inputs
from lab.results.identity.revisions import RevisionChange, mark_changes
from lab.results.identity.stored import identify
from lab.results.reading import Reading
from lab.results.standing import Standing, assess
from lab.results.store import QUICK_RUN, Attempt


@dataclass(frozen=True, slots=True, kw_only=True)
class StageTable:
    """The attempts of one table, sorted by version. Raises ResultsError if they are not comparable."""

    attempts: tuple[Reading, ...]
    standings: tuple[Standing, ...] = ()
    identities: Mapping[str, Identity]
    """By cell name."""

    def __post_init__(self) -> None:
        keys = {_get_table_key(identity) for identity in self.identities.values()}
        settings = {(attempt.stage, get_facts(attempt)) for attempt in self.attempts}
        if len(keys) > 1 or len(settings) > 1:
            raise ResultsError("a table cannot mix stages, inputs or environments")
        cells = {attempt.cell.name for attempt in self.attempts}
        if len(cells) < len(self.attempts):
            raise ResultsError(f"stage {self.stage}: a table allows only one attempt per cell")

    @property
    def stage(self) -> str:
        """Name of the stage."""
        return self.attempts[0].stage

    @property
    def changes(self) -> tuple[str, ...]:
        """The inputs that were edited since the measurement."""
        return tuple(dict.fromkeys(name for standing in self.standings for name in standing.changes))

    @property
    def is_unfinished(self) -> bool:
        """Whether one of its attempts should be measured again."""
        return any(standing.needs_run for standing in self.standings)

    @property
    def missed_changes(self) -> tuple[RevisionChange, ...]:
        """The changes in the lab since these attempts that would have affected them."""
        return self.identities[self.attempts[0].cell.name].missed_changes

    @property
    def setup(self) -> node_setup.NodeSetup:
        """What the lab supplied to the nodes of these attempts."""
        return self.identities[self.attempts[0].cell.name].setup

    @property
    def experiment_error(self) -> str:
        """Why it is unknown whether these attempts are current, or an empty string."""
        for identity in self.identities.values():
            if identity.experiment_error:
                return identity.experiment_error
        return ""

    @property
    def key(self) -> tuple[str, Facts]:
        """What tables of one stage and environment have in common if their columns may stand side by side."""
        return _get_table_key(self.identities[self.attempts[0].cell.name])

    @property
    def inputs(self) -> str:
        """A short digest of the stamp that its attempts share."""
        return self.format_inputs(self.attempts[0])

    def format_inputs(self, attempt: Attempt) -> str:
        """Return a short digest of an attempt's stamp, which tells it from the attempts of other tables."""
        return mark_changes(attempt.stamp, self.missed_changes).digest[:12]


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """Results of one environment, which ``facts`` defines: either the user's or the reference.

    ``main_tables`` is set for those that are apart only because of the lab: its release, or what it supplied. It holds
    the tables from which they are apart, by stage.
    """

    facts: Mapping[str, str]
    comparisons: Mapping[str, StageTable]
    main_tables: Mapping[str, StageTable] = field(default_factory=dict)

    @property
    def is_reference(self) -> bool:
        """Whether these results came with the lab."""
        return any(attempt.is_reference for attempt in self.attempts)

    @property
    def is_current(self) -> bool:
        """Whether it has results of the experiment's files as they are now."""
        return not all(table.changes for table in self.comparisons.values())

    @property
    def origin(self) -> tuple[Facts, bool]:
        """The environment and the owner, which a group shares with those that it supersedes."""
        return tuple(self.facts.items()), self.is_reference

    @property
    def is_superseded(self) -> bool:
        """Whether the environment has other tables of the same stages, which come first."""
        return bool(self.main_tables)

    @property
    def is_of_other_release(self) -> bool:
        """Whether a table differs from the main one in what the stage does."""
        for stage, table in self.comparisons.items():
            main = self.main_tables[stage]
            if table.inputs != main.inputs:
                return True
        return False

    def describe_other_setup(self) -> list[str]:
        """Describe how the nodes differed from those of the main tables."""
        texts = []
        for stage, table in self.comparisons.items():
            main = self.main_tables[stage]
            texts += node_setup.explain_differences(table.setup, main.setup)
        return list(dict.fromkeys(texts))

    @property
    def attempts(self) -> list[Reading]:
        """The attempts of all stages."""
        attempts: list[Reading] = []
        for comparison in self.comparisons.values():
            attempts.extend(comparison.attempts)
        return attempts

    @property
    def cells(self) -> list[Cell]:
        """The cells, sorted by version."""
        by_name = {attempt.cell.name: attempt.cell for attempt in self.attempts}
        return sorted(by_name.values(), key=get_sort_key)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The selected attempts, grouped by environment: the user's first, then the current ones, then the newest.

    ``replaced`` holds superseded attempts; ``left_out`` holds the names of invalid attempts by reason.
    ``set_aside`` holds attempts of the reference, with the inputs in which they differ.
    ``newest`` is the user's attempt that started last, valid or not, except for quick runs.
    """

    groups: tuple[Group, ...]
    replaced: tuple[Reading, ...]
    left_out: Mapping[str, Sequence[str]]
    newest: Reading | None
    set_aside: Sequence[tuple[Reading, Sequence[str]]] = ()

    @property
    def attempts(self) -> list[Reading]:
        """The selected attempts of all environments."""
        return _list_attempts(self.groups)

    def list_excluded_names(self) -> list[str]:
        """Return the names of the replaced and the invalid attempts."""
        names = [format_attempt(attempt) for attempt in self.replaced]
        for invalid in self.left_out.values():
            names += invalid
        return names

    def find_previous(self, attempt: Reading) -> Reading | None:
        """Return the user's newest attempt that this one has replaced."""
        key = get_choice_key(attempt)
        earlier = [other for other in self.replaced if not other.is_reference and get_choice_key(other) == key]
        return min(earlier, key=rank, default=None)

    def describe_omissions(self) -> list[str]:
        """Return sentences about the attempts that no table shows because of their inputs."""
        return [text for text in (self._describe_undone(), self.describe_set_aside()) if text]

    def _describe_undone(self) -> str:
        shown = {get_choice_key(attempt): attempt for attempt in self.attempts}
        newer = [other for other in self.replaced if rank(other) < rank(shown.get(get_choice_key(other), other))]
        if not newer:
            return ""
        stages = ", ".join(dict.fromkeys(attempt.stage for attempt in newer))
        attempts = count(len(newer), "newer attempt")
        return f"Earlier results of {stages} fit today's files, so they replace {attempts} with other inputs."

    def describe_set_aside(self) -> str:
        """Return a sentence about the attempts of the reference that have other inputs, or an empty string."""
        if not self.set_aside:
            return ""
        inputs: set[str] = set()
        for _, names in self.set_aside:
            inputs.update(names)
        first, *others = sorted({name_inputs([name]) for name in inputs})
        named = f"{first} and {len(others)} more" if others else first
        return f"Set aside: {count(len(self.set_aside), 'attempt')} of the reference with other inputs ({named})."


def select(attempts: Sequence[Reading], experiment: Experiment) -> Selection:
    """Select the attempts to show. Raise ResultsError if the user's own of one table have different inputs."""
    choice = choose(attempts, experiment)
    left_out: dict[str, list[str]] = {}
    for attempt in _sort_for_display(choice.invalid):
        reason = "; ".join(attempt.exclusion_reasons) or QUICK_RUN
        left_out.setdefault(reason, []).append(format_attempt(attempt))
    user_attempts = [attempt for attempt in attempts if not (attempt.quick or attempt.is_reference)]
    return Selection(
        groups=group_attempts(choice.chosen, experiment),
        replaced=_sort_for_display(choice.replaced),
        left_out=left_out,
        newest=min(user_attempts, key=rank, default=None),
        set_aside=choice.set_aside,
    )


def group_attempts(attempts: Sequence[Reading], experiment: Experiment) -> tuple[Group, ...]:
    """Group attempts, at most one per environment, cell and stage. Raise ResultsError if their inputs differ."""
    require_same_inputs([attempt for attempt in attempts if not attempt.is_reference], experiment)
    ranked = sorted(attempts, key=rank)
    by_origin = group_pairs(((get_facts(attempt), attempt.is_reference), attempt) for attempt in ranked)
    origins = []
    for (facts, _), members in by_origin.items():
        by_stage = group_pairs((attempt.stage, attempt) for attempt in _sort_for_display(members))
        tables = [_split_by_release(of_stage, experiment) for of_stage in by_stage.values()]
        origins.append(_form_groups(facts, tables))
    origins.sort(key=lambda groups: (groups[0].is_reference, not groups[0].is_current))
    return tuple(chain.from_iterable(origins))


def _sort_for_display(attempts: Iterable[Reading]) -> tuple[Reading, ...]:
    return tuple(sorted(attempts, key=lambda attempt: (get_position(attempt), attempt.started_unix, attempt.number)))


def _list_attempts(groups: Iterable[Group]) -> list[Reading]:
    attempts = []
    for group in groups:
        attempts.extend(group.attempts)
    return attempts


def _split_by_release(attempts: Sequence[Reading], experiment: Experiment) -> list[StageTable]:
    """Return the tables of one stage: the newest first, but those of other releases last."""
    identities = {attempt.cell.name: identify(attempt, experiment) for attempt in attempts}
    by_key: dict[tuple[str, Facts], list[Reading]] = {}
    for attempt in attempts:
        key = _get_table_key(identities[attempt.cell.name])
        by_key.setdefault(key, []).append(attempt)
    tables = []
    for members in by_key.values():
        standings = tuple(assess(attempt.cell, attempt.stage, attempt, experiment) for attempt in members)
        by_cell = {attempt.cell.name: identities[attempt.cell.name] for attempt in members}
        tables.append(StageTable(attempts=tuple(members), standings=standings, identities=by_cell))
    return sorted(tables, key=_rank_table)


def _rank_table(table: StageTable) -> tuple[object, ...]:
    is_of_other_release = any(standing.has_other_release for standing in table.standings)
    return bool(table.missed_changes), is_of_other_release, min(map(rank, table.attempts))


def _get_table_key(identity: Identity) -> tuple[str, Facts]:
    return identity.stamp.digest, tuple(sorted(identity.setup.items()))


def _form_groups(facts: Facts, stages: Sequence[Sequence[StageTable]]) -> list[Group]:
    """Return a group with the first table of every stage, followed by groups with their other tables."""
    groups: list[Group] = []
    for tables in zip_longest(*stages):
        comparisons = {table.stage: table for table in tables if table}
        main_tables = groups[0].comparisons if groups else {}
        groups.append(Group(facts=dict(facts), comparisons=comparisons, main_tables=main_tables))
    return groups


def format_facts(facts: Mapping[str, str]) -> str:
    """Return a text that identifies an environment, such as ``engine=kvm provider=local``."""
    return " ".join(f"{name}={value}" for name, value in sorted(facts.items()))
