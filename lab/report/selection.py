"""Select the stored attempts that may share a table.

In each environment the newest attempt of a cell and stage is used, and one that the lab ships only if there is no
other. :mod:`lab.results.identity` decides which of them are comparable.
:class:`Comparison` enforces that a table holds attempts of one stage, stamp and set of supplies.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, zip_longest

from lab.core.model import Cell, ResultsError
from lab.core.version import Version
from lab.experiment import Experiment
from lab.results.identity import supplies
from lab.results.identity.compare import Identity, compare
from lab.results.identity.revisions import Change, mark_changes
from lab.results.identity.stored import identify, list_changes
from lab.results.reading import Reading
from lab.results.store import Attempt

Facts = tuple[tuple[str, str], ...]
NODE_SOFTWARE = ("kernel", "containerd", "runc", "image", "cpu_model")
"""These may differ within a table, as they do between k3s releases and between droplets. Reports then say so."""
UNDER_TEST = ("kubelet", "kubelet_sha256", "artifact_origin", "k3s")
"""The other recorded facts. They describe the release of Kubernetes, which is meant to differ between columns."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The attempts of one table, sorted by version. Raises ResultsError if they are not comparable."""

    attempts: tuple[Reading, ...]
    changes: tuple[str, ...] = ()
    """The inputs that were edited since the measurement."""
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
    def missed_changes(self) -> tuple[Change, ...]:
        """The changes in the lab since these attempts that would have affected them."""
        return self.identities[self.attempts[0].cell.name].missed_changes

    @property
    def supplied(self) -> supplies.Supplies:
        """What the lab supplied to the nodes of these attempts."""
        return self.identities[self.attempts[0].cell.name].supplied

    @property
    def experiment_error(self) -> str:
        """Why it is unknown whether these attempts are current, or an empty string."""
        for identity in self.identities.values():
            if identity.experiment_error:
                return identity.experiment_error
        return ""

    def format_inputs(self, attempt: Attempt) -> str:
        """Return a short digest of an attempt's stamp, which tells it from the attempts of other tables."""
        return mark_changes(attempt.stamp, self.missed_changes).digest[:12]


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """Results of one environment, which ``facts`` defines.

    ``main_tables`` is set for those that are apart only because of the lab: its release, or what it supplied. It holds
    the tables from which they are apart, by stage.
    """

    facts: Mapping[str, str]
    comparisons: Mapping[str, Comparison]
    main_tables: Mapping[str, Comparison] = field(default_factory=dict)

    @property
    def is_superseded(self) -> bool:
        """Whether the environment has other tables of the same stages, which come first."""
        return bool(self.main_tables)

    @property
    def is_of_other_release(self) -> bool:
        """Whether a table differs from the main one in what the stage does."""
        for stage, table in self.comparisons.items():
            main = self.main_tables[stage]
            if table.format_inputs(table.attempts[0]) != main.format_inputs(main.attempts[0]):
                return True
        return False

    def describe_other_supplies(self) -> list[str]:
        """Describe how the nodes differed from those of the main tables."""
        texts = []
        for stage, table in self.comparisons.items():
            main = self.main_tables[stage]
            texts += supplies.explain_differences(table.supplied, main.supplied)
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
    """The selected attempts, grouped by environment: current ones first, then most versions, then newest.

    ``replaced`` holds superseded attempts; ``left_out`` holds the names of invalid attempts by reason.
    ``newest`` is the attempt that started last, valid or not, except for quick runs.
    """

    groups: tuple[Group, ...]
    replaced: tuple[Reading, ...]
    left_out: Mapping[str, Sequence[str]]
    newest: Reading | None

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


def select(attempts: Sequence[Reading], experiment: Experiment) -> Selection:
    """Select the newest valid attempts. Raise ResultsError if those of one table have different inputs."""
    newest: dict[tuple[Facts, str, str], Reading] = {}
    replaced: list[Reading] = []
    left_out: dict[str, list[str]] = {}
    for attempt in sorted(attempts, key=lambda attempt: (_get_position(attempt), attempt.precedence)):
        if attempt.quick or not attempt.countable:
            reason = "; ".join(attempt.uncountable_reasons) or "a quick run"
            left_out.setdefault(reason, []).append(format_attempt(attempt))
            continue
        key = get_slot(attempt)
        if key in newest:
            replaced.append(newest[key])
        newest[key] = attempt
    full_attempts = [attempt for attempt in attempts if not attempt.quick]
    return Selection(
        groups=group_attempts(newest.values(), experiment),
        replaced=tuple(replaced),
        left_out=left_out,
        newest=max(full_attempts, key=lambda attempt: attempt.started_unix, default=None),
    )


def group_attempts(attempts: Iterable[Reading], experiment: Experiment) -> tuple[Group, ...]:
    """Group attempts, at most one per environment, cell and stage. Raise ResultsError if their inputs differ."""
    environments: dict[Facts, dict[str, list[Reading]]] = {}
    for attempt in sorted(attempts, key=_get_position):
        by_stage = environments.setdefault(get_facts(attempt), {})
        by_stage.setdefault(attempt.stage, []).append(attempt)
    problems = []
    by_environment = []
    for facts, by_stage in environments.items():
        tables = []
        for members in by_stage.values():
            identities = {attempt.cell.name: identify(attempt, experiment) for attempt in members}
            problems += _explain_refusal(members, identities)
            tables.append(_split_by_release(members, identities, experiment))
        by_environment.append(_form_groups(facts, tables))
    if problems:
        raise ResultsError("\n".join(problems))
    by_environment.sort(key=_rank, reverse=True)
    return tuple(chain.from_iterable(by_environment))


def _get_position(attempt: Attempt) -> tuple[object, ...]:
    return get_sort_key(attempt.cell), attempt.stage


def _list_attempts(groups: Iterable[Group]) -> list[Reading]:
    attempts = []
    for group in groups:
        attempts.extend(group.attempts)
    return attempts


def _explain_refusal(attempts: Sequence[Reading], identities: Mapping[str, Identity]) -> list[str]:
    newest = max(attempts, key=lambda attempt: attempt.started)
    problems = []
    for attempt in attempts:
        difference = compare(identities[attempt.cell.name], identities[newest.cell.name])
        if difference.inputs:
            names = ", ".join(difference.inputs)
            problems.append(f"  {format_attempt(attempt)} differs from {format_attempt(newest)} in {names}")
    if not problems:
        return []
    message = f"stage {newest.stage}: results of different inputs cannot share a table"
    advice = "  to measure them again, use `lab run --missing` with all versions and the newest run's options"
    return [message, *problems, advice]


def _split_by_release(
    attempts: Sequence[Reading], identities: Mapping[str, Identity], experiment: Experiment
) -> list[Comparison]:
    """Return the tables of one stage: the newest first, but those that missed a change last."""
    by_key: dict[tuple[str, Facts], list[Reading]] = {}
    for attempt in attempts:
        key = _get_table_key(identities[attempt.cell.name])
        by_key.setdefault(key, []).append(attempt)
    tables = []
    for members in by_key.values():
        edited: list[str] = []
        for attempt in members:
            edited.extend(list_changes(attempt, experiment))
        changes = tuple(dict.fromkeys(edited))
        own = {attempt.cell.name: identities[attempt.cell.name] for attempt in members}
        tables.append(Comparison(attempts=tuple(members), changes=changes, identities=own))
    tables.sort(key=lambda table: _get_newest_start(table.attempts), reverse=True)
    return sorted(tables, key=lambda table: bool(table.missed_changes))


def _get_table_key(identity: Identity) -> tuple[str, Facts]:
    return identity.stamp.digest, tuple(sorted(identity.supplied.items()))


def _form_groups(facts: Facts, stages: Sequence[Sequence[Comparison]]) -> list[Group]:
    """Return a group with the first table of every stage, followed by groups with their other tables."""
    groups: list[Group] = []
    for tables in zip_longest(*stages):
        comparisons = {table.stage: table for table in tables if table}
        main_tables = groups[0].comparisons if groups else {}
        groups.append(Group(facts=dict(facts), comparisons=comparisons, main_tables=main_tables))
    return groups


def _rank(groups: Sequence[Group]) -> tuple[bool, int, str]:
    is_current = False
    for group in groups:
        if any(not table.changes for table in group.comparisons.values()):
            is_current = True
    attempts = _list_attempts(groups)
    versions = {attempt.cell.version for attempt in attempts}
    return is_current, len(versions), _get_newest_start(attempts)


def _get_newest_start(attempts: Iterable[Attempt]) -> str:
    return max(attempt.started for attempt in attempts)


def get_facts(attempt: Attempt) -> Facts:
    """Return the environment facts that must match. A missing fact matches only a missing fact."""
    return tuple(sorted(attempt.environment.must_agree.items()))


def get_slot(attempt: Attempt) -> tuple[Facts, str, str]:
    """Return the environment, cell and stage, in which an attempt replaces those of lower precedence."""
    return get_facts(attempt), attempt.cell.name, attempt.stage


def format_facts(facts: Mapping[str, str]) -> str:
    """Return a text that identifies an environment, such as ``engine=kvm provider=local``."""
    return " ".join(f"{name}={value}" for name, value in sorted(facts.items()))


def get_software(attempt: Attempt) -> dict[str, str]:
    """Return the recorded versions of the node's software."""
    shown = attempt.environment.shown
    return {name: version for name, version in shown.items() if name in NODE_SOFTWARE}


def get_sort_key(cell: Cell) -> tuple[object, ...]:
    """Return a key that sorts cells by version, then by feature gates."""
    return Version.parse(cell.version), cell.changes, cell.distro


def format_attempt(attempt: Attempt) -> str:
    """Return a name such as ``upstream-v1.36.5 kernel attempt 2``."""
    origin = f" of release {attempt.release}" if attempt.is_shipped else ""
    return f"{attempt.cell.name} {attempt.stage} attempt {attempt.number}{origin}"
