"""Run the nodes of `lab try`. Whatever happens to them becomes a record, so that it cannot cost another answer."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.files import explain_os_error
from lab.core.model import EXIT_NODE, EXIT_OK, Cell, Interrupted, LabError, NodeError, combine_exit_codes
from lab.results.reading import Reading
from lab.runner.run import read_results, run_plan
from labtools.tryout.planning import VersionGroup
from labtools.tryout.unmeasured import Unmeasured


@dataclass(frozen=True, slots=True, kw_only=True)
class Ran:
    """A group, what it has stored by stage, and the exit code of its nodes. An ``error`` has ended the whole run."""

    group: VersionGroup
    stored: Mapping[str, Sequence[Reading]]
    code: int
    error: LabError | Interrupted | None = None

    def select_usable(self) -> dict[str, list[Reading]]:
        """Return the readings of the pods that can be shown, by stage."""
        names = self.group.stage_names
        return {name: [] if self.error else list(filter(self._is_usable, self.stored[name])) for name in names}

    def _is_usable(self, reading: Reading) -> bool:
        """Without real images, a pod that does not run is part of the answer."""
        is_watch = self.group.lab.experiment.node.real_images
        return reading.observation is not None and not (is_watch and reading.problem)

    def list_unmeasured(self) -> list[Unmeasured]:
        """Return the pods of each version that lacks a stage."""
        by_reason: dict[str, dict[Cell, None]] = {}
        for name, usable in self.select_usable().items():
            problems = {reading.cell: f"the {name} stage failed: {reading.problem}" for reading in self.stored[name]}
            for cell in self.group.plan.cells:
                if all(reading.cell != cell for reading in usable):
                    reason = self.error or problems.get(cell) or "its node failed; see the error above"
                    by_reason.setdefault(str(reason), {})[cell] = None
        code = self.code if self.error else combine_exit_codes([self.code, EXIT_NODE])
        pairs = [(reason, tuple(cells)) for reason, cells in by_reason.items()]
        return [
            Unmeasured(workload, reason, code, cells) for reason, cells in pairs for workload in self.group.workloads
        ]


def run_groups(groups: Sequence[VersionGroup], on_kept: Callable[[str], None]) -> list[Ran]:
    """Run one group after the other. An error that concerns all nodes, or a signal, leaves the later ones out."""
    results = []
    error: LabError | Interrupted | None = None
    for group in groups:
        code = EXIT_OK
        if error is None:
            try:
                code = run_plan(group.plan, group.lab, on_kept)
            except (LabError, Interrupted) as caught:
                error = caught
            except OSError as caught:
                error = NodeError(explain_os_error(caught))
        results.append(Ran(group=group, stored=_read(group), code=error.exit_code if error else code, error=error))
    return results


def _read(group: VersionGroup) -> dict[str, list[Reading]]:
    by_stage: dict[str, list[Reading]] = {stage.name: [] for stage in group.plan.stages}
    readings = read_results(group.plan, group.lab, ())
    for reading in sorted(readings, key=lambda reading: group.plan.cells.index(reading.cell)):
        by_stage[reading.stage].append(reading)
    return by_stage
