"""Scan files, directories, standard input, charts and clusters into one report."""

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.core.model import UsageError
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
    read,
)
from lab.manifest.workloads import ContextObject, Workload, get_mapping, get_namespace, is_built_in
from lab.rules.validation import find_field_errors
from labtools.fragments import EMBEDDED, RELEVANT
from labtools.helm.values_files import ValuesFile
from labtools.pods.finder import PodFinder, describe_problem
from labtools.pods.origins import HELM
from labtools.reader.parts import ObjectPart
from labtools.reader.sources import Document, Source, get_item
from labtools.reader.walk import InputReader, InputSelection
from labtools.scan.answer import Report
from labtools.scan.cure import POLICY
from labtools.scan.diagnosis import ScanDiagnosis, format_title
from labtools.scan.gitlab.config import Runner, is_toml, may_configure_runners, read_runners
from labtools.scan.pods import PodDiagnoses
from labtools.scan.templates import diagnose_template
from labtools.scan.terraform import find_runner_version, split_heredocs
from labtools.scan.unapplied import mark_possible_if_unapplied
from labtools.scan.unseen import is_unseen
from labtools.unjudged.gaps import CHART, Gap, Unjudged
lazy from labtools.cluster.client import ClusterReader, KubectlError
lazy from labtools.scan.named_charts import NamedChart
lazy from labtools.scan.outside_values import list_trials
lazy from labtools.scan.rendered import RenderedFindings
lazy from labtools.scan.values_files import scan_values_files

AFFECTED_MINORS = (34, 35, 36)


class Scan:
    """Accumulates the diagnoses of several inputs, starting with files, directories and standard input."""

    def __init__(self, reader: InputReader, *, templates: bool = False, version: str | None = None) -> None:
        self._selection = reader.selection
        self.namespace = namespace = reader.selection.namespace
        minor = None if version is None else parse_minor(version)
        self._minors = AFFECTED_MINORS if minor is None else (minor,)
        self._finder = PodFinder(reader, "scan", versions=[f"1.{number}.0" for number in self._minors])
        self.report = Report(minor=minor, namespace=namespace, account=self._finder.account)
        if minor is not None:
            self.report.account.flags = [*self.report.account.flags, "--cluster-version", f"1.{minor}"]
        self._templates = templates
        self._pods = PodDiagnoses(self._finder, self.report)
        self._named: dict[str, NamedChart] = {}
        self._named_paths: set[str] = set()
        """The real paths of the charts and the values that ``--helm`` has rendered."""
        for source in self._finder.open():
            self.add_source(source)
        self._plain: list[ScanDiagnosis] = []
        """What a scan without rendering finds in the files. No rendering replaces a pipe."""
        if self._finder.rendering and self._finder.rendering.units:
            files = InputSelection(listing=reader.listing.drop_streams(), namespace=namespace)
            plain = Scan(InputReader(files), templates=templates, version=version)
            self._plain = plain.finish(is_final=False).diagnoses

    def add_source(self, source: Source) -> None:
        """Scan a source. Its errors are harmless, unless it is named or may contain a pod."""
        text, file, named = source.text, source.file, source.named
        name = file.lower()
        is_terraform = name.endswith(TERRAFORM)
        is_part = name.endswith(PARTIAL_SUFFIXES) and not may_configure_runners(text, file)
        if is_terraform:
            heredocs = self._split_terraform(source)
            self.report.files += named or bool(heredocs)
            for heredoc in heredocs:
                documents = map(source.classify, read(heredoc, file))
                self._add_documents(self._unless_runners(heredoc, file, documents), source)
            return
        if not named and source.unjudged and not self._is_worth_reading(source, is_part=is_part):
            self.report.files += self._skip_text(text, source)
            return
        if is_toml(file) and not may_configure_runners(text, file):
            self._skip_text(text, source)
        self.report.files += 1
        if is_part:
            cause = "part of a template: use --templates to scan it unrendered"
            self._add_problem(Problem(file, 1, cause, SourceText(text)), source, is_part=True)
            return
        has_documents = self._add_documents(self._unless_runners(SourceText(text), file, source.read()), source)
        if not (has_documents or may_configure_runners(text, file)):
            self._finder.skip_scalars(source)

    def _add_documents(self, documents: Iterable[Document], source: Source) -> bool:
        """Scan the documents of a source, and return whether there are any."""
        document = None
        for document in documents:
            if isinstance(document, Problem):
                self._add_problem(document, source, is_part=False)
            else:
                self._add_object(document, source)
        return document is not None

    def _skip_text(self, text: str, source: Source) -> bool:
        """Account for text that is not parsed. If it is a template, check its lines and return True."""
        is_template = self._finder.skip_text(text, source)
        if is_template:
            self._add_template(SourceText(text), source.file)
        return is_template

    def _split_terraform(self, source: Source) -> list[SourceText]:
        """Return the heredocs to scan, and account for the rest of a Terraform file."""
        text, file = source.text, source.file

        def is_wanted(heredoc: str) -> bool:
            return "apiVersion:" in heredoc or may_configure_runners(heredoc, file)

        heredocs, rest = split_heredocs(text, is_wanted)
        self._skip_text(rest, source)
        if version := find_runner_version(text):
            self._pods.gitlab.versions[file, None].add(version)
        return heredocs

    def _is_worth_reading(self, source: Source, *, is_part: bool) -> bool:
        """Return whether to scan a file that was found in a directory."""
        if not source.file.lower().endswith(SUFFIXES):
            return False
        return not is_part or self._reads_template(source)

    def _add_problem(self, problem: Problem, source: Source, *, is_part: bool) -> None:
        """Scan text that cannot be parsed as a template if that is allowed, or else report it."""
        is_allowed = (problem.is_template or is_part) and self._reads_template(source)
        is_strict = source.named and not self._templates
        is_template = is_allowed or self._finder.is_unrendered(problem, replace(source, named=is_strict))
        if problem.source is None or not is_template:
            self._finder.add_error(problem, source)
            return
        self.report.objects += 1
        advice = "; for a definite answer: lab scan --helm CHART -f values.yaml"
        self._add_template(problem.source, source.file, advice)
        if is_part or not RELEVANT.search(source.text):
            self._finder.skip_text(problem.source.text, source)
        else:
            self._finder.skip_template_text(problem.source.text, source)

    def _reads_template(self, source: Source) -> bool:
        return self._templates or self._finder.is_chart_template(source)

    def add_chart(self, chart: str, values: Sequence[ValuesFile]) -> None:
        """Render a Helm chart and scan the output."""
        named = NamedChart(chart, values, self._minors, self._selection)
        if named.refusal:
            self.report.account.add(Unjudged(Gap.PARTLY_READ, chart, error=named.refusal))
        file = f"{HELM}{chart}"
        self._named[file] = named
        self._named_paths.update(map(os.path.realpath, [chart, *(entry.path for entry in values)]))
        self._finder.scopes.origins.add_named(file)
        self.add_source(Source.from_file(named.manifests, file))
        command = self.report.account.format_chart_command(chart, ["VALUES.yaml"], is_named=True)
        for entry in named.output.list_gaps(command):
            self.report.account.add(entry)

    def add_cluster(self, cluster: ClusterReader) -> None:
        # The cluster's version and policy do not apply to manifests.
        self._pods.resolve()
        self.report.live = True
        self.report.flags = tuple(cluster.flags)
        try:
            self.report.minor = parse_minor(cluster.get_version())
            ranges = cluster.list_limit_ranges()
        except KubectlError as error:
            self.report.account.add_error("cluster", None, str(error))
            return
        self._pods.cluster_ranges = {name: list(entries) for name, entries in ranges.items()}
        self.report.cured = 34 <= self.report.minor <= 36 and cluster.has_policy(POLICY, self.report.minor)
        for item in cluster.list_items():
            if isinstance(item, Unjudged):
                self.report.account.add(item)
                continue
            namespace = str(get_mapping(item.value, "metadata").get("namespace"))
            context = tuple(ranges.get(namespace, ()))
            owners = cluster.get_owners(item.value)
            self._add_item(item, context, live=True, owners=owners)

    def finish(self, *, is_final: bool = True) -> Report:
        """Apply the LimitRanges and GitLab Runner versions from all inputs, and return the report."""
        self.report.diagnoses = self._pods.finish()
        rendering = self._finder.rendering
        if rendering:
            trials = list_trials(self._finder.list_unplaced_values(), self._finder.reader.charts, self._finder.listing)
            for gap in rendering.try_values(trials):
                self.report.account.add(gap)
        if rendering or self._named:
            scans = scan_values_files(rendering.other_renderings, self._selection) if rendering else []
            RenderedFindings(self._finder, self.report, self._named).complete(self._plain, scans)
        if is_final:
            self.report.diagnoses = [
                mark_possible_if_unapplied(entry, self._finder, self.report.minor) for entry in self.report.diagnoses
            ]
        self.report.runners = len(self._pods.gitlab.runners)
        # A LimitRange matters only next to pod-level resources.
        if self.report.diagnoses and self._finder.scopes.objects:
            for place in self._pods.places:
                self._finder.place(*place)
            self._finder.skip_context()
        self.report.account.discard(lambda entry: not self._may_hide_findings(entry))
        gaps = self.report.account.unevaluated
        self.report.unseen = [gap for gap in gaps if is_unseen(gap, self._selection, accepts_templates=self._templates)]
        return self.report

    def _may_hide_findings(self, entry: Unjudged) -> bool:
        """Return whether input that the finder did not evaluate matters to a scan."""
        if entry.gap is Gap.ADMISSION or self._pods.gitlab.has_evaluated(entry):
            return False
        if entry.gap is Gap.SCOPE:
            return entry.subject is not None and entry.subject.kind == "LimitRange"
        if entry.noun == CHART or entry.is_deployed or entry.gap is Gap.VALUES_UNUSED:
            return os.path.realpath(entry.file) not in self._named_paths
        return True

    def _unless_runners(
        self,
        text: SourceText,
        file: str,
        objects: Iterable[Document],
        namespace: str | None = None,
        parent: Item | None = None,
    ) -> Iterable[Document]:
        """Return the ``objects`` of a text. If it is a runner configuration, record its runners instead."""
        if not may_configure_runners(text.text, file):
            # Other TOML has nothing to do with Kubernetes.
            return () if is_toml(file) else objects
        parsed = list(objects)
        if not all(isinstance(entry, Problem) for entry in parsed):
            return parsed
        runners = list(read_runners(text, file, namespace, list(_walk_parents(parent))))
        if not is_toml(file) and _is_likely_yaml(parsed, runners):
            return parsed
        if runners and parent is None:
            self.report.objects += 1
        for entry in runners:
            if isinstance(entry, Runner):
                self._pods.gitlab.runners.append(entry)
            else:
                self.report.account.add(describe_problem(entry))
        return ()

    def _add_object(self, document: ObjectPart | Item, source: Source) -> None:
        """Scan a document of a file, and account for what that leaves open."""
        item = get_item(document)
        if not self._finder.scopes.is_selected(item.file, get_namespace(item.value)):
            self.report.other_namespaces += 1
            return
        before = self._pods.count + len(self._pods.gitlab.runners)
        matches = self._add_item(item)
        is_evaluated = self._pods.count + len(self._pods.gitlab.runners) > before
        for workload in self._finder.account_for(document, source, matches, is_evaluated=is_evaluated):
            if not _is_written(workload):
                continue
            for error in find_field_errors(workload.spec):
                line = item.line((*workload.path, *error.path))
                self._finder.add_field(item, line, error.text)

    def _add_item(self, item: Item, context: tuple[ContextObject, ...] = (), **options: Any) -> list[Workload]:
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
                    self._pods.add_workload(workload, namespace, **options)
                else:
                    path, text = match
                    self._add_embedded(item, path, text, namespace)
        except UsageError as error:
            self.report.account.add_error(item.file, item.line(), str(error))
        return workloads

    def _add_embedded(self, item: Item, path: KeyPath, text: str, namespace: str | None) -> None:
        """Scan a string in an object, which may be a runner configuration, a manifest, a script or a template."""
        if not EMBEDDED.search(text):
            return
        embedded = item.extract(path, text)
        documents = read(embedded, item.file, item, path)
        for entry in self._unless_runners(embedded, item.file, documents, namespace, item):
            if isinstance(entry, Item):
                if self._finder.scopes.is_selected(entry.file, get_namespace(entry.value)):
                    self._add_item(entry)
            elif isinstance(entry, Problem) and entry.source is not None:
                self._add_template(entry.source, item.file, namespace=namespace, inside=format_title(item.value))

    def _add_template(self, text: SourceText, file: str, advice: str = "", **place: Any) -> None:
        for hit in diagnose_template(text, file):
            self._pods.add(replace(hit, note=f"{hit.note}{advice}", **place))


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
