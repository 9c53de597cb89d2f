"""Complete the findings in the output of helm and Kustomize: their lines, and what other values would render."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from labtools.helm.charts import name_in_chart
from labtools.pods.finder import PodFinder
from labtools.reader.chart_files import list_unpacked_charts
from labtools.reader.values import ValuesFinder, has_key_of
from labtools.scan import carryover, markers
from labtools.scan.answer import Report
from labtools.scan.diagnosis import TEMPLATE, ScanDiagnosis, adjust_to_cluster
from labtools.scan.named_charts import NamedChart
from labtools.scan.other_values import OtherValues, try_all
from labtools.scan.templates import diagnose_chart, locate_in_chart
from labtools.scan.unapplied import is_finding
from labtools.scan.values_files import ValuesScan
from labtools.unjudged.gaps import VALUES_FILE, Gap, Unjudged


class RenderedFindings:
    """Changes the diagnoses of a report. ``named`` has the charts of ``--helm``, by the name of their output."""

    def __init__(self, finder: PodFinder, report: Report, named: Mapping[str, NamedChart]) -> None:
        self._finder = finder
        self._report = report
        self._named = named
        self._guesses: list[ScanDiagnosis] = []
        """The findings with values that the lab has made up."""

    def complete(self, plain: Sequence[ScanDiagnosis], scans: Sequence[ValuesScan]) -> None:
        """Locate the findings, and add the possible ones. ``plain`` is what a scan without rendering finds."""
        self._locate_named_findings()
        self._keep_plain_findings(plain)
        rendered = self._finder.rendering.charts if self._finder.rendering else {}
        charts = rendered | {named.name: named.output for named in self._named.values() if not named.has_values}
        with_defaults = {folder for folder, output in charts.items() if not output.call.values}
        self._report.default_charts = len(with_defaults - {scan.folder for scan in scans})
        reached = self._try_other_values()
        self._add_findings([finding for scan in scans for finding in scan.findings])
        # Only a values file shows the pods of a chart whose defaults are incomplete.
        completed = {scan.folder: scan for scan in scans if scan.folder not in rendered}
        self._report.specs += sum(scan.specs - len(scan.findings) for scan in completed.values())
        self._add_unused_values({scan.file for scan in scans})
        self._report.account.discard(lambda entry: entry.gap is Gap.DISABLED and (entry.file, entry.title) in reached)

    def _add_findings(self, findings: Sequence[ScanDiagnosis]) -> None:
        """Add the findings of values files, in place of guesses and weaker diagnoses of the same pod or line."""
        report = self._report
        for finding in findings:
            finding = adjust_to_cluster(finding, report.minor)
            same = [entry for entry in report.diagnoses if _is_about_same(entry, finding)]
            if all(entry in self._guesses or _rate_certainty(entry) < _rate_certainty(finding) for entry in same):
                report.diagnoses = [*(entry for entry in report.diagnoses if entry not in same), finding]
                report.specs += not any(entry.template and not entry.note for entry in same)

    def _add_unused_values(self, used: Collection[str]) -> None:
        """Record the unused values files in each chart or in the input, unless they have an entry."""
        report = self._report
        values_finder = ValuesFinder(self._finder.charts)
        by_chart = dict(self._finder.reader.charts.other_values)
        unplaced = self._finder.list_unplaced_values()
        for chart in self._finder.reader.charts.inputs:
            fitting = [file for file in unplaced if chart.variants and has_key_of(file, chart.chart)]
            by_chart[chart.folder] = list({*by_chart.get(chart.folder, ()), *fitting})
        for named in self._named.values():
            unpacked = {} if named.has_values else list_unpacked_charts(named.name, named.output.chart)
            by_chart |= {folder: values_finder.list_files(folder, chart) for folder, chart in unpacked.items()}
        listed = {*used, *(entry.file for entry in report.account.unevaluated)}
        for name, files in by_chart.items():
            for file in sorted(files, key=Path):
                is_outside = name_in_chart(file, name).startswith("../") and not self._finder.listing.has(file)
                if not (is_outside or file in listed or self._finder.exclusions.exclude(file)):
                    command = report.account.format_chart_command(name, [file], is_named=bool(self._named))
                    guess = name if file in unplaced else ""
                    report.account.add(Unjudged(Gap.VALUES_UNUSED, file, VALUES_FILE, command=command, chart=guess))

    def _locate_named_findings(self) -> None:
        if not self._named:
            return
        for index, diagnosis in enumerate(self._report.diagnoses):
            if named := self._named.get(diagnosis.file):
                self._report.diagnoses[index] = locate_in_chart(diagnosis, named.output)
        rendered = {line for diagnosis in self._report.diagnoses if diagnosis.affected for line in diagnosis.sources}
        self._report.diagnoses = [
            entry for entry in self._report.diagnoses if entry.reason != TEMPLATE or entry.location not in rendered
        ]

    def _keep_plain_findings(self, plain: Sequence[ScanDiagnosis]) -> None:
        """Rendering only adds knowledge, so what it cannot refute remains a possible finding."""
        rendering, reader = self._finder.rendering, self._finder.reader
        if rendering is None:
            return
        diagnoses = []
        for diagnosis in markers.locate_in_builds(self._report.diagnoses, plain, rendering, reader.selection):
            unit = rendering.find_origin(diagnosis.file)
            if unit and unit.chart:
                diagnosis = locate_in_chart(diagnosis, unit.chart)
            diagnoses.append(carryover.mark_possible_by_defaults(diagnosis, rendering, self._report.minor))
        self._report.diagnoses = [*diagnoses, *carryover.carry_over(plain, diagnoses, rendering, reader)]

    def _try_other_values(self) -> set[tuple[str, str]]:
        """Add what helm renders with other values than the defaults. That replaces the check of a chart's lines.

        Return the file and the member of each template that other values have rendered.
        """
        with ExitStack() as stack:
            trials = dict(self._prepare_trials(stack))
            try_all(list(trials))
            for chart, files in trials.items():
                self._add_trial_findings(chart, files)
        templates = {entry.location for chart in trials for entry in chart.defaults.templates.values()}
        unreached = {location for chart in trials for location in chart.list_unreached()}
        return {(location.name, location.member) for location in templates - unreached}

    def _prepare_trials(self, stack: ExitStack) -> Iterator[tuple[OtherValues, Collection[str]]]:
        """Yield the trials of each chart without values of the user, and the files that its output is read as."""
        for file, named in self._named.items():
            if not named.has_values:
                yield named.prepare_trials(stack), [file]
        units = self._finder.rendering.units if self._finder.rendering else []
        for unit in units:
            if unit.chart:
                yield OtherValues(unit.chart, partial(self._finder.has_template, unit.root)), unit.outputs

    def _add_trial_findings(self, chart: OtherValues, files: Collection[str]) -> None:
        known = [entry for entry in self._report.diagnoses if entry.file in files and entry.template]
        entries = chart.conclude(known, self._finder.exclusions)
        replaced = {diagnosis.location for *_, diagnosis in diagnose_chart(chart.defaults.chart)}
        kept = [entry for entry in self._report.diagnoses if _is_decided(entry) or entry.location not in replaced]
        decided = {entry.location for entry in kept if entry.line}
        self._report.diagnoses = kept
        for entry in entries:
            if isinstance(entry, Unjudged):
                self._report.account.add(entry)
            elif entry.location not in decided:
                guess = adjust_to_cluster(entry, self._report.minor)
                kept.append(guess)
                self._guesses.append(guess)


def _is_about_same(entry: ScanDiagnosis, finding: ScanDiagnosis) -> bool:
    if entry.reason == TEMPLATE:
        return entry.location in finding.sources
    is_same_place = entry.file == finding.file or (bool(entry.sources) and entry.sources == finding.sources)
    return is_same_place and (entry.template, entry.kind, entry.name) == (finding.template, finding.kind, finding.name)


def _rate_certainty(diagnosis: ScanDiagnosis) -> int:
    """Return 0 for no finding, 1 for a suspicious line, 2 for a possible finding and 3 for a certain one."""
    if not is_finding(diagnosis):
        return 0
    if diagnosis.reason == TEMPLATE:
        return 1
    return 2 if diagnosis.affected is None or diagnosis.depends else 3


def _is_decided(diagnosis: ScanDiagnosis) -> bool:
    """Return whether a diagnosis is about helm's output, or needs no rendering."""
    is_possible = diagnosis.affected is None or diagnosis.depends or diagnosis.reason == TEMPLATE
    return bool(diagnosis.template) or not is_possible
