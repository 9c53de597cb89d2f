"""Select the stored attempts that may share a table.

In each environment the newest attempt of a cell and stage is used. A table holds attempts of one stage with the same
stamp and environment. :class:`Comparison` enforces this on construction.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import Cell, ResultsError
from lab.core.version import Version
from lab.results.reading import Reading
from lab.results.store import Attempt

Facts = tuple[tuple[str, str], ...]
NODE_SOFTWARE = ("kernel", "containerd", "runc")
"""These may differ within a table, as they do between k3s releases. Reports then say so."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The attempts of one table, sorted by version. Raises ResultsError if they are not comparable."""

    attempts: tuple[Reading, ...]

    def __post_init__(self) -> None:
        newest = max(self.attempts, key=lambda attempt: attempt.started)
        if len({attempt.stage for attempt in self.attempts}) > 1:
            raise ResultsError("a table cannot mix stages")
        if len({get_facts(attempt) for attempt in self.attempts}) > 1:
            raise ResultsError(f"stage {newest.stage}: results of different environments cannot share a table")
        if len({attempt.cell.name for attempt in self.attempts}) < len(self.attempts):
            raise ResultsError(f"stage {newest.stage}: a table allows only one attempt per cell")
        problems = [
            f"  {format_attempt(attempt)} differs from {format_attempt(newest)} in {', '.join(names)}"
            for attempt in self.attempts
            if (names := attempt.stamp.difference(newest.stamp))
        ]
        if problems:
            message = f"stage {newest.stage}: results of different inputs cannot share a table"
            advice = "  to measure them again, use `lab run --missing` with all versions and the newest run's options"
            raise ResultsError("\n".join([message, *problems, advice]))

    @property
    def stage(self) -> str:
        """Name of the stage."""
        return self.attempts[0].stage


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """All results of one environment, and the ``facts`` that define it."""

    facts: Mapping[str, str]
    comparisons: Mapping[str, Comparison]

    @property
    def attempts(self) -> list[Reading]:
        """The attempts of all stages."""
        return [attempt for comparison in self.comparisons.values() for attempt in comparison.attempts]

    @property
    def cells(self) -> list[Cell]:
        """The cells, sorted by version."""
        return sorted({attempt.cell.name: attempt.cell for attempt in self.attempts}.values(), key=get_sort_key)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The selected attempts, grouped by environment: most versions first, then newest first.

    ``replaced`` holds superseded attempts; ``left_out`` holds the names of invalid attempts by reason.
    """

    groups: tuple[Group, ...]
    replaced: tuple[Reading, ...]
    left_out: Mapping[str, Sequence[str]]

    @property
    def attempts(self) -> list[Reading]:
        """The selected attempts of all environments."""
        return [attempt for group in self.groups for attempt in group.attempts]


def select(attempts: Iterable[Reading]) -> Selection:
    """Select the newest valid attempts. Raise ResultsError if those of one table have different inputs."""
    newest: dict[tuple[Facts, str, str], Reading] = {}
    replaced: list[Reading] = []
    left_out: dict[str, list[str]] = {}
    for attempt in sorted(attempts, key=lambda attempt: (get_sort_key(attempt.cell), attempt.stage, attempt.started)):
        if attempt.quick or not attempt.countable:
            reason = "; ".join(attempt.uncountable_reasons) or "a quick run"
            left_out.setdefault(reason, []).append(format_attempt(attempt))
            continue
        key = (get_facts(attempt), attempt.cell.name, attempt.stage)
        if key in newest:
            replaced.append(newest[key])
        newest[key] = attempt
    environments: dict[Facts, dict[str, list[Reading]]] = {}
    for (facts, _, stage), attempt in newest.items():
        environments.setdefault(facts, {}).setdefault(stage, []).append(attempt)
    groups = [_build_group(facts, stages) for facts, stages in environments.items()]
    return Selection(groups=tuple(sorted(groups, key=_rank, reverse=True)), replaced=tuple(replaced), left_out=left_out)


def _build_group(facts: Facts, stages: Mapping[str, Sequence[Reading]]) -> Group:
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


def get_facts(attempt: Attempt) -> Facts:
    """Return the environment facts that must match. A missing fact matches only a missing fact."""
    return tuple(sorted(attempt.environment.must_agree.items()))


def get_software(attempt: Attempt) -> dict[str, str]:
    """Return the recorded versions of the node's software."""
    return {name: version for name, version in attempt.environment.shown.items() if name in NODE_SOFTWARE}


def get_sort_key(cell: Cell) -> tuple[object, ...]:
    """Return a key that sorts cells by version, then by feature gates."""
    return Version.parse(cell.version), cell.changes, cell.distro


def format_attempt(attempt: Attempt) -> str:
    """Return a name such as ``upstream-v1.36.5 kernel attempt 2``."""
    return f"{attempt.cell.name} {attempt.stage} attempt {attempt.number}"
