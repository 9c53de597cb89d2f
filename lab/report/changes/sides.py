"""One side of `lab diff`: the values of stored attempts, or those of a TOML file of published values."""

import ast
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from lab.claims import expressions
from lab.core.model import Cell
from lab.core.reads import SAMPLES
from lab.parsers.raw_lines import RawLine
from lab.report.analysis import SIGNS, Analysis
from lab.report.effect_values import read_effect
from lab.report.published import Key, Point, read_published
from lab.report.versions import REFERENCE
from lab.results.contrast import get_parameters
from lab.results.pool import Pool, pool
from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.values.declarations import SAMPLED, SECONDS, Rule, Value


class EffectValue(NamedTuple):
    """An effect's text, and whether it is good (None if neutral)."""

    text: str
    good: bool | None
    stage: str
    is_reference: bool = False
    times: frozenset[str] = frozenset()
    """The names of the times that it is computed from."""
    reads_samples: bool = False
    points: tuple[Point, ...] = ()
    """The number, or else the text, in each attempt that has measured it."""
    has_good: bool = False
    """Whether it is good in any attempt."""

    @property
    def rating(self) -> bool | None:
        """Like ``good``, but an attempt that has not measured the effect does not hide that the others are good."""
        return True if self.good is None and self.has_good else self.good

    def format(self) -> str:
        """Return the text after its sign."""
        return SIGNS[self.good] + self.text


class Description(NamedTuple):
    """These parts of a :class:`lab.stages.common.values.declarations.Value`."""

    subject: str = ""
    source: RawLine = ""
    step: str = ""
    owner: str = ""
    time_name: str = ""
    """If it is a time in seconds, its name in claims, or else its label."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CellResults:
    """One side's data points, units and effects for a cell."""

    cell: Cell
    points: Mapping[Key, Sequence[Point]]
    units: Mapping[Key, str] = field(default_factory=dict)
    rules: Mapping[Key, Rule] = field(default_factory=dict)
    descriptions: Mapping[Key, Description] = field(default_factory=dict)
    measured_in: Mapping[Key, Sequence[Reading]] = field(default_factory=dict)
    """The attempt of each point."""
    effects: Mapping[str, EffectValue] = field(default_factory=dict)
    attempts: Mapping[str, Pool] = field(default_factory=dict)
    """By stage. Published values have none."""
    repetitions: Mapping[str, int] = field(default_factory=dict)
    """By stage."""

    @property
    def reference_stages(self) -> set[str]:
        """The stages whose values came with the lab."""
        return {stage for stage, attempt in self.attempts.items() if attempt.is_reference}

    def drop_stages(self, stages: Set[str]) -> CellResults:
        return replace(
            self,
            points={key: points for key, points in self.points.items() if key[0] not in stages},
            effects={label: effect for label, effect in self.effects.items() if effect.stage not in stages},
            attempts={stage: attempt for stage, attempt in self.attempts.items() if stage not in stages},
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Side:
    """One side of a diff. ``inputs`` are its environment facts and parameters, by the names of a published file."""

    name: str
    cells: Sequence[CellResults]
    inputs: Mapping[str, str]
    is_published: bool = False
    pod_digests: Mapping[str, str] = field(default_factory=dict)
    """By stage: the hash of the pods that published values are about, if their file has it."""
    origins: Sequence[str] = ()
    """Sentences that say who measured the values, when and where."""
    left_out: Sequence[str] = ()
    """The arguments of `lab diff` that select the results of a folder's other kinds of node."""

    @property
    def is_reference(self) -> bool:
        return not self.is_published and all(cell.reference_stages == cell.attempts.keys() for cell in self.cells)

    @property
    def stages(self) -> set[str]:
        return {stage for cell in self.cells for stage in cell.attempts}

    @property
    def measurements(self) -> set[tuple[Cell, str, str]]:
        """What identifies its attempts, in whichever folder they are."""
        return {
            entry for cell in self.cells for result in cell.attempts.values() for entry in list_measurements(result)
        }

    @property
    def title(self) -> str:
        """The name, marked if all values came with the lab."""
        return f"{self.name} {REFERENCE}" if self.is_reference else self.name


def list_measurements(result: Pool) -> set[tuple[Cell, str, str]]:
    """Return what identifies the attempts whose values are compared, in whichever folder they are."""
    return {attempt.measurement for attempt in result.compared}


def build_side(name: str, analyses: Sequence[Analysis], cells: Sequence[Cell]) -> Side:
    """Collect the results of some cells from the analyses of one environment."""
    attempts = _list_attempts(analyses, cells)
    observed = [attempt for attempt in attempts if attempt.shown.observation is not None]
    inputs = dict(analyses[0].group.facts)
    for attempt in observed:
        inputs |= get_parameters(attempt.shown)
    measured = []
    for cell in cells:
        results = _collect_points(
            cell, [attempt for attempt in attempts if attempt.cell.name == cell.name], _list_pooled
        )
        measured.append(replace(results, effects=_collect_effects(cell, analyses)))
    used = [analysis for analysis in analyses if set(cells) & set(analysis.group.cells)]
    origins = dict.fromkeys(analysis.describe_run() for analysis in used)
    return Side(name=name, cells=measured, inputs=inputs, origins=list(origins))


def build_attempt_side(attempt: Reading) -> Side:
    """Return the declared values of a single attempt, for `lab try` and `make experiments`."""
    cell = _collect_points(attempt.cell, [pool([attempt])], _list_declared)
    return Side(name=attempt.cell.label, cells=[cell], inputs={})


def _list_attempts(analyses: Sequence[Analysis], cells: Sequence[Cell]) -> list[Pool]:
    """Return the attempts of some cells, in the order of the stages. Outdated ones keep their claims' warnings."""
    names = {cell.name for cell in cells}
    attempts = []
    for stage in analyses[0].stages:
        for analysis in analyses:
            if table := analysis.group.tables.get(stage):
                attempts += [entry.attempt for entry in table.standings if entry.attempt and entry.cell.name in names]
    return attempts


def _list_declared(attempt: Reading) -> Iterable[Value]:
    return by_name[attempt.stage].values(attempt.observation)


def _list_pooled(attempt: Reading) -> Iterable[Value]:
    pooled_values = by_name[attempt.stage].pooled_values
    return pooled_values(attempt.observation, attempt.counts) if pooled_values else _list_declared(attempt)


def _collect_points(
    cell: Cell, attempts: Sequence[Pool], list_values: Callable[[Reading], Iterable[Value]]
) -> CellResults:
    points: dict[Key, list[Point]] = {}
    measured_in: dict[Key, list[Reading]] = {}
    units: dict[Key, str] = {}
    rules: dict[Key, Rule] = {}
    descriptions: dict[Key, Description] = {}
    repetitions: dict[str, int] = {}
    observed = [attempt for result in attempts for attempt in result.compared if attempt.observation is not None]
    for attempt in observed:
        for value in list_values(attempt):
            if value.value is None or not value.rule.is_compared:
                continue
            key = (attempt.stage, value.pod, value.quantity)
            points.setdefault(key, []).append(value.value)
            measured_in.setdefault(key, []).append(attempt)
            units[key] = value.unit or units.get(key, "")
            # The source of a value must be in the shown attempt, like that of the cluster's answers.
            if attempt is measured_in[key][0]:
                descriptions[key] = _describe(value)
            rules[key] = value.rule
    for key, rule in rules.items():
        stage, _, _ = key
        repetitions[stage] = max(repetitions.get(stage, 1), len(points[key]))
        # A logged time has no rule of its own.
        if (
            descriptions[key].time_name
            and len(set(points[key])) > 1
            and not (rule.is_sampled or rule.is_sampled_if_varying)
        ):
            rules[key] = SAMPLED
    return CellResults(
        cell=cell,
        attempts={attempt.stage: attempt for attempt in attempts},
        points=points,
        units=units,
        rules=rules,
        descriptions=descriptions,
        measured_in=measured_in,
        repetitions=repetitions,
    )


def _describe(value: Value) -> Description:
    time_name = (value.key or value.name or value.label) if value.is_time else ""
    return Description(value.subject, value.source, value.step, value.owner, time_name)


def _collect_effects(cell: Cell, analyses: Sequence[Analysis]) -> dict[str, EffectValue]:
    effects = {}
    for analysis in analyses:
        if cell not in analysis.group.cells:
            continue
        shown = {claim.effect.label: claim.effect.show for claim in analysis.claims if claim.effect}
        for row in analysis.effects([cell]):
            result = analysis.index_attempts(row.stage)[cell.name]
            # The effect is that of the attempts whose values are compared.
            effect = read_effect(row.claim, result if result.are_attempts_repetitions else pool([result.shown]))
            times = frozenset(name for name in _list_names(shown[row.label]) if name.endswith(SECONDS))
            reads_samples = SAMPLES in _list_names(shown[row.label])
            measured = [value for value in effect.values if value.shown]
            effects[row.label] = EffectValue(
                text=effect.text,
                good=effect.is_good,
                stage=row.stage,
                is_reference=analysis.group.is_reference,
                times=times,
                reads_samples=reads_samples,
                points=tuple(value.text if value.number is None else value.number for value in measured),
                has_good=any(value.is_good for value in measured),
            )
    return effects


def _list_names(expression: str) -> list[str]:
    nodes = list(ast.walk(expressions.compile_expression(expression)))
    names = [node.attr for node in nodes if isinstance(node, ast.Attribute)]
    return names + [str(node.value) for node in nodes if isinstance(node, ast.Constant)]


def load_published(path: Path) -> Side:
    file = read_published(path)
    cells = [CellResults(cell=cell, points=points) for cell, points in file.cells.items()]
    return Side(name=file.name, cells=cells, inputs=file.inputs, is_published=True, pod_digests=file.pod_digests)
