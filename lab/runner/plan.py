"""The plan of a run: which Kubernetes versions and stages to measure, and with which options."""

import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import Cell
from lab.core.run_arguments import list_arguments
from lab.stages.common.contract import Options, Stage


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
    reused: frozenset[tuple[Cell, str]] = frozenset()
    """The measurements that the run skips because it reuses a stored result, as (cell, stage name) pairs."""
    parallel: int = 1
    cpu_sets: tuple[frozenset[int], ...] = ()
    kept_images: Mapping[str, Path] = field(default_factory=dict)
    """Extra container images for the user's own work after the run (``--keep``), as a map from name to archive.

    These images are not among the hashed inputs of a measurement.
    """

    def select_stages(self, cell: Cell) -> tuple[Stage, ...]:
        """Return the stages to measure on one Kubernetes version, leaving out those whose stored result is reused."""
        return tuple(stage for stage in self.stages if (cell, stage.name) not in self.reused)

    def list_arguments(self, cell: Cell) -> list[str]:
        """Return the `lab run` arguments that measure only ``cell``, for example on a Dask worker or in a CI job.

        They start like ``--distro upstream --versions v1.37.1 --stages class,cpu``.
        """
        stages = self.select_stages(cell)
        repeats = any(stage.repeats for stage in stages) and not self.options.quick
        options = {
            "distro": cell.distro,
            "versions": cell.version,
            "gate": list(cell.gates),
            "stages": tuple(stage.name for stage in stages),
            "order": self.options.order,
            "seed": self.seed if self.options.order == "random" else None,
            "quick": self.options.quick,
            "reps": self.options.reps if repeats else None,
        }
        return list_arguments(options)


def new_run_id() -> str:
    """Return a unique ID that sorts by time."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    return f"{now}-{secrets.token_hex(2)}"
