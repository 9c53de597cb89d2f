"""What `lab run` prints and writes after measuring: verdicts, what explains an UNKNOWN, and the next step."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import typer

from lab.cli import closing, run_again
from lab.cli.options.run import Flags
from lab.cli.reader import Reader, Refusal
from lab.cli.results import serialize_verdicts
from lab.cli.run.ending import CONTINUE, REPAIR, RunEnding, list_unmeasured
from lab.core.blame import Blame
from lab.core.files import write_atomically
from lab.core.formatting import count, group_pairs
from lab.core.markdown import strip_markup
from lab.core.model import Interrupted, LabError, ResultsError, combine_exit_codes
from lab.parsers.warnings import list_pod_warnings
from lab.report import article_claims as article
from lab.report.analysis import Analysis, build_analyses
from lab.report.attempts import describe_changed_verdicts, describe_shown
from lab.report.ending.news import News
from lab.report.ending.tables import build_stage_tables
from lab.report.junit import render_junit
from lab.report.omissions import describe_gaps, describe_omissions
from lab.report.reruns import plan_return
from lab.report.summary.files import format_upgrades, write_reports
from lab.report.summary.remarks import list_notes
from lab.results.choice import get_facts
from lab.results.grid import ResultGrid
from lab.results.pool import Pool, pool, pool_run
from lab.results.reading import Reading
from lab.results.store import Attempt, Store
from lab.results.tables import group_attempts
from lab.runner.failures import CellFailure
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.run import read_results
from lab.terminal import console
from lab.terminal.console import is_verbose

MAX_WARNINGS = 12
RETURN = "Next: to bring those results back into the tables, measure them again."
FULL_RUN_VERSIONS = "v1.34.12,v1.37.1"
"""The versions of the README's command for the bundled experiment."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunReport:
    """The report of one run. ``plan`` is what was requested, including the stages that ``--missing`` skipped."""

    plan: Plan
    lab: Lab
    flags: Flags
    failures: Sequence[CellFailure] = ()

    def show(self, reused: Sequence[Attempt]) -> int:
        """Print the results and write the summary. Return the exit code of this run's verdicts."""
        # Damaged results must not hide the exit code of a node that was left behind, so nothing is raised.
        try:
            readings = self._read_results(reused)
            self._show_results(readings, reused)
        except (ResultsError, OSError) as error:
            return console.print_failure(error)
        return combine_exit_codes(reading.exit_code for reading in readings)

    def show_early_end(self, error: Interrupted | LabError | OSError, reused: Sequence[Attempt]) -> int:
        """Print the error that ended the run, what is stored and how to continue. Return the error's exit code.

        All of it goes to standard error, because Ctrl-C also ends a program that reads standard output.
        """
        code = console.print_failure(error)
        console.progress_display.print_rentals()
        try:
            ending = self.build_ending(self._read_results(reused))
        except (ResultsError, OSError) as unreadable:
            console.print_failure(unreadable)
            return code
        advice = ending.advise(CONTINUE if isinstance(error, Interrupted) else REPAIR)
        if not advice and not self.flags.quick:
            command = run_again.format_command(["summary", *self._list_location_arguments()])
            advice = ["Next: all stages are stored, so write the summary.", command]
        causes = ending.describe_failed_stages() + ending.describe_failed_cells(shown_cause=str(error))
        console.note("\n".join([*causes, *ending.describe_progress(), *advice]))
        return code

    def _read_results(self, reused: Sequence[Attempt]) -> list[Pool]:
        """Return a result for each stage and version. ``--missing`` reuses all earlier attempts that count."""
        results = pool_run(read_results(self.plan, self.lab, reused))
        if not self.flags.missing:
            return results
        return _add_earlier(results, self.lab.build_grid(self.plan.stages))

    def build_ending(self, readings: Sequence[Pool]) -> RunEnding:
        return RunEnding(plan=self.plan, lab=self.lab, flags=self.flags, readings=readings, failures=self.failures)

    def _say(self, text: str) -> None:
        if self.flags.as_json:
            console.say(text)
        else:
            console.show(text)

    def _show_lines(self, lines: Sequence[str]) -> None:
        """Print lines without wrapping, so that their commands can be pasted."""
        show = console.note if self.flags.as_json else console.show_line
        for line in lines:
            show(line)

    def _show_results(self, readings: Sequence[Pool], reused: Sequence[Attempt]) -> None:
        if self.flags.as_json:
            console.show_json(serialize_verdicts(readings))
        alone = self._analyze_alone(readings)
        write_junit(alone, self.plan, self.flags.junit)
        ending = self.build_ending(readings)
        next_step = ending.advise(REPAIR)
        if self.plan.options.quick or not readings:
            self._show_run(alone, readings, News(), ending, reused)
            self._show_lines(next_step or self._suggest_next_step())
            return
        attempts = [result.shown for result in readings]
        reader = Reader(self.lab.experiment, self.flags, attempts, is_validated=True)
        try:
            analyses, grid = update_summary(reader, self.lab.store)
        except (ResultsError, OSError) as error:
            unmixed = error.analyses if isinstance(error, Refusal) else []
            results = _add_earlier(readings, self.lab.build_grid()) if isinstance(error, Refusal) else readings
            shown = _select_containing(unmixed, results) or self._analyze_alone(results)
            self._show_run(shown, results, News(), ending, reused, unmixed)
            self._show_lines(next_step)
            raise
        results = _add_earlier(readings, grid)
        shown = _select_containing(analyses, results) or self._analyze_alone(results)
        self._show_run(shown, results, self._find_news(results, grid), ending, reused, analyses)
        self._describe_summary(analyses, grid, readings)
        if get_facts(readings[0].shown) in grid.find_better_kinds():
            next_step = []
        if not next_step and not self._is_silent() and (reruns := plan_return(grid, reused)):
            next_step = [RETURN, *(run_again.format_rerun(rerun, self.flags, attempts) for rerun in reruns)]
        if not next_step and not self._is_silent():
            next_step = describe_gaps(grid) + reader.advise(grid, self.lab.store)
        self._show_lines(next_step or self._suggest_next_step())

    def _analyze_alone(self, readings: Sequence[Pool]) -> list[Analysis]:
        """Return the analyses of these results, without the other stages and versions of the summary."""
        experiment = self.lab.experiment
        stages = {stage.name for stage in self.plan.stages}
        claims = [claim for claim in self.lab.claims.claims if claim.stage in stages]
        analyses = build_analyses(group_attempts(readings, experiment, self.lab.claims.stages), claims, experiment)
        return [replace(analysis, is_partial=True) for analysis in analyses]

    def _find_news(self, results: Sequence[Pool], grid: ResultGrid[Reading]) -> News:
        replaced = {}
        for result in results:
            own = [attempt for attempt in result.members if attempt.run_id == self.plan.run_id and attempt.is_counted]
            previous = grid.find_previous(own[-1]) if own else None
            if previous and all(previous.measurement != attempt.measurement for attempt in result.members):
                replaced[result.cell, result.stage] = grid.pool_with_others(previous) or pool([previous])
        return News(run_id=self.plan.run_id, replaced=replaced)

    def _show_run(
        self,
        analyses: Sequence[Analysis],
        results: Sequence[Pool],
        news: News,
        ending: RunEnding,
        reused: Sequence[Attempt],
        stored: Sequence[Analysis] = (),
    ) -> None:
        """Print the results, and what this run has measured. Earlier results must not pass for its own.

        ``results`` are the ``readings`` of the ending, each together with the earlier attempts that count.
        """
        readings = ending.readings
        for analysis in analyses:
            if not self.flags.as_json:
                self._show_analysis(analysis, news, results)
            self._say(closing.format_totals(analysis))
        if self.flags.as_json:
            self._show_lines([*ending.describe_failed_stages(), *closing.describe_attempts(results)])
        else:
            closing.show_further_kinds(analyses, stored)
        for own, result in zip(readings, results, strict=True):
            self._show_lines(describe_changed_verdicts(own, result))
        self._show_lines(ending.describe_failed_cells())
        if list_unmeasured(readings, self.plan) or len(reused) == len(readings):
            self._show_lines(ending.describe_progress())
        if reused:
            self._say(f"--missing reused {count(len(reused), 'result')} of earlier runs.")
        if not self.plan.options.quick:
            for reason in dict.fromkeys(reason for reading in readings for reason in reading.shown.exclusion_reasons):
                self._say(f"Not counted: {reason}.")
        elif readings:
            self._say(f"A quick run does not count. Raw output: {self.lab.store.root / '_smoke'}")

    def _show_analysis(self, analysis: Analysis, news: News, readings: Sequence[Pool]) -> None:
        """Print the closing table, and details only about the ``readings`` of this run."""
        paths = {reading.shown.path for reading in readings}
        attempts = [attempt for attempt in analysis.group.attempts if attempt.shown.path in paths]
        is_brief = self._is_brief()
        # The values of a quick run appear in no summary.
        effects = [] if self.plan.options.quick else analysis.effects(analysis.group.cells)
        summarized = analysis.measured_stages if is_brief else [effect.stage for effect in effects]
        detailed = {attempt.stage for attempt in attempts if is_verbose() or attempt.stage not in summarized}
        for stage in analysis.measured_stages:
            if stage in detailed:
                _show_stage(analysis, stage)
        closing.show_answer(analysis, news, with_held=not is_brief, with_values=not is_brief)
        _explain_unknown(analysis, attempts, detailed)
        typer.echo(format_upgrades([result.shown for result in attempts], self.lab.experiment), nl=False)

    def _describe_summary(
        self, analyses: Sequence[Analysis], grid: ResultGrid[Reading], readings: Sequence[Pool]
    ) -> None:
        for text in (*closing.describe_uncounted(grid), *describe_omissions(grid)):
            self._say(text)
        superseded = [analysis for analysis in analyses if analysis.group.is_superseded]
        if superseded and self._is_brief():
            self._say("The summary has separate tables for results that cannot be compared, and says why.")
        else:
            for analysis in superseded:
                self._say(analysis.describe_release())
        if any(reading.shown.is_counted for reading in readings):
            self._say(f"Summary: {self.lab.store.root / 'summary.md'}")

    def _suggest_next_step(self) -> list[str]:
        """Return the advice after a complete run, and a command that follows it."""
        if self._is_silent():
            return []
        location = self._list_location_arguments()
        is_quick = self.plan.options.quick
        if is_quick and self._is_article() and self.lab.provider.is_local:
            advice = "the full run, whose results count."
            # Without a provider, a DigitalOcean token in the environment would rent droplets.
            arguments = ["run", *location, "--versions", FULL_RUN_VERSIONS, "--provider", "local"]
        elif is_quick:
            return ["Next: repeat the command without --quick, for results that count."]
        elif self._is_article():
            advice = "find the affected pods in your cluster."
            arguments = ["scan", "--live"]
        else:
            advice = "write a report to share."
            arguments = ["summary", *location, "--html", "report.html"]
        return [f"Next: {advice}", run_again.format_command(arguments)]

    def _list_location_arguments(self) -> list[str]:
        """Return the arguments that select this run's experiment and results folder."""
        arguments = [str(self.flags.folder)] if self.flags.folder else []
        results = self.lab.store.root
        if results.resolve() != self.lab.experiment.results.resolve():
            arguments += ["--results", str(results)]
        return arguments

    def _is_silent(self) -> bool:
        return self.flags.as_json and self.flags.quiet

    def _is_brief(self) -> bool:
        return self._is_article() and not is_verbose()

    def _is_article(self) -> bool:
        return article.is_bundled_text(self.lab.claims.text)


def _add_earlier[Stored: Attempt](readings: Sequence[Pool], grid: ResultGrid[Stored]) -> list[Pool]:
    """Return each result together with all stored attempts that have its inputs."""
    return [grid.pool_with_others(reading.shown) or reading for reading in readings]


def _select_containing(analyses: Sequence[Analysis], readings: Sequence[Pool]) -> list[Analysis]:
    """Return the analyses of the summary that show these attempts, or none if it leaves one out."""
    paths = {reading.shown.path for reading in readings}
    selected = []
    for analysis in analyses:
        if shown := paths.intersection(attempt.shown.path for attempt in analysis.group.attempts):
            selected.append(analysis)
            paths -= shown
    return [] if paths else selected


def update_summary(reader: Reader, store: Store) -> tuple[list[Analysis], ResultGrid[Reading]]:
    """Read all stored results, print the warnings about them and write the reports."""
    analyses, grid = reader.read_analyses(store, migrate=True)
    write_reports(reader.experiment, store, analyses, grid, console.warn)
    return analyses, grid


def write_junit(analyses: Sequence[Analysis], plan: Plan, file: Path | None) -> None:
    """Write the verdicts of a run, and an error for every stage of its plan that has no result."""
    if not file:
        return
    attempts = [attempt for analysis in analyses for attempt in analysis.group.attempts]
    write_atomically(file, render_junit(analyses, list_unmeasured(attempts, plan)))


def _show_stage(analysis: Analysis, stage: str) -> None:
    tables, footnotes = build_stage_tables(analysis, stage, with_details=is_verbose())
    notes = _list_notes(analysis, stage)
    if tables or notes:
        console.show(f"\n{analysis.stages[stage].title}", "bold")
    for text in describe_shown(analysis.group.tables[stage].attempts, closing.locate) if tables else ():
        console.show(strip_markup(text))
    for position, (header, rows) in enumerate(tables):
        if position:
            console.show("")
        console.show_table(header, rows)
    for text in footnotes:
        console.show(f"{text}.")
    _show_list(notes)


def _list_notes(analysis: Analysis, stage: str) -> list[str]:
    """List the notes of a stage. The plan has named its substitutions, and a verdict gives its problem."""
    return list_notes(analysis, analysis.group.tables[stage], with_problems=False, with_remarks=is_verbose())


def _explain_unknown(analysis: Analysis, attempts: Sequence[Pool], detailed: Collection[str]) -> None:
    """Print what the stages with an UNKNOWN verdict or a problem have recorded about it."""
    by_stage = group_pairs((attempt.stage, attempt) for attempt in attempts if not attempt.is_complete)
    for stage, incomplete in by_stage.items():
        notes = _list_notes(analysis, stage)
        if notes and stage not in detailed:
            console.show(f"Notes on the {stage} stage:", "bold")
            _show_list(notes)
        for result in incomplete:
            _show_warnings(next(attempt for attempt in result.members if not attempt.is_complete))


def _show_warnings(attempt: Reading) -> None:
    warnings = list_pod_warnings(attempt.raw())
    # The problem of a pod that cannot start already quotes Kubernetes.
    if not warnings or attempt.blame is Blame.PODS:
        return
    console.show(f"Messages from Kubernetes in the {attempt.stage} stage on {attempt.cell.label}:", "bold")
    _show_list(warnings[:MAX_WARNINGS])
    if len(warnings) > MAX_WARNINGS:
        console.show(f"{len(warnings) - MAX_WARNINGS} more are in {attempt.path / 'raw'}")


def _show_list(lines: Sequence[str]) -> None:
    for line in lines:
        console.show(f"- {line}")
