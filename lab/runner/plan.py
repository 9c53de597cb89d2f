"""The plan of a run: which Kubernetes versions and stages to measure, and with which options."""

import secrets
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.core.model import Cell
from lab.core.run_arguments import list_arguments
from lab.stages.common.contract import Options, Stage

STEPS = "steps"


@dataclass(frozen=True, slots=True, kw_only=True)
class RoundPlan:
    """How often a run measures the ``steps`` stage, as :mod:`lab.runner.rounds` describes."""

    wanted: int = 1
    """The value of an explicit ``--reps``. The default of that flag, and a preset's, do not repeat the stage."""
    limit: int = 1
    """The most rounds that this process runs. A Dask worker runs one, and its client starts the others."""
    number: int = 1
    """The round that the plan is for."""
    counted: Mapping[Cell, int] | None = None
    """With ``--missing``, how many stored attempts counted when the run began."""
    stages: tuple[str, ...] = (STEPS,)
    """The stages that a further round runs."""
    failed_installations: frozenset[Cell] = frozenset()
    """The versions whose node did not boot, or did not get its Kubernetes, in the previous round."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The cells (Kubernetes versions with their feature gates) and stages that a run measures, and its options.

    If ``cpu_sets`` is not empty, each running local node is pinned to one of these sets of CPUs.
    """

    run_id: str
    cells: tuple[Cell, ...]
    stages: tuple[Stage, ...]
    options: Options
    seed: int
    keep: str = "never"
    rounds: RoundPlan = RoundPlan()
    preset: str | None = None
    max_cost: float | None = None
    reused: frozenset[tuple[Cell, str]] = frozenset()
    """The measurements that the run skips because it reuses a stored result, as (cell, stage name) pairs."""
    parallel: int = 1
    node_limit: int | None = None
    """How many more nodes the cloud account may have, whether they measure or are kept; None for other providers."""
    cpu_sets: tuple[frozenset[int], ...] = ()
    kept_images: Mapping[str, Path] = field(default_factory=dict)
    """Extra container images for the user's own work after the run (``--keep``), as a map from name to archive.

    These images are not among the hashed inputs of a measurement.
    """

    def select_stages(self, cell: Cell) -> tuple[Stage, ...]:
        """Return the stages to measure on one Kubernetes version, leaving out those whose stored result is reused."""
        return tuple(stage for stage in self.stages if (cell, stage.name) not in self.reused)

    def count_rounds(self, cell: Cell) -> int:
        """Return how often the run measures ``steps`` on one Kubernetes version, if each new attempt counts."""
        if all(stage.name != STEPS for stage in self.select_stages(cell)):
            return 0
        counted = self.rounds.counted or {}
        # An unconfirmed verdict needs an attempt although enough of them count.
        lacking = max(1, self.rounds.wanted - counted.get(cell, 0))
        return min(lacking, self.rounds.limit)

    def count_parallel(self, kept: int) -> int:
        """Return how many nodes may measure at a time beside those that the run has kept, and at least one."""
        if self.node_limit is None:
            return self.parallel
        return max(1, min(self.parallel, self.node_limit - kept))

    def build_round(self, number: int, cells: Iterable[Cell]) -> Plan:
        """Return the plan of a further round on these versions."""
        stages = tuple(stage for stage in self.stages if stage.name in self.rounds.stages)
        return replace(self, cells=tuple(cells), stages=stages, rounds=replace(self.rounds, number=number))

    def list_arguments(self, cell: Cell) -> list[str]:
        """Return the `lab run` arguments that measure only ``cell``, for example on a Dask worker or in a CI job.

        They start like ``--distro upstream --versions v1.37.1 --stages class,cpu``.
        """
        stages = self.select_stages(cell)
        options = {
            "distro": cell.distro,
            "versions": cell.version,
            "gate": list(cell.gates),
            "stages": tuple(stage.name for stage in stages),
            "order": self.options.order,
            "seed": self.seed if self.options.order == "random" else None,
            "quick": self.options.quick,
        }
        return list_arguments(options | self._select_repetitions(cell))

    def _select_repetitions(self, cell: Cell) -> dict[str, object]:
        """Return the option that repeats the same stages as this plan."""
        rounds = self.count_rounds(cell)
        if self.options.quick or not any(stage.repeats for stage in self.select_stages(cell)):
            return {"reps": rounds if rounds > 1 else None}
        if rounds and self.options.reps != self.rounds.wanted:
            # The number is a preset's or the default. As a flag, it would repeat the steps too.
            return {"preset": self.preset}
        return {"reps": self.options.reps}


def new_run_id() -> str:
    """Return a unique ID that sorts by time."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    return f"{now}-{secrets.token_hex(2)}"
