"""What a run that did not complete its plan has stored, and the command that continues it."""

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from lab.claims.judge import CRASH
from lab.cli.options.run import Flags
from lab.cli.run_again import format_run
from lab.core.blame import Blame
from lab.core.formatting import group_pairs
from lab.core.model import Cell, LabError, ParseError
from lab.parsers.starvation import Waits
from lab.report.omissions import describe_stages
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.results.tables import group_attempts
from lab.runner.failures import CellFailure
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.rounds import describe_count, describe_empty_rounds, lacks_rounds, require_rounds
from lab.runner.schedule import assess_plan, list_reusable

CONTINUE = "continue the run."
CORRECT = "correct the experiment. With the same files, no further attempt ends this UNKNOWN."
INVESTIGATE = f"look into the crash. Its stack begins in raw/{CRASH} of the attempt, and no further attempt undoes it."
REPAIR = "remove the cause above, and measure what is missing."
LAST_LINES = 4
"""How much the ending repeats of a log that an error quotes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunEnding:
    """``plan`` is what was requested. ``readings`` combine the attempts that the run has stored or reused."""

    plan: Plan
    lab: Lab
    flags: Flags
    readings: Sequence[Pool]
    failures: Sequence[CellFailure] = ()

    def describe_progress(self) -> list[str]:
        stored = {(attempt.cell, attempt.stage) for attempt in self._list_measured()}
        in_order = [place for place in list_unmeasured([], self.plan) if place in stored]
        lines = describe_stages("Stored for", in_order) or ["Nothing was measured."]
        return lines + describe_stages("Not measured on", list_unmeasured(self.readings, self.plan))

    def _list_measured(self) -> list[Reading]:
        attempts = [attempt for reading in self.readings for attempt in reading.members]
        return [attempt for attempt in attempts if attempt.run_id == self.plan.run_id]

    def describe_failed_stages(self) -> list[str]:
        failed = [reading for reading in self.readings if reading.problem]
        by_cause = group_pairs(((reading.stage, reading.problem), reading.cell.label) for reading in failed)
        return [
            f"The stage {stage} failed on {', '.join(labels)}: {cause}" for (stage, cause), labels in by_cause.items()
        ]

    def describe_failed_cells(self, shown_cause: str = "") -> list[str]:
        """Return an entry for each error that ended cells, unless the ending has it already.

        That is so for ``shown_cause``, and for an error that a stage has stored as its own problem. The last
        entries name the rounds that stored nothing.
        """
        stored = {(reading.cell, _get_first_line(reading.problem)) for reading in self.readings}
        failures = [
            failure
            for failure in self._list_failures()
            if failure.cause != shown_cause and (failure.cell, _get_first_line(failure.cause)) not in stored
        ]
        by_cause = group_pairs((_shorten(failure, is_anonymous=True), failure) for failure in failures)
        lines = []
        for anonymous_cause, equal in by_cause.items():
            causes = {_shorten(failure, is_anonymous=False) for failure in equal}
            cause = causes.pop() if len(causes) == 1 else anonymous_cause
            labels = dict.fromkeys(failure.cell.label for failure in equal)
            lines.append(f"The run failed on {', '.join(labels)}: {cause}")
        return lines + describe_empty_rounds(self._list_failures())

    def _list_failures(self) -> list[CellFailure]:
        """Return the failures in the order of the plan. One that stopped the run also cost the cells that waited."""
        failures = list(self.failures)
        if stop := next((failure for failure in failures if failure.stops_run), None):
            unfinished = {cell for cell, _ in list_unmeasured(self.readings, self.plan)}
            waiting = unfinished - {failure.cell for failure in failures}
            failures += [replace(stop, cell=cell) for cell in waiting]
        return sorted(failures, key=lambda failure: self.plan.cells.index(failure.cell))

    def advise(self, advice: str) -> list[str]:
        """Return the lines with the user's command, as it continues the run. A complete run has none."""
        groups = group_attempts(self.readings, self.lab.experiment, self.lab.claims.stages)
        standings = require_rounds([standing for group in groups for standing in group.standings], self.plan)
        unfinished = list_unmeasured(list_reusable(standings), self.plan)
        if not unfinished:
            if any(failed.blame is Blame.CRASH for reading in self.readings for failed in reading.failed):
                return [f"Next: {INVESTIGATE}"]
            return [] if all(reading.is_complete for reading in self.readings) else [f"Next: {CORRECT}"]
        names = {stage for _, stage in unfinished}
        stages = [stage.name for stage in self.plan.stages if stage.name in names]
        flags = self.flags
        provider = self.lab.provider.name
        if not flags.is_remote and any(map(_was_starved_beside_others, self._list_measured())):
            flags = replace(flags, parallel=1)
        # The JUnit file of these stages would replace one with the failures of the others.
        repetition = format_run(replace(flags, stages=[",".join(stages)], junit=None), provider)
        if flags.quick or not all(reading.shown.is_counted for reading in self.readings):
            # --missing reuses only attempts that count.
            return [f"Next: {advice}", repetition]
        reusable = self._find_reusable()
        earlier = [place for place in unfinished if place in reusable]
        lines = describe_stages("Your earlier results still count for", earlier)
        if earlier == unfinished:
            return [*lines, f"To add an attempt anyway, run: {repetition.strip()}"]
        lines += [
            f"On {standing.cell.label}, {standing.stage} {describe_count(standing, self.plan)}."
            for standing in standings
            if lacks_rounds(standing, self.plan)
        ]
        return [*lines, f"Next: {advice}", format_run(replace(flags, missing=True), provider)]

    def advise_cost(self, dollars: float) -> list[str]:
        """Return the lines with the command whose ``--max-cost`` allows this estimate."""
        limit = math.ceil(dollars * 100) / 100
        command = format_run(replace(self.flags, max_cost=limit), self.lab.provider.name)
        return [f"Next: if you accept about ${limit:.2f}, raise the limit.", command]

    def _find_reusable(self) -> set[tuple[Cell, str]]:
        # The run may have ended because its provider cannot be reached.
        with suppress(LabError, OSError):
            standings = require_rounds(assess_plan(self.plan, self.lab), self.plan)
            return {(attempt.cell, attempt.stage) for attempt in list_reusable(standings)}
        return set()


def list_unmeasured(attempts: Sequence[Pool], plan: Plan) -> list[tuple[Cell, str]]:
    stored = {(attempt.cell, attempt.stage) for attempt in attempts}
    planned = [(cell, stage.name) for cell in plan.cells for stage in plan.stages]
    return [place for place in planned if place not in stored]


def _get_first_line(error: str) -> str:
    return error.partition("\n")[0]


def _shorten(failure: CellFailure, *, is_anonymous: bool) -> str:
    """Return the first and the last lines of a cause. The run has printed all of it, unless it is that of a build."""
    cause = failure.anonymous_cause if is_anonymous and failure.anonymous_cause else failure.cause
    first, *rest = cause.strip().split("\n")
    if len(rest) > LAST_LINES + 1 and not failure.is_build:
        rest = ["…", *rest[-LAST_LINES:]]
    return "\n  ".join([first, *rest])


def _was_starved_beside_others(reading: Reading) -> bool:
    if reading.extra.get("side_by_side", 1) == 1:
        return False
    if reading.starvation and reading.exit_code:
        return True
    if reading.is_complete:
        return False
    # The verdicts have reported damaged samples.
    with suppress(ParseError):
        return Waits.from_raw(reading.raw()).was_machine_ever_busy()
    return False
