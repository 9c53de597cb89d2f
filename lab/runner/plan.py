"""What a run measures, and how."""

from __future__ import annotations

import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import Cell
from lab.stages.common.contract import Options, Stage


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The cells and stages to measure, and how to run them. With ``cpu_sets``, each node is confined to one."""

    run_id: str
    cells: tuple[Cell, ...]
    stages: tuple[Stage, ...]
    options: Options
    seed: int
    keep: str = "never"
    reused: frozenset[tuple[Cell, str]] = frozenset()
    """The stages that a cell skips, because a stored attempt stands for them."""
    parallel: int = 1
    cpu_sets: tuple[frozenset[int], ...] = ()
    kept_images: Mapping[str, Path] = field(default_factory=dict)
    """Archives to load for the user's work in a kept cluster. No stamp covers them."""

    def select_stages(self, cell: Cell) -> tuple[Stage, ...]:
        """Return the stages to measure in a cell."""
        return tuple(stage for stage in self.stages if (cell, stage.name) not in self.reused)


def new_run_id() -> str:
    """Return a unique ID that sorts by time."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    return f"{now}-{secrets.token_hex(2)}"
