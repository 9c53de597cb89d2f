"""What a run measures, and how."""

from __future__ import annotations

import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import Cell
from lab.images.reference import Reference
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
    only_missing: bool = False
    reuses_other_releases: bool = True
    """Whether ``only_missing`` accepts attempts that this release of the lab would measure differently."""
    parallel: int = 1
    cpu_sets: tuple[frozenset[int], ...] = ()
    kept_images: Mapping[Reference, Path] = field(default_factory=dict)
    """Archives to load for the user's work in a kept cluster. No stamp covers them."""


def new_run_id() -> str:
    """Return a unique ID that sorts by time."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    return f"{now}-{secrets.token_hex(2)}"
