"""Derive from stored attempts the `lab run` commands that measure them again."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.experiment.upgrade_path import recover_path
from lab.results.choice import get_facts, get_sort_key, rank
from lab.results.identity.compare import FLAG_BY_INPUT
from lab.results.identity.recorded import read_steps
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.contract import Options

DEFAULTS = {"--reps": Options().reps, "--order": Options().order}


@dataclass(frozen=True, slots=True, kw_only=True)
class Rerun:
    """What one command measures. ``sampling`` has the values of ``--reps`` and ``--order`` that its stages use."""

    provider: str
    cells: Sequence[Cell]
    stages: Sequence[str]
    sampling: Mapping[str, Any]

    @property
    def versions(self) -> str:
        """The value of ``--versions``. It is empty if all cells have feature gates."""
        return ",".join(cell.version for cell in self.cells if not cell.changes)

    @property
    def gate_legs(self) -> list[str]:
        """The values of ``--gate-leg``."""
        return [cell.leg for cell in self.cells if cell.changes]

    def format_command(self, *flags: str) -> str:
        """Return the command for a report, which must not have the paths or addresses of this machine."""
        words = ["lab", "run"]
        if self.cells[0].distro != "upstream":
            words += ["--distro", self.cells[0].distro]
        if self.versions:
            words += ["--versions", self.versions]
        for leg in self.gate_legs:
            words += ["--gate-leg", leg]
        words += ["--stages", ",".join(self.stages)]
        for flag, value in self.sampling.items():
            if value != DEFAULTS[flag]:
                words += [flag, str(value)]
        if self.provider:
            words += ["--provider", self.provider]
        return " ".join([*words, *flags])


def has_upgrade_path(attempt: Attempt) -> bool:
    """Return whether ``--path`` generated an attempt's steps, so that only that flag measures it again."""
    return bool(recover_path(read_steps(attempt), attempt.cell))


def plan_reruns(attempts: Iterable[Attempt], *, fills_gaps: bool = False) -> list[Rerun]:
    """Return as few commands as possible. Each stage keeps the sampling of its newest attempt.

    Stages with different cells share a command only if that ``fills_gaps``: it also measures the other combinations.
    """
    ranked = sorted(attempts, key=rank)
    by_environment = group_pairs(((get_facts(attempt), attempt.cell.distro), attempt) for attempt in ranked)
    reruns = []
    for members in by_environment.values():
        by_stage = group_pairs((attempt.stage, attempt) for attempt in members)
        single = [_plan_stage(by_stage[stage]) for stage in by_name if stage in by_stage]
        reruns += _merge(single, fills_gaps)
    return reruns


def advise_rerun(attempts: Sequence[Attempt], *flags: str) -> str:
    """Return the end of a report's sentence that says how to measure attempts again."""
    plain = [attempt for attempt in attempts if not has_upgrade_path(attempt)]
    reruns = plan_reruns(plain)
    commands = [f"`{rerun.format_command(*flags)}`" for rerun in reruns]
    if len(plain) < len(attempts):
        commands.append("your `lab run --path` again")
    return f"run {' and '.join(commands)} with your usual options."


def _plan_stage(ranked: Sequence[Attempt]) -> Rerun:
    newest = ranked[0]
    stage = by_name[newest.stage]
    defaults = stage.params(Options())
    varied = stage.params(Options(reps=1, order="random"))
    sampling = {}
    for name, flag in FLAG_BY_INPUT.items():
        parameter = name.removeprefix("param/")
        # The eviction-priority stage has one repetition, whatever the flag says.
        if name in newest.stamp.inputs and varied.get(parameter) != defaults.get(parameter):
            sampling[flag] = newest.stamp.inputs[name]
    return Rerun(
        provider=newest.environment.must_agree.get("provider", ""),
        cells=sorted({attempt.cell for attempt in ranked}, key=get_sort_key),
        stages=[stage.name],
        sampling=sampling,
    )


def _merge(reruns: Sequence[Rerun], fills_gaps: bool) -> list[Rerun]:
    merged: list[Rerun] = []
    for rerun in reruns:
        for index, other in enumerate(merged):
            has_same_sampling = all(other.sampling.get(flag, value) == value for flag, value in rerun.sampling.items())
            if has_same_sampling and (fills_gaps or other.cells == rerun.cells):
                merged[index] = Rerun(
                    provider=rerun.provider,
                    cells=sorted({*other.cells, *rerun.cells}, key=get_sort_key),
                    stages=[*other.stages, *rerun.stages],
                    sampling={**other.sampling, **rerun.sampling},
                )
                break
        else:
            merged.append(rerun)
    return merged
