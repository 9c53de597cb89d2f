"""Scan files, directories, standard input, charts and clusters into one report."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from typing import TYPE_CHECKING, Any

from lab.core.model import ParseError, UsageError
from lab.core.texts import printable
from lab.core.version import parse_minor
from lab.manifest.podspecs import search
from lab.manifest.read import (
    PARTIAL_SUFFIXES,
    SUFFIXES,
    TERRAFORM,
    Item,
    KeyPath,
    Problem,
    SourceText,
    format_path,
    read,
)
from lab.manifest.workloads import Object, Workload, get_mapping, get_namespace, is_built_in
from lab.rules.validation import find_field_errors
from lab.tools.common.exclusions import Exclusions
from lab.tools.common.fragments import EMBEDDED, RELEVANT
from lab.tools.common.unevaluated import Unevaluated, UnevaluatedReason
from lab.tools.helm import charts
from lab.tools.helm.known_charts import Charts
from lab.tools.inputs.origins import HELM
from lab.tools.inputs.quantities import fill_placeholders, find_invalid_quantity
from lab.tools.inputs.walk import Source, Walker
from lab.tools.scan.answer import Report
from lab.tools.scan.candidates import LimitRangeTrial, Trials, qualify
from lab.tools.scan.cure import POLICY
from lab.tools.scan.diagnosis import TEMPLATE, ScanDiagnosis, adjust_to_cluster, diagnose, format_title
from lab.tools.scan.facts import is_running
from lab.tools.scan.gitlab.config import Runner, is_toml, may_configure_runners, read_runners
from lab.tools.scan.gitlab.context import Place, RunnerContext
from lab.tools.scan.terraform import find_runner_version, split_heredocs
from lab.tools.scan.unapplied import doubt_unapplied

if TYPE_CHECKING:
    from lab.tools.cluster.client import ClusterReader
    from lab.tools.helm.values_files import ValuesFile
    from lab.tools.scan.named_charts import NamedChart
    from lab.tools.scan.other_values import OtherValues

_CERTAINTY = {False: 0, None: 1, True: 2}


class Scan:
    """Accumulates the diagnoses of several inputs, starting with files, directories and standard input."""

    def __init__(
        self,
        namespace: str | None,
        templates: bool,
        version: str | None,
        paths: Sequence[str] = (),
        *,
        render: bool = False,
        exclusions: Exclusions | None = None,
        known_charts: Charts | None = None,
    ) -> None:
        self.namespace = namespace
        minor = None if version is None else parse_minor(version)
        minors = () if minor is None else (minor,)
        self._walker = Walker(
            paths, "scan", namespace, render=render, minors=minors, exclusions=exclusions, known_charts=known_charts
        )
        self.report = Report(
            minor=minor, namespace=namespace, problems=self._walker.problems, omissions=self._walker.omissions
        )
        self._templates = templates
        self._reached: set[tuple[str, str]] = set()
        """The file and the member of each template that other values have rendered."""
        self._gitlab = RunnerContext()
        self._trials = Trials(self._walker.scopes)
        self._cluster_ranges: dict[str, list[Object]] = {}
        self._results: list[ScanDiagnosis | Workload] = []
        """In input order. A workload waits for the LimitRanges that may come later in the input."""
        self._places: set[tuple[str, str | None]] = set()
        """The file and namespace of all pod specs."""
        self._evaluated = 0
        self._named_charts: dict[str, NamedChart] = {}
        """By the name under which their output is read."""
        for source in self._walker.open():
            self.add_text(*source)
        self._plain: list[ScanDiagnosis] = []
        """What a scan without rendering finds. Standard input and pipes cannot be read again, but are not replaced."""
        if rendering := self._walker.rendering:
            for unit in rendering.list_charts():
                self._note_default_values(unit.root)
            if any(unit.outputs for unit in rendering.units):
                files = [path for path in paths if os.path.isdir(path) or os.path.isfile(path)]
                shared = self._walker.charts
                plain = Scan(namespace, templates, version, files, exclusions=exclusions, known_charts=shared)
                self._plain = plain.finish(is_final=False).diagnoses

    def _note_default_values(self, chart: str) -> None:
        files = charts.list_other_values(chart)
        self.report.default_charts[chart] = [file for file in files if not self._walker.exclusions.exclude(file)]

    def add_text(self, text: str, file: str, named: bool = True) -> None:
        """Scan a file's content. See :class:`lab.tools.inputs.walk.Source`."""
        name = file.lower()
        is_terraform = name.endswith(TERRAFORM)
        is_part = name.endswith(PARTIAL_SUFFIXES) and not may_configure_runners(text, file)
        if is_terraform:
            texts = self._split_terraform(text, file)
        elif not named and not self._is_worth_reading(file, is_part=is_part):
            self._walker.skip_text(text, file)
            return
        else:
            texts = [SourceText(text)]
            if is_toml(file) and not may_configure_runners(text, file):
                self._walker.skip_text(text, file)
        if named or texts:
            self.report.files += 1

        source = Source(text, file, named)
        if is_part:
            cause = "part of a template: use --templates to scan it unrendered"
            self._add_problem(Problem(file, 1, cause, SourceText(text)), source, is_part=True)
            return
        has_entries = False
        for part in texts:
            for entry in self._parse(part, file):
                has_entries = True
                if isinstance(entry, Item):
                    self._add_object(entry)
                else:
                    self._add_problem(entry, source, is_part=False)
        if not (has_entries or is_terraform or may_configure_runners(text, file)):
            self._walker.skip_scalars(text, file)

    def _split_terraform(self, text: str, file: str) -> list[SourceText]:
        """Return the heredocs to scan, and account for the rest of a Terraform file."""

        def is_wanted(heredoc: str) -> bool:
            return "apiVersion:" in heredoc or may_configure_runners(heredoc, file)

        heredocs, rest = split_heredocs(text, is_wanted)
        self._walker.skip_text(rest, file)
        if version := find_runner_version(text):
            self._gitlab.versions[file, None].add(version)
        return heredocs

    def _is_worth_reading(self, file: str, *, is_part: bool) -> bool:
        """Return whether to scan a file that was found in a directory."""
        if not file.lower().endswith(SUFFIXES):
            return False
        return not is_part or self._reads_template(file)

    def _add_problem(self, problem: Problem, source: Source, *, is_part: bool) -> None:
        """Scan text that cannot be parsed as a template if that is allowed, or else report it."""
        is_allowed = (problem.is_template or is_part) and self._reads_template(source.file)
        if problem.source is None or not (is_allowed or self._walker.is_unrendered(problem, source)):
            self._walker.add_error(problem, source)
            return
        self.report.objects += 1
        self._add_template(problem.source, source.file)
        if is_part or not RELEVANT.search(source.text):
            self._walker.skip_text(problem.source.text, source.file)
        else:
            self._walker.skip_template_text(problem.source.text, source.file)

    def _reads_template(self, file: str) -> bool:
        return self._templates or self._walker.is_chart_template(file)

    def add_chart(self, chart: str, values: Sequence[ValuesFile]) -> None:
        """Render a Helm chart and scan the output."""
        from lab.tools.helm import command as helm
        from lab.tools.scan.named_charts import NamedChart

        minors = helm.AFFECTED_MINORS if self.report.minor is None else (self.report.minor,)
        named = NamedChart(chart, values, minors, self.namespace, self._walker.exclusions)
        if named.output.refusal:
            self.report.problems.append(Problem(chart, None, named.output.refusal, harmless=True))
        if not values:
            self._note_default_values(chart)
        file = f"{HELM}{chart}"
        self._named_charts[file] = named
        self._walker.scopes.origins.add_named(file)
        self.add_text(named.manifests, file)
        for entry in named.list_unevaluated():
            self._walker.ledger.add(entry)

    def add_cluster(self, cluster: ClusterReader) -> None:
        """Scan the pods and workloads of a cluster."""
        from lab.tools.cluster.client import KubectlError

        # The cluster's version and policy do not apply to manifests.
        self._resolve()
        self.report.live = True
        self.report.flags = tuple(cluster.flags)
        try:
            self.report.minor = parse_minor(cluster.get_version())
            ranges = cluster.list_limit_ranges()
        except KubectlError as error:
            self.report.problems.append(Problem("cluster", None, str(error)))
            return
        self._cluster_ranges = {name: list(entries) for name, entries in ranges.items()}
        self.report.cured = 34 <= self.report.minor <= 36 and cluster.has_policy(POLICY, self.report.minor)
        for item in cluster.list_items():
            if isinstance(item, Problem):
                self.report.problems.append(item)
                continue
            namespace = str(get_mapping(item.value, "metadata").get("namespace"))
            context = tuple(ranges.get(namespace, ()))
            owners = cluster.get_owners(item.value)
            self._add_item(item, context, live=True, owners=owners)

    def finish(self, *, is_final: bool = True) -> Report:
        """Apply the LimitRanges and GitLab Runner versions from all inputs, and return the report."""
        for diagnosis in self._diagnose_runners():
            self._add(diagnosis)
        self._resolve()
        self.report.diagnoses = [entry for entry in self._results if isinstance(entry, ScanDiagnosis)]
        self._locate_named_findings()
        self._keep_plain_findings()
        self._try_other_values()
        if is_final:
            self.report.diagnoses = [
                doubt_unapplied(entry, self._walker, self.report.minor) for entry in self.report.diagnoses
            ]
        self.report.runners = len(self._gitlab.runners)
        # A LimitRange matters only next to pod-level resources.
        if self.report.diagnoses and self._walker.scopes.objects:
            for place in self._places:
                self._walker.place(*place)
            self._walker.skip_context()
        self.report.unevaluated = list(filter(self._may_hide_findings, self._walker.unevaluated))
        return self.report

    def _locate_named_findings(self) -> None:
        if not self._named_charts:
            return
        from lab.tools.scan.templates import locate_in_chart

        for index, diagnosis in enumerate(self.report.diagnoses):
            if named := self._named_charts.get(diagnosis.file):
                self.report.diagnoses[index] = locate_in_chart(diagnosis, named.templates)
        rendered = {line for diagnosis in self.report.diagnoses if diagnosis.affected for line in diagnosis.sources}
        self.report.diagnoses = [
            entry for entry in self.report.diagnoses if entry.reason != TEMPLATE or entry.location not in rendered
        ]

    def _keep_plain_findings(self) -> None:
        """Rendering only adds knowledge, so what it cannot refute remains a possible finding."""
        rendering = self._walker.rendering
        if rendering is None:
            return
        from lab.tools.scan import carryover, markers
        from lab.tools.scan.templates import locate_in_chart

        diagnoses = []
        for diagnosis in markers.locate_in_builds(self.report.diagnoses, self._plain, rendering):
            unit = rendering.find_origin(diagnosis.file)
            if unit and unit.is_chart:
                diagnosis = locate_in_chart(diagnosis, self._walker.charts.open(unit.root))
            diagnoses.append(carryover.doubt_defaults(diagnosis, rendering, self.report.minor))
        self.report.diagnoses = [*diagnoses, *carryover.carry_over(self._plain, diagnoses, rendering)]

    def _try_other_values(self) -> None:
        """Add what helm renders with other values than the defaults. That replaces the check of a chart's lines."""
        if not self._named_charts and not (self._walker.rendering and self._walker.rendering.list_charts()):
            return
        from lab.tools.scan.other_values import try_all

        with ExitStack() as stack:
            trials = dict(self._prepare_trials(stack))
            try_all(list(trials))
            for chart, files in trials.items():
                self._add_trial_findings(chart, files)
        templates = {entry.location for chart in trials for entry in chart.templates.by_source.values()}
        unreached = {location for chart in trials for location in chart.list_unreached()}
        self._reached = {(location.name, location.member) for location in templates - unreached}

    def _prepare_trials(self, stack: ExitStack) -> Iterator[tuple[OtherValues, Collection[str]]]:
        """Yield the trials of each chart without values of the user, and the files that its output is read as."""
        from lab.tools.helm.accounting import list_excluded
        from lab.tools.inputs.render import list_commands
        from lab.tools.scan.other_values import OtherValues

        for file, named in self._named_charts.items():
            if not named.has_values:
                yield named.prepare_trials(stack), [file]
        rendering = self._walker.rendering
        if rendering is None:
            return
        for unit in rendering.list_charts():
            templates = self._walker.charts.open(unit.root)
            excluded = list_excluded(templates, self._walker.exclusions)
            if not self._walker.is_listed(os.path.join(unit.root, charts.CHART_FILE)):
                sources = templates.by_source.items()
                excluded |= {name for name, entry in sources if not self._walker.is_listed(entry.location.file)}
            command = list_commands(unit, self._walker.charts, stack)[-1]
            yield OtherValues(templates, command, unit.by_source, excluded, self.namespace, stack), unit.outputs

    def _add_trial_findings(self, chart: OtherValues, files: Collection[str]) -> None:
        from lab.tools.scan.templates import diagnose_chart

        known = [entry for entry in self.report.diagnoses if entry.file in files and entry.template]
        entries = chart.conclude(known, self._walker.exclusions)
        replaced = {diagnosis.location for *_, diagnosis in diagnose_chart(chart.templates.chart)}
        kept = [entry for entry in self.report.diagnoses if _is_decided(entry) or entry.location not in replaced]
        decided = {entry.location for entry in kept if entry.line}
        self.report.diagnoses = kept
        for entry in entries:
            if isinstance(entry, Unevaluated):
                self._walker.ledger.add(entry)
            elif entry.location not in decided:
                kept.append(adjust_to_cluster(entry, self.report.minor))

    def _may_hide_findings(self, entry: Unevaluated) -> bool:
        """Return whether input that the walker did not evaluate matters to a scan."""
        if entry.reason is UnevaluatedReason.ADMISSION or self._gitlab.has_evaluated(entry):
            return False
        if entry.reason is UnevaluatedReason.DISABLED:
            return (entry.file, entry.title) not in self._reached
        if entry.reason is UnevaluatedReason.SCOPE:
            return entry.subject is not None and entry.subject.kind == "LimitRange"
        if entry.reason is UnevaluatedReason.CHART:
            rendered = [os.path.realpath(file.removeprefix(HELM)) for file in self._named_charts]
            return os.path.realpath(entry.file) not in rendered
        return True

    def _parse(
        self, text: SourceText, file: str, namespace: str | None = None, parent: Item | None = None, path: KeyPath = ()
    ) -> Iterable[Item | Problem]:
        """Return the objects of a text. If it is a runner configuration, record its runners instead."""
        objects = read(text, file, parent, path)
        if not may_configure_runners(text.text, file):
            # Other TOML has nothing to do with Kubernetes.
            return () if is_toml(file) else objects
        parsed = list(objects)
        if any(isinstance(entry, Item) for entry in parsed):
            return parsed
        runners = list(read_runners(text, file, namespace, list(_walk_parents(parent))))
        if not is_toml(file) and _is_likely_yaml(parsed, runners):
            return parsed
        if runners and parent is None:
            self.report.objects += 1
        self.report.problems += [entry for entry in runners if isinstance(entry, Problem)]
        self._gitlab.runners += [entry for entry in runners if isinstance(entry, Runner)]
        return ()

    def _add_object(self, item: Item) -> None:
        """Scan an object of a file, and account for what that leaves open."""
        if not self._walker.scopes.is_selected(item.file, get_namespace(item.value)):
            self.report.other_namespaces += 1
            return
        before = self._evaluated + len(self._gitlab.runners)
        matches = self._add_item(item)
        is_evaluated = self._evaluated + len(self._gitlab.runners) > before
        for workload in self._walker.account(item, matches, is_evaluated=is_evaluated):
            if not _is_written(workload):
                continue
            for error in find_field_errors(workload.spec):
                line = item.line((*workload.path, *error.path))
                self._walker.ledger.add_field(item, line, error.text)

    def _add_item(self, item: Item, context: tuple[Object, ...] = (), **options: Any) -> list[Workload]:
        """Diagnose an object's pod specs and embedded strings. Return the former."""
        namespace = get_namespace(item.value)
        workloads = []
        if item.parent is None:
            self.report.objects += 1
        try:
            for match in search(item):
                if isinstance(match, Workload):
                    workloads.append(match)
                    workload = replace(match, context=context) if context else match
                    self._add_workload(workload, namespace, **options)
                else:
                    path, text = match
                    self._add_embedded(item, path, text, namespace)
        except UsageError as error:
            self.report.problems.append(Problem(item.file, item.line(), str(error)))
        return workloads

    def _add_workload(self, workload: Workload, namespace: str | None, **options: Any) -> None:
        self._gitlab.observe(workload, namespace)
        self._evaluated += 1
        self._places.add((workload.item.file, namespace))
        if workload.spec.get("resources") is not None and not options and not workload.is_stored:
            self._results.append(workload)
        elif diagnosis := self._diagnose(workload, **options):
            self._results.append(diagnosis)

    def _resolve(self) -> None:
        """Diagnose the waiting workloads with the LimitRanges read so far."""
        # Taking the entries out one by one frees each workload as soon as it is diagnosed.
        entries = self._results[::-1]
        self._results = []
        while entries:
            entry = entries.pop()
            if not isinstance(entry, Workload):
                self._results.append(entry)
            elif diagnosis := self._diagnose_placed(entry):
                self._results.append(diagnosis)

    def _diagnose_placed(self, workload: Workload) -> ScanDiagnosis | None:
        """Diagnose a workload with the LimitRanges that reach it, and then with those that might."""
        placements = self._walker.place(workload.item.file, workload.namespace)
        variants = [replace(workload, context=entry.context, placed_in=entry.namespace) for entry in placements]
        chosen = _select_affected(variants or [workload])
        diagnosis = self._diagnose(chosen)
        if diagnosis is None:
            return None
        if diagnosis.affected and diagnosis.defaults:
            warnings = self._walker.scopes.describe_spread(chosen.item.file, chosen.namespace, chosen.context)
            return replace(diagnosis, warning=printable("; ".join(warning.text for warning in warnings)))
        if diagnosis.affected is not False or diagnosis.after_upgrade:
            return diagnosis
        for variant in variants:
            if possible := self._trials.diagnose(variant, self.report.minor):
                return possible
        return diagnosis

    def _diagnose_runners(self) -> list[ScanDiagnosis]:
        """Diagnose the runners with the LimitRanges that reach their jobs, and then with those that might."""
        diagnoses = list(self._gitlab.diagnose(self._find_limit_ranges, self.namespace))
        places = [(runner.file, runner.job_namespace) for runner in self._gitlab.runners]
        trials = {place: self._list_runner_trials(*place) for place in places}
        decided: dict[int, ScanDiagnosis] = {}
        for row in zip_longest(*trials.values()):
            current = dict(zip(trials, row, strict=True))
            results = self._gitlab.diagnose(partial(self._extend_limit_ranges, current), self.namespace)
            for index, result in enumerate(results):
                trial = current[places[index]]
                if trial and _CERTAINTY[result.affected] > _CERTAINTY[diagnoses[index].affected]:
                    decided.setdefault(index, qualify(result, trial))
        return [decided.get(index, diagnosis) for index, diagnosis in enumerate(diagnoses)]

    def _list_runner_trials(self, file: str, namespace: str | None) -> list[LimitRangeTrial]:
        placements = self._walker.place(file, namespace)
        return self._trials.select(file, placements[0].namespace) if placements else []

    def _extend_limit_ranges(
        self, trials: Mapping[Place, LimitRangeTrial | None], file: str, namespace: str | None
    ) -> list[Object]:
        trial = trials[file, namespace]
        limit_ranges = self._find_limit_ranges(file, namespace)
        if trial:
            limit_ranges += trial.limit_ranges
        return limit_ranges

    def _find_limit_ranges(self, file: str, namespace: str | None) -> list[Object]:
        limit_ranges: list[Object] = []
        placements = self._walker.place(file, namespace)
        if placements:
            limit_ranges += [obj for obj in placements[0].context if obj["kind"] == "LimitRange"]
        limit_ranges += self._cluster_ranges.get(str(namespace), ())
        return limit_ranges

    def _diagnose(self, workload: Workload, **options: Any) -> ScanDiagnosis | None:
        item = workload.item
        try:
            diagnosis = diagnose(workload, minor=self.report.minor, cured=self.report.cured, **options)
        except ParseError as error:
            spec: Any = workload.spec
            if fill_placeholders(spec):
                return self._diagnose(workload, **options)
            if workload.context:
                # If the pod spec can be read alone, the error is in a LimitRange.
                if diagnosis := self._diagnose(replace(workload, context=()), **options):
                    self.report.problems.append(Problem(item.file, item.line(), f"LimitRange: {error}"))
                return diagnosis
            self.report.problems.append(_describe_invalid_spec(workload, error))
            return None
        if "status" in workload.owner and is_running(workload, live="live" in options):
            self.report.pods += 1
        else:
            self.report.specs += 1
        return diagnosis

    def _add_embedded(self, item: Item, path: KeyPath, text: str, namespace: str | None) -> None:
        """Scan a string in an object, which may be a runner configuration, a manifest, a script or a template."""
        if not EMBEDDED.search(text):
            return
        for entry in self._parse(item.extract(path, text), item.file, namespace, item, path):
            if isinstance(entry, Item):
                if self._walker.scopes.is_selected(entry.file, get_namespace(entry.value)):
                    self._add_item(entry)
            elif entry.source is not None:
                self._add_template(entry.source, item.file, namespace, format_title(item.value))

    def _add_template(self, text: SourceText, file: str, namespace: str | None = None, inside: str = "") -> None:
        from lab.tools.scan.templates import diagnose_template

        for hit in diagnose_template(text, file):
            if inside:
                self._add(replace(hit, namespace=namespace, inside=inside))
            else:
                note = f"{hit.note}; for a definite answer: lab scan --helm CHART -f values.yaml"
                self._add(replace(hit, namespace=namespace, note=note))

    def _add(self, diagnosis: ScanDiagnosis) -> None:
        cured = self.report.cured and diagnosis.file == "cluster"
        self._results.append(adjust_to_cluster(diagnosis, self.report.minor, cured=cured))


def _describe_invalid_spec(workload: Workload, error: ParseError) -> Problem:
    """Point to the invalid quantity of a pod spec, or else to the spec."""
    spec: Any = workload.spec
    path = workload.path
    cause = f"invalid pod spec: {error}"
    if invalid := find_invalid_quantity(spec):
        quantity_path, quantity = invalid
        path = (*path, *quantity_path)
        cause = f"{format_path(path)} is not a Kubernetes quantity: {quantity!r}"
    title = format_title({**workload.owner, "kind": workload.kind}) or "a pod spec"
    return Problem(workload.item.file, workload.item.line(path), f"{title}: {cause}")


def _select_affected(variants: Sequence[Workload]) -> Workload:
    """Of the placements of a workload, return one in which it is affected, or else the last."""
    for variant in variants[:-1]:
        with suppress(ParseError):
            diagnosis = diagnose(variant)
            if diagnosis and diagnosis.affected:
                return variant
    return variants[-1]


def _is_decided(diagnosis: ScanDiagnosis) -> bool:
    """Return whether a diagnosis is about helm's output, or needs no rendering."""
    is_possible = diagnosis.affected is None or diagnosis.depends or diagnosis.reason == TEMPLATE
    return bool(diagnosis.template) or not is_possible


def _is_written(workload: Workload) -> bool:
    """Return whether a pod spec has a known schema that no API server has checked yet."""
    return "uid" not in workload.metadata and is_built_in(workload.owner)


def _walk_parents(item: Item | None) -> Iterator[Any]:
    while item is not None:
        yield item.value
        item = item.parent


def _is_likely_yaml(from_yaml: Sequence[Any], from_toml: Sequence[Any]) -> bool:
    """Return whether both parsers failed and YAML failed on a later line, which makes it the likelier format."""
    if not from_yaml or not from_toml:
        return False
    yaml_error = from_yaml[0]
    toml_error = from_toml[0]
    if not isinstance(yaml_error, Problem) or not isinstance(toml_error, Problem):
        return False
    return (yaml_error.line or 0) > (toml_error.line or 0)
