"""What `lab run` prints and writes after measuring: verdicts, what explains an UNKNOWN, and the next step."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import typer

from lab.cli import run_again
from lab.cli.installed import format_program
from lab.cli.provider_options import NodeFlags
from lab.cli.reader import Reader
from lab.cli.results import serialize_verdicts
from lab.cli.run_options import Flags
from lab.core.bundled import BUNDLED
from lab.core.files import explain_os_error, write_atomically
from lab.core.formatting import count, group_pairs
from lab.core.model import EXIT_NODE, Cell, ParseError, ResultsError, combine_exit_codes
from lab.core.texts import read_text
from lab.observe.starvation import Waits
from lab.observe.warnings import list_pod_warnings
from lab.report.analysis import Analysis, build_analyses
from lab.report.ci import render_junit
from lab.report.opening import format_opening
from lab.report.reproduction import describe_for_run
from lab.report.selection import Selection, group_attempts
from lab.report.summary import list_notes
from lab.report.summary_files import format_upgrades, write_reports
from lab.report.terminal import build_effects_table, build_stage_tables, build_verdicts_table
from lab.report.versions import explain_gates
from lab.results.reading import Reading
from lab.results.store import Attempt
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.run import read_results
from lab.runner.schedule import find_reusable
from lab.terminal import console
from lab.terminal.console import is_verbose

MAX_WARNINGS = 12
FULL_RUN_VERSIONS = "v1.34.12,v1.37.1"
"""The versions of the README's command for the bundled experiment."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunReport:
    """The report of one run. ``plan`` is what was requested, including the stages that ``--missing`` skipped."""

    plan: Plan
    lab: Lab
    flags: Flags
    nodes: NodeFlags

    def show(self, reused: Sequence[Attempt]) -> int:
        """Print the results and write the summary. Return the exit code of the verdicts."""
        # Damaged results must not hide the exit code of a node that was left behind, so nothing is raised.
        try:
            readings = read_results(self.plan, self.lab, reused)
            self._show_results(readings)
            self._show_origin(readings, reused)
        except ResultsError as error:
            console.print_error(str(error))
            return error.exit_code
        except OSError as error:
            console.print_error(explain_os_error(error))
            return EXIT_NODE
        self._show_next_step(readings)
        return combine_exit_codes(reading.exit_code for reading in readings)

    def _say(self, text: str) -> None:
        if self.flags.as_json:
            console.say(text)
        else:
            console.show(text)

    def _show_results(self, readings: Sequence[Reading]) -> None:
        lab = self.lab
        if self.flags.as_json:
            console.show_json(serialize_verdicts(readings))
        groups = group_attempts(readings, lab.experiment)
        analyses = build_analyses(groups, lab.claims.claims, lab.experiment)
        write_junit(analyses, self.plan, self.flags.junit)
        stages = {stage.name for stage in self.plan.stages}
        claims = [claim for claim in lab.claims.claims if claim.stage in stages]
        for analysis in analyses:
            self._show_analysis(replace(analysis, claims=claims))

    def _show_analysis(self, analysis: Analysis) -> None:
        """Print the answer, its table and what did not hold. For the article they fit on one screen."""
        if analysis.group.is_reference:
            self._say(f"{analysis.describe_run()}:")
        if self.flags.as_json:
            self._show_totals(analysis)
            return
        is_brief = self._is_brief()
        # The values and notes of a quick run appear in no summary.
        with_values = is_verbose() or (self.plan.options.quick and not is_brief)
        if with_values:
            for stage in analysis.group.comparisons:
                _show_stage(analysis, stage)
        opening = format_opening(analysis)
        console.show(f"\n{opening}\n" if opening else "", "bold")
        judgements = build_verdicts_table(analysis, with_held=not is_brief, with_values=with_values)
        _show_tables([build_effects_table(analysis), judgements])
        if not with_values:
            for text in explain_gates(analysis.group.cells):
                console.show(f"{text}.")
        for text in analysis.list_failed_stages():
            console.show(f"The stage {text}")
        _explain_unknown(analysis, with_notes=not with_values)
        typer.echo(format_upgrades(analysis.group.attempts, self.lab.experiment), nl=False)
        self._show_totals(analysis)

    def _show_totals(self, analysis: Analysis) -> None:
        if reproduced := describe_for_run(analysis):
            self._say(reproduced)
        self._say(f"{analysis.count()}.")

    def _show_origin(self, readings: Sequence[Reading], reused: Sequence[Attempt]) -> None:
        """Say what this run has measured, and where that is. Earlier results must not pass for its own."""
        if not readings:
            self._say("Nothing was measured.")
            return
        unmeasured = _list_unmeasured(readings, self.plan)
        for cell, stages in group_pairs(unmeasured).items():
            self._say(f"Not measured on {cell.label}: {', '.join(stages)}.")
        if reused:
            self._say(_describe_reuse(reused, len(readings)))
        store = self.lab.store
        if self.plan.options.quick:
            self._say(f"A quick run does not count. Raw output: {store.root / '_smoke'}")
            return
        for reason in _list_exclusion_reasons(readings):
            self._say(f"Not counted: {reason}.")
        analyses, selection = update_summary(self.lab, self.flags, self.nodes)
        if set_aside := selection.describe_set_aside():
            self._say(set_aside)
        superseded = [analysis for analysis in analyses if analysis.group.is_superseded]
        if superseded and self._is_brief():
            self._say("The summary has separate tables for results that cannot be compared, and says why.")
        else:
            for analysis in superseded:
                self._say(analysis.describe_release())
        if any(reading.is_counted for reading in readings):
            self._say(f"Summary: {store.root / 'summary.md'}")

    def _show_next_step(self, readings: Sequence[Reading]) -> None:
        advice, arguments = self._suggest_next_step(readings)
        self._say(f"Next: {advice}")
        if arguments:
            show = console.say if self.flags.as_json else console.show_line
            show(f"  {format_program()} {shlex.join(arguments)}")

    def _suggest_next_step(self, readings: Sequence[Reading]) -> tuple[str, list[str]]:
        """Return the advice, and the arguments of a command that follows it."""
        location = self._list_location_arguments()
        is_quick = self.plan.options.quick
        complete = [reading for reading in readings if reading.is_complete]
        if incomplete := _list_unmeasured(complete, self.plan):
            return "remove the cause above, and measure what is missing.", self._list_retry(incomplete, readings)
        if is_quick and self._is_article() and self.lab.provider.is_local:
            # Without a provider, a DigitalOcean token in the environment would rent droplets.
            flags = ["--versions", FULL_RUN_VERSIONS, "--provider", "local"]
            return "the full run, whose results count.", ["run", *location, *flags]
        if is_quick:
            return "repeat the command without --quick, for results that count.", []
        if self._is_article():
            return "find the affected pods in your cluster.", ["scan", "--live"]
        return "write a report to share.", ["summary", *location, "--html", "report.html"]

    def _list_retry(self, incomplete: Sequence[tuple[Cell, str]], readings: Sequence[Reading]) -> list[str]:
        """Return the arguments that measure these stages. Nodes that may have starved each other take turns."""
        names = {stage for _, stage in incomplete}
        has_complete_cell = any(reading.is_complete and reading.stage in names for reading in readings)
        failed = [reading for reading in readings if not reading.is_complete]
        # With --missing, the reference would stand in for a stage that stored nothing.
        is_in_reference = not self._find_reference().isdisjoint(incomplete)
        return run_again.list_arguments(
            self.flags,
            self.nodes,
            provider=self.lab.provider.name,
            stages=[stage.name for stage in self.plan.stages if stage.name in names],
            reuses=self.flags.missing or (has_complete_cell and not self.flags.quick and not is_in_reference),
            one_at_a_time=any(map(_was_starved_beside_others, failed)),
        )

    def _find_reference(self) -> set[tuple[Cell, str]]:
        """Return the cells and stages that ``--missing`` would take from the reference."""
        if self.flags.quick:
            return set()
        # The report has already named damaged results.
        with suppress(ResultsError):
            reusable = find_reusable(replace(self.plan, only_missing=True), self.lab)
            return {(attempt.cell, attempt.stage) for attempt in reusable if attempt.is_reference}
        return set()

    def _list_location_arguments(self) -> list[str]:
        """Return the arguments that select this run's experiment and results folder."""
        arguments = [str(self.flags.folder)] if self.flags.folder else []
        results = self.lab.store.root
        if results.resolve() != self.lab.experiment.results.resolve():
            arguments += ["--results", str(results)]
        return arguments

    def _is_brief(self) -> bool:
        return self._is_article() and not is_verbose()

    def _is_article(self) -> bool:
        return self.lab.claims.text == read_text(BUNDLED / "CLAIM.md")


def _describe_reuse(reused: Sequence[Attempt], total: int) -> str:
    reference = sum(attempt.is_reference for attempt in reused)
    sources = []
    if reference < len(reused):
        sources.append(f"{count(len(reused) - reference, 'result')} of earlier runs")
    if reference:
        sources.append(f"{count(reference, 'result')} of the reference that comes with the lab")
    sentence = f"--missing reused {' and '.join(sources)}."
    if len(reused) == total:
        sentence = f"Nothing was measured: {sentence}"
    return f"{sentence} Omit it to measure them yourself." if reference else sentence


def update_summary(lab: Lab, flags: Flags, nodes: NodeFlags) -> tuple[list[Analysis], Selection]:
    """Read all stored results, print the warnings about them and write the reports."""
    reader = Reader(lab.experiment, flags, nodes, is_validated=True)
    analyses, selection = reader.read_analyses(lab.store, migrate=True)
    write_reports(lab.experiment, lab.store, analyses, selection)
    return analyses, selection


def write_junit(analyses: Sequence[Analysis], plan: Plan, file: Path | None) -> None:
    """Write the verdicts of a run, and an error for every stage of its plan that has no result."""
    if not file:
        return
    attempts: list[Reading] = []
    for analysis in analyses:
        attempts += analysis.group.attempts
    write_atomically(file, render_junit(analyses, _list_unmeasured(attempts, plan)))


def _list_unmeasured(attempts: Sequence[Attempt], plan: Plan) -> list[tuple[Cell, str]]:
    stored = {(attempt.cell, attempt.stage) for attempt in attempts}
    unmeasured = []
    for cell in plan.cells:
        for stage in plan.stages:
            if (cell, stage.name) not in stored:
                unmeasured.append((cell, stage.name))
    return unmeasured


def _was_starved_beside_others(reading: Reading) -> bool:
    if reading.extra.get("side_by_side", 1) == 1:
        return False
    # The verdicts have reported damaged samples.
    with suppress(ParseError):
        return Waits.from_raw(reading.raw()).was_machine_ever_busy()
    return False


def _list_exclusion_reasons(readings: Sequence[Reading]) -> list[str]:
    reasons = []
    for reading in readings:
        for reason in reading.exclusion_reasons:
            if reason not in reasons:
                reasons.append(reason)
    return reasons


def _show_stage(analysis: Analysis, stage: str) -> None:
    tables, footnotes = build_stage_tables(analysis, stage)
    console.show(f"\n{analysis.stages[stage].title}", "bold")
    _show_tables(tables)
    for text in footnotes:
        console.show(f"{text}.")
    _show_list(_list_notes(analysis, stage))


def _list_notes(analysis: Analysis, stage: str) -> list[str]:
    """List the notes of a stage, without a problem that the table of verdicts gives as a reason."""
    comparison = analysis.group.comparisons[stage]
    attempts = []
    for attempt in comparison.attempts:
        is_reason = any(judgement.reason == attempt.problem for judgement in attempt.judgements)
        attempts.append(replace(attempt, problem="") if is_reason else attempt)
    return list_notes(analysis, replace(comparison, attempts=tuple(attempts)))


def _explain_unknown(analysis: Analysis, *, with_notes: bool) -> None:
    """Print what the stages with an UNKNOWN verdict or a problem have recorded about it."""
    for stage, comparison in analysis.group.comparisons.items():
        incomplete = [attempt for attempt in comparison.attempts if not attempt.is_complete]
        notes = _list_notes(analysis, stage)
        if incomplete and notes and with_notes:
            console.show(f"Notes on the {stage} stage:", "bold")
            _show_list(notes)
        for attempt in incomplete:
            _show_warnings(attempt)


def _show_warnings(attempt: Reading) -> None:
    warnings = list_pod_warnings(attempt.raw())
    if not warnings:
        return
    console.show(f"Messages from Kubernetes in the {attempt.stage} stage on {attempt.cell.label}:", "bold")
    _show_list(warnings[:MAX_WARNINGS])
    if len(warnings) > MAX_WARNINGS:
        console.show(f"{len(warnings) - MAX_WARNINGS} more are in {attempt.path / 'raw'}")


def _show_list(lines: Sequence[str]) -> None:
    for line in lines:
        console.show(f"- {line}")


def _show_tables(tables: Sequence[tuple[list[str], list[list[str]]]]) -> None:
    for header, rows in tables:
        if rows:
            console.show_table(header, rows)
            console.show("")
