"""Which stored attempts may stand in one table.

In each environment the newest attempt of a cell and stage counts. A table holds attempts of one stage, collected from
the same inputs (one stamp) in the same environment; :class:`Comparison` checks that when it is made, so nobody can
build a table of mixed results.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import Cell, ResultsError
from lab.core.version import Version
from lab.results.reading import Reading
from lab.results.store import Attempt

Facts = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The attempts of one stage that one table may hold, by version. ResultsError when they do not belong together."""

    attempts: tuple[Reading, ...]

    def __post_init__(self) -> None:
        newest = max(self.attempts, key=lambda attempt: attempt.started)
        if len({attempt.stage for attempt in self.attempts}) > 1:
            raise ResultsError("one table holds one stage")
        if len({facts_of(attempt) for attempt in self.attempts}) > 1:
            raise ResultsError(f"stage {newest.stage}: results of different environments cannot stand in one table")
        if len({attempt.cell.name for attempt in self.attempts}) < len(self.attempts):
            raise ResultsError(f"stage {newest.stage}: one table holds one attempt for each cell")
        problems = [
            f"  {name_of(attempt)} differs from {name_of(newest)} in {', '.join(names)}"
            for attempt in self.attempts
            if (names := attempt.stamp.difference(newest.stamp))
        ]
        if problems:
            what = f"stage {newest.stage}: results of different inputs cannot stand in one table"
            advice = "  `lab run --missing` with all versions and the options of the newest run measures them again"
            raise ResultsError("\n".join([what, *problems, advice]))

    @property
    def stage(self) -> str:
        """Name of the stage."""
        return self.attempts[0].stage


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """All results of one environment. ``facts`` are those that its cells agree on."""

    facts: Mapping[str, str]
    comparisons: Mapping[str, Comparison]

    @property
    def attempts(self) -> list[Reading]:
        """Every attempt in it."""
        return [attempt for comparison in self.comparisons.values() for attempt in comparison.attempts]

    @property
    def cells(self) -> list[Cell]:
        """Its cells, by version."""
        return sorted({attempt.cell.name: attempt.cell for attempt in self.attempts}.values(), key=cell_order)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """``groups``: the attempts that count, first the environment with most versions, then the newest.

    ``replaced`` counted until a newer one came; ``left_out`` maps a reason to attempts.
    """

    groups: tuple[Group, ...]
    replaced: tuple[Reading, ...]
    left_out: Mapping[str, Sequence[str]]

    @property
    def attempts(self) -> list[Reading]:
        """Every attempt that counts."""
        return [attempt for group in self.groups for attempt in group.attempts]


def select(attempts: Iterable[Reading]) -> Selection:
    """Choose the attempts that count. ResultsError (exit 4) names the inputs in which those of one table differ."""
    newest: dict[tuple[Facts, str, str], Reading] = {}
    replaced: list[Reading] = []
    left_out: dict[str, list[str]] = {}
    for attempt in sorted(attempts, key=lambda attempt: (cell_order(attempt.cell), attempt.stage, attempt.started)):
        if attempt.quick or not attempt.countable:
            reason = "; ".join(attempt.uncountable_reasons) or "a quick run"
            left_out.setdefault(reason, []).append(name_of(attempt))
            continue
        key = (facts_of(attempt), attempt.cell.name, attempt.stage)
        if key in newest:
            replaced.append(newest[key])
        newest[key] = attempt
    found: dict[Facts, dict[str, list[Reading]]] = {}
    for (facts, _, stage), attempt in newest.items():
        found.setdefault(facts, {}).setdefault(stage, []).append(attempt)
    groups = [_group(facts, stages) for facts, stages in found.items()]
    return Selection(groups=tuple(sorted(groups, key=_rank, reverse=True)), replaced=tuple(replaced), left_out=left_out)


def _group(facts: Facts, stages: Mapping[str, Sequence[Reading]]) -> Group:
    comparisons, problems = {}, []
    for stage, attempts in stages.items():
        try:
            comparisons[stage] = Comparison(attempts=tuple(attempts))
        except ResultsError as error:
            problems.append(str(error))
    if problems:
        raise ResultsError("\n".join(problems))
    return Group(facts=dict(facts), comparisons=comparisons)


def _rank(group: Group) -> tuple[int, str]:
    versions = {attempt.cell.version for attempt in group.attempts}
    return len(versions), max(attempt.started for attempt in group.attempts)


def facts_of(attempt: Attempt) -> Facts:
    """The facts of the environment that must agree; one that was not read equals only one that was not read."""
    return tuple(sorted(attempt.environment.must_agree.items()))


def cell_order(cell: Cell) -> tuple[object, ...]:
    """Sort key: versions as they were released, then gates."""
    return Version.parse(cell.version), cell.changes, cell.distro


def name_of(attempt: Attempt) -> str:
    """``upstream-v1.36.5 kernel attempt 2``."""
    return f"{attempt.cell.name} {attempt.stage} attempt {attempt.number}"
