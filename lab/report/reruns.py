"""Build the `lab run` commands that measure entries of the grid, for the reports and the terminal."""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.core.run_arguments import list_arguments
from lab.nodes import PROVIDERS, find_provider
from lab.results.choice import get_choice_key, get_facts, get_sort_key, rank
from lab.results.grid import ResultGrid
from lab.results.identity.compare import FLAG_BY_INPUT
from lab.results.identity.stored import has_upgrade_path
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.contract import Options

DEFAULTS = {"--reps": Options().reps, "--order": Options().order}
ROUNDS = "rounds"
"""The key in ``Attempt.extra`` with the explicit ``--reps`` that repeated ``steps``. No stamp has that flag."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rerun:
    """What one command measures, on the kind of node of an ``example``.

    ``sampling`` has the values of ``--reps`` and ``--order`` that its stages use. ``rounds`` says how often it runs
    ``steps``.
    """

    example: Attempt
    cells: Sequence[Cell]
    stages: Sequence[str]
    sampling: Mapping[str, Any]
    rounds: int = 1

    @property
    def provider(self) -> str:
        return self.example.environment.must_agree.get("provider", "")

    def list_arguments(self, nodes: Mapping[str, Any] | None = None, **further: object) -> list[str]:
        """Return the arguments after ``lab run``. ``nodes`` replace the provider's options, such as placeholders."""
        provider = find_provider(self.provider)
        if nodes is None:
            nodes = provider.select_same_kind({**self.example.environment.shown, **self.example.environment.must_agree})
        distro = self.cells[0].distro
        options = {
            "versions": tuple(cell.version for cell in self.cells if not cell.changes),
            "gate_leg": [cell.leg for cell in self.cells if cell.changes],
            "stages": tuple(self.stages),
            **further,
            **{flag.removeprefix("--"): value for flag, value in self.sampling.items() if value != DEFAULTS[flag]},
            **({"reps": self.rounds} if self.rounds > 1 else {}),
            "distro": distro if provider.is_local and distro != "upstream" else None,
            "provider": self.provider,
        }
        return list_arguments(options | dict(nodes))

    def format_command(self, location: Sequence[str] = (), **further: Any) -> str:
        """Return the command. ``location`` selects the experiment, which a report must not do."""
        return shlex.join(["lab", "run", *location, *self.list_arguments(**further)])


def can_repeat(attempt: Attempt) -> bool:
    """Return whether a command can. Early releases had other providers, and each ``--path`` has its own steps."""
    return attempt.environment.must_agree.get("provider") in PROVIDERS and not has_upgrade_path(attempt)


def plan_missing[Stored: Attempt](grid: ResultGrid[Stored]) -> list[Rerun]:
    """Return the runs with ``--missing`` that end a refusal, or else those that leave nothing to measure.

    They name all outdated cells of a stage's table, because new results cannot stand beside those.
    """
    if grid.stages is None:
        return []
    if grid.mixed:
        tables = [table for table in grid.mixed if all(can_repeat(candidate.attempt) for candidate in table)]
        # After an edit of [node], a run gets another kind of node.
        tables = [table for table in tables if not any(name.startswith("node/") for name in table[0].changes)]
        return _merge([_plan_stage([candidate.attempt for candidate in table]) for table in tables], fills_gaps=True)
    user_attempts = [attempt for attempt in grid.chosen if not attempt.is_reference and can_repeat(attempt)]
    by_kind = group_pairs((get_facts(attempt), attempt) for attempt in user_attempts)
    wanted = [standing for standing in grid.standings if standing.needs_run and standing.kind in by_kind]
    wanted = [standing for standing in wanted if standing.attempt is None or can_repeat(standing.attempt.shown)]
    better = grid.find_better_kinds()
    wanted = [entry if entry.changes else replace(entry, kind=better.get(entry.kind, entry.kind)) for entry in wanted]
    reruns = []
    for (kind, stage), cells in group_pairs(((entry.kind, entry.stage), entry.cell) for entry in wanted).items():
        table = [attempt for attempt in by_kind[kind] if attempt.stage == stage]
        cells += [
            entry.cell for entry in grid.standings if entry.changes and (entry.kind, entry.stage) == (kind, stage)
        ]
        reruns.append(_plan_cells(by_kind[kind][0], stage, cells, table))
    return _merge(reruns, fills_gaps=True)


def plan_reruns(attempts: Iterable[Attempt]) -> list[Rerun]:
    """Return as few runs as possible that measure exactly these attempts again."""
    ranked = sorted(filter(can_repeat, attempts), key=rank)
    tables = group_pairs(((get_facts(attempt), attempt.stage), attempt) for attempt in ranked)
    return _merge([_plan_stage(table) for table in tables.values()], fills_gaps=False)


def plan_return[Stored: Attempt](grid: ResultGrid[Stored], attempts: Sequence[Attempt]) -> list[Rerun]:
    """Return the runs after which the flags of those attempts that a trial has displaced are in the tables again."""
    displaced = {trial.path for trial in grid.trials}
    reruns = []
    for attempt in attempts:
        if attempt.path in displaced:
            table = [other for other in grid.chosen if get_choice_key(other)[:2] == get_choice_key(attempt)[:2]]
            cells = [other.cell for other in table if not other.is_reference]
            reruns.append(replace(_plan_stage([attempt]), cells=cells))
    return _merge(list({rerun.stages[0]: rerun for rerun in reruns}.values()), fills_gaps=False)


def advise_reruns(reruns: Sequence[Rerun], **further: Any) -> str:
    """Return the end of a report's sentence that says how to measure again."""
    commands = [f"`{rerun.format_command(**further)}`" for rerun in reruns]
    return f"run {' and '.join(commands)}." if commands else "repeat their `lab run`, with any `--path` that it had."


def read_sampling(attempt: Attempt) -> dict[str, Any]:
    """Return the flags that an attempt's stage has used, with their values."""
    stage = by_name[attempt.stage]
    defaults = stage.params(Options())
    varied = stage.params(Options(reps=1, order="random"))
    sampling = {}
    for name, flag in FLAG_BY_INPUT.items():
        parameter = name.removeprefix("param/")
        # The eviction-priority stage has one repetition, whatever the flag says.
        if name in attempt.stamp.inputs and varied.get(parameter) != defaults.get(parameter):
            sampling[flag] = attempt.stamp.inputs[name]
    return sampling


def _choose_sampling(table: Sequence[Attempt]) -> dict[str, Any]:
    """A result is never to be replaced by one with fewer repetitions."""
    samplings = [read_sampling(attempt) for attempt in table]
    return max(samplings, key=lambda sampling: (sampling.get("--reps", 0), samplings.count(sampling)), default={})


def _plan_stage(table: Sequence[Attempt]) -> Rerun:
    return _plan_cells(table[0], table[0].stage, [attempt.cell for attempt in table], table)


def _plan_cells(example: Attempt, stage: str, cells: Sequence[Cell], table: Sequence[Attempt]) -> Rerun:
    """Return the run that measures these cells with the repetitions that the stage has in ``table``."""
    rounds = max((attempt.extra.get(ROUNDS, 1) for attempt in table), default=1)
    return Rerun(example=example, cells=cells, stages=[stage], sampling=_choose_sampling(table), rounds=rounds)


def _merge(reruns: Sequence[Rerun], *, fills_gaps: bool) -> list[Rerun]:
    """Stages with different cells share a command only if that ``fills_gaps``: it also measures the other entries."""
    merged: list[Rerun] = []
    for rerun in sorted(reruns, key=lambda rerun: list(by_name).index(rerun.stages[0])):
        for index, other in enumerate(merged):
            if _can_merge(rerun, other) and (fills_gaps or set(other.cells) == set(rerun.cells)):
                merged[index] = replace(
                    other,
                    cells=[*other.cells, *rerun.cells],
                    stages=[*other.stages, *rerun.stages],
                    sampling={**other.sampling, **rerun.sampling},
                    rounds=max(other.rounds, rerun.rounds),
                )
                break
        else:
            merged.append(rerun)
    return [replace(rerun, cells=sorted(set(rerun.cells), key=get_sort_key)) for rerun in merged]


def _can_merge(rerun: Rerun, other: Rerun) -> bool:
    has_same_sampling = all(other.sampling.get(flag, value) == value for flag, value in rerun.sampling.items())
    keeps_rounds = _keeps_rounds(rerun, other) and _keeps_rounds(other, rerun)
    return has_same_sampling and keeps_rounds and get_facts(rerun.example) == get_facts(other.example)


def _keeps_rounds(rerun: Rerun, other: Rerun) -> bool:
    """Return whether the ``--reps`` that ``other`` needs would run the steps of ``rerun`` as often as it does."""
    reps = other.sampling.get("--reps")
    if "steps" not in rerun.stages or reps in (None, rerun.rounds):
        return True
    # The default needs no flag.
    return rerun.rounds == 1 and reps == DEFAULTS["--reps"]
