"""Derive the workloads from the parts of an input, and account for all that may lead to further pods.

Every file and object is evaluated, has no sign of a pod, or has an entry in the account.
"""

import os
import re
import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from lab.core.model import UsageError
from lab.core.version import parse_minor
from lab.manifest.podspecs import search
from lab.manifest.read import SUFFIXES, Item, Problem, format_argument, quote_argument, read
from lab.manifest.workloads import (
    NAMESPACED_KINDS,
    ContextObject,
    Title,
    Workload,
    get_mapping,
    get_namespace,
    is_built_in,
)
from lab.rules.validation import find_structure_error
from labtools import fragments
from labtools.gitops.repositories import GitSource, Repositories
from labtools.helm import charts
from labtools.helm.actions import explains_error
from labtools.helm.documents import may_contain_pod
from labtools.pods.fields import find_unknown_fields
from labtools.pods.scope import Placement, Scopes
from labtools.reader.empty_blocks import is_empty_block
from labtools.reader.parts import ObjectPart, Role
from labtools.reader.sources import Document, Source, get_item
from labtools.reader.stream import InputPart, Renderable, read_parts
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import TEMPLATE, VALUES_FILE, Gap, Unjudged
lazy from labtools.pods.outputs import RenderedInput, RenderingPlan, Served

_NOUNS = {Gap.RELEASE: "Helm release", Gap.GIT_SOURCE: "source", Gap.FIELD: "field"}


class PodFinder:
    """The workloads of an input. ``extra_kinds`` are kept as their context.

    Rendered output replaces charts and kustomizations. Helm renders for ``versions`` such as ``1.36.0``, unless the
    renderings that were ``served`` to the API servers have that minor version. Only `lab try` has kept the ``parts``.
    """

    def __init__(
        self,
        reader: InputReader | None = None,
        subcommand: str = "why",
        extra_kinds: Iterable[str] = (),
        *,
        versions: Iterable[str] = (),
        served: Served | None = None,
        parts: Iterable[InputPart] | None = None,
    ) -> None:
        self.reader = reader = reader or InputReader(InputSelection())
        self.listing = reader.listing
        self.exclusions = self.listing.exclusions
        self.account = InputAccount(self.exclusions.paths, f"lab {subcommand}", _list_flags(reader.selection))
        self.charts = reader.known_charts
        self.scopes = Scopes(reader.kustomizations, reader.selection.namespace, extra_kinds, self.listing.paths)
        self.rendering: RenderedInput | None = None
        self._parts = read_parts(reader) if parts is None else parts
        self._releases = {parse_minor(version): version for version in versions}
        self._served = served
        self._tries_values = subcommand == "scan"
        self._repositories = Repositories(self.listing.paths)
        self._sources: list[tuple[Item, list[GitSource]]] = []
        self._kustomizations = reader.kustomizations
        self._broken_templates: set[tuple[str, Gap]] = set()
        self._fragments: dict[str, bool] = {}
        """The files with a document that has no kind, and whether one of those has an empty ``resources``."""
        self._count = 0
        self._reached: set[str] = set()
        self._has_pod_without_namespace = False

    def open(self) -> Iterator[Source]:
        """Yield the rendered output and the texts for which it does not stand. Record the other parts."""
        for part in self._parts:
            match part:
                case Renderable():
                    yield from self._open_rendered(part)
                case Unjudged():
                    self._add_gap(part)
                case Source() if part.is_replaced or (self.rendering and self.rendering.has_chart(part.chart)):
                    pass
                case Source(excerpts=[], unjudged=Unjudged(Gap.OTHER_FORMAT) as archive):
                    self._add_file(part, archive)
                case Source(excerpts=[], unjudged=Unjudged() as gap):
                    self.account.add(gap)
                case Source():
                    yield part
        # The sources come last, because their GitRepository may have come after them.
        for item, sources in self._sources:
            if not self._repositories.is_shown(sources, item.file):
                self._add_object(item, Gap.GIT_SOURCE)

    def _open_rendered(self, renderable: Renderable) -> Iterator[Source]:
        plan = RenderingPlan(releases=self._releases, served=self._served, tries_values=self._tries_values)
        self.rendering = RenderedInput(self.reader, renderable, plan)
        for gap in self.rendering.gaps:
            self.account.add(gap)
        for file in () if self._tries_values else chain.from_iterable(self.reader.charts.other_values.values()):
            command = self._format_command(self.account.program, "-f", file)
            self.account.add(Unjudged(Gap.OTHER_VALUES, file, VALUES_FILE, command=command))
        for unit in self.rendering.units:
            self.scopes.add_unit(unit.root, unit.workload_files, is_chart=unit.chart is not None)
            yield from chain.from_iterable(unit.outputs.values())
            command = self.account.format_chart_command(unit.root, ["FILE"])
            for entry in unit.chart.list_gaps(command) if unit.chart else ():
                if self.has_template(unit.root, entry.file):
                    self.account.add(entry)

    def _format_command(self, program: str, *flags: str) -> str:
        """Return a command for the same input."""
        selection = self.reader.selection
        arguments = [*map(format_argument, self.listing.paths), *flags]
        if selection.namespace:
            arguments += ["-n", selection.namespace]
        if selection.renders:
            arguments.append("--render")
        return f"{program} {shlex.join(arguments)}"

    def _add_gap(self, gap: Unjudged) -> None:
        """Record a gap of the reader. An overlay has the pods of its base, and values files are named separately."""
        if gap.gap is Gap.BUILD_FAILED and self._kustomizations.needs_flags(gap.file):
            gap = replace(gap, command=f"{self._kustomizations.format_build(gap.file)} | {self.account.program} -")
        if gap.gap is not Gap.INCOMPLETE_BASE and gap.noun != VALUES_FILE:
            self.account.add(gap)

    def _add_file(self, source: Source, entry: Unjudged) -> None:
        """Record a file, unless the output or the gap of a chart or a kustomization stands for it."""
        if source.role is not Role.UNRENDERED:
            self.account.add(entry)

    def _add_object(self, item: Item, gap: Gap) -> None:
        """Record an object that may create, change or reject pods, unless it is in another namespace."""
        if self.scopes.is_selected(item.file, get_namespace(item.value)):
            command = self._format_command("lab try", "--live") if gap is Gap.ADMISSION else ""
            self.account.add(replace(_describe_object(item, gap), command=command))

    def add_field(self, item: Item, line: int | None, message: str) -> None:
        entry = _describe_object(item, Gap.FIELD)
        command = f"lab check {quote_argument(item.file) if os.path.isfile(item.file) else '-'}"
        self.account.add(replace(entry, line=line, title=f"{entry.title}: {message}", command=command))

    def has_template(self, chart: str, file: str) -> bool:
        """Return whether a file of a chart is in the input, which may be only a part of that chart."""
        return self.listing.has(os.path.join(chart, charts.CHART_FILE)) or self.listing.has(file)

    def find_unapplied(self, file: str, kind: str | None, name: str) -> str | None:
        """Return a kustomization or a source that may add requests to an object of a file, and was not applied."""
        return self._kustomizations.find_unapplied(file, kind, name) or self._repositories.find_customizer(file)

    def list_unplaced_values(self) -> list[str]:
        """Return the possible values outside any chart that have an empty block, or that an Application names."""
        files = [file for file, has_block in self._fragments.items() if has_block or self._repositories.names(file)]
        return [os.path.normpath(file) for file in files if self.charts.find(os.path.dirname(file)) is None]

    def skip_text(self, text: str, source: Source) -> bool:
        """Record text that is not parsed, if it may create pods. Return whether it may be a template."""
        entry = source.unjudged or Unjudged(Gap.TEMPLATE, source.file)
        if entry.gap is Gap.NO_OBJECT or not fragments.has_sign_of_pods(text):
            return False
        may_be_template = entry.gap in (Gap.TEMPLATE, Gap.OTHER_FORMAT)
        if may_be_template and not source.file.lower().endswith((*SUFFIXES, ".jsonnet")) and _is_plain_manifest(text):
            self._add_file(source, replace(entry, gap=Gap.NOT_ENTERED))
            return False
        self._add_file(source, entry)
        return may_be_template

    def skip_scalars(self, source: Source) -> None:
        """Record YAML without any mapping. Much code is valid as one long scalar."""
        self.skip_text(re.sub(r"(?m)^[ \t]*#.*", "", source.text), source)

    def skip_template_text(self, text: str, source: Source) -> None:
        """Record a part of a file that is a template, unless it can neither contain nor change a pod."""
        if may_contain_pod(text) or _may_change_pod(text):
            self._add_file(source, Unjudged(Gap.TEMPLATE, source.file))

    def is_unrendered(self, problem: Problem, source: Source) -> bool:
        """Return whether a syntax error only shows that a file is a template. Outside of charts, not in a named one."""
        if problem.is_template and self.is_chart_template(source):
            return True
        if source.named or problem.source is None or not fragments.RELEVANT.search(source.text):
            return False
        return explains_error(problem.source, problem.line)

    def add_error(self, problem: Problem, source: Source) -> None:
        """Record a syntax error. A template has one in most documents, so only its first is kept."""
        document = problem.source.text if problem.source else source.text
        is_relevant = fragments.RELEVANT.search(source.text) is not None
        may_have_pod = is_relevant and (fragments.has_sign_of_pods(document) or may_contain_pod(document))
        entry = describe_problem(problem)
        if not (source.named or may_have_pod):
            entry = replace(entry, gap=Gap.NO_OBJECT)
            if is_relevant and _may_change_pod(document):
                self._add_file(source, Unjudged(Gap.TEMPLATE, source.file))
        elif not source.named:
            exclusion = self.exclusions.format_flag(source.file)
            entry = replace(entry, error=f"{entry.error}; if you never deploy it, add {exclusion}")
        if problem.is_template:
            if (entry.file, entry.gap) in self._broken_templates:
                return
            self._broken_templates.add((entry.file, entry.gap))
        self.account.add(entry)

    def is_chart_template(self, source: Source) -> bool:
        return not source.unit.is_rendered and self.charts.is_template(source.file)

    def stream(self) -> Iterator[Workload]:
        """Yield the numbered workloads of all manifests. Pass each to :meth:`place` once all were read."""
        for source in self.open():
            if source.unjudged or source.file.lower().endswith(".toml"):
                self.skip_text(source.text, source)
                continue
            document = None
            for document in source.read():
                yield from self.derive(document, source)
            if document is None:
                self.skip_scalars(source)

    def derive(self, document: Document, source: Source) -> Iterator[Workload]:
        """Yield the complete workloads of a document, and account for the rest of it."""
        if isinstance(document, Problem):
            if document.source and self.is_unrendered(document, source):
                self.skip_template_text(document.source.text, source)
            else:
                self.add_error(document, source)
            return
        item = get_item(document)
        try:
            matches = [match for match in search(item) if isinstance(match, Workload)]
        except UsageError as error:
            self.account.add_error(item.file, item.first_line, str(error))
            return
        for workload in self.account_for(document, source, matches):
            if message := find_structure_error(workload.spec):
                self.account.add_error(*workload.location, f"{workload.title}: {message}")
            else:
                self._count += 1
                yield replace(workload, number=self._count, minors=source.minors)

    def account_for(
        self, document: ObjectPart | Item, source: Source, matches: Sequence[Workload], *, is_evaluated: bool = False
    ) -> list[Workload]:
        """Return the complete workloads among a document's matches, and record whatever else it may lead to.

        Only an object has any. ``is_evaluated`` means that the caller has evaluated partial or embedded pod specs.
        """
        item = get_item(document)
        obj = item.value
        kind = _get_kind(item)
        if not source.unit.is_rendered and self._kustomizations.find_owner(item.file):
            return []
        if kind == "GitRepository":
            self._repositories.add(obj)
        elif kind is None and fragments.is_api_description(obj):
            return []
        elif kind is None and fragments.is_chart_test(obj) and not source.named:
            if fragments.mentions_pods(obj):
                self.account.add(Unjudged(Gap.TEST, item.file))
            return []
        elif kind is None and not source.unit.is_rendered:
            self._fragments[item.file] = self._fragments.get(item.file) or _has_empty_block(obj)
        is_context = self.scopes.add(item, kind)
        if kind == "Pod" and _is_stored_pod(matches):
            # An API server has validated it, and a cluster has many.
            return list(matches)
        if not matches and fragments.affects_admission(obj, kind):
            self._add_object(item, Gap.ADMISSION)
            return []
        whole = []
        if isinstance(document, ObjectPart) and kind not in fragments.HELM_RELEASE_KINDS:
            whole = [match for match in matches if not fragments.is_patch(match)]
        unknown = list(find_unknown_fields(obj, kind))
        # `lab why` and `lab try` reject such a workload instead.
        if is_evaluated or not whole:
            for path, message in unknown:
                self.add_field(item, item.line(path), message)
        sources = self._repositories.add_sources(obj, item.file)
        if kind in fragments.HELM_RELEASE_KINDS:
            self._add_object(item, Gap.RELEASE)
        elif not is_context and not unknown:
            has_patches = len(whole) < len(matches)
            is_fragment = has_patches or (not matches and fragments.mentions_pods(obj))
            if is_fragment and not is_evaluated and source.role is not Role.UNRENDERED:
                self._add_object(item, Gap.FRAGMENT if is_built_in(obj) else Gap.CUSTOM)
            if (is_evaluated or not is_fragment) and sources:
                self._sources.append((item, sources))
        if not unknown:
            return whole
        errors = tuple(message for _, message in unknown)
        return [replace(match, errors=errors) for match in whole]

    def place(self, file: str, namespace: str | None, kind: str | None = None, name: str = "") -> list[Placement]:
        """Return the placements of a workload, and remember which objects reach it."""
        placements = self.scopes.place(file, namespace, kind, name)
        for placement in placements:
            self._reached.update(obj.key for obj in placement.context)
            if placement.namespace is None:
                self._has_pod_without_namespace = True
        return placements

    def skip_context(self, unapplied: Iterable[str] = ()) -> None:
        """After :meth:`place`, record the objects whose pods are unclear, and those of kinds that are not applied."""
        for obj in self.scopes.objects:
            if obj.key in self._reached:
                if obj["kind"] in unapplied:
                    command = self._format_command("lab try")
                    self.account.add(replace(_describe_context(obj, Gap.ADMISSION), command=command))
            elif obj["kind"] in NAMESPACED_KINDS and self.scopes.is_selected(obj.file, get_namespace(obj)):
                inclusions = self._kustomizations.find_inclusions(obj.file)
                has_namespace = get_namespace(obj) or all(inclusion.namespace for inclusion in inclusions)
                if self._has_pod_without_namespace or not has_namespace:
                    self.account.add(_describe_context(obj, Gap.SCOPE))


def _list_flags(selection: InputSelection) -> list[str]:
    flags = ["-n", selection.namespace] if selection.namespace else []
    return [*flags, "--download"] if selection.downloader else flags


def describe_problem(problem: Problem) -> Unjudged:
    """Return the entry for an error of a parser."""
    noun = TEMPLATE if problem.is_template else "file"
    return Unjudged(Gap.UNREADABLE, problem.file, noun, problem.text, line=problem.line)


def _describe_object(item: Item, gap: Gap) -> Unjudged:
    obj = item.value
    subject = Title(str(obj.get("kind") or ""), str(get_mapping(obj, "metadata").get("name") or ""))
    title = str(subject).strip()
    missing = [key for key in ("apiVersion", "kind") if key not in obj]
    if missing and "spec" in obj:
        title = f"{title or 'an object'} has no `{missing[0]}`"
    noun = _NOUNS.get(gap, "object") if title else "file"
    return Unjudged(
        gap, item.file, noun, line=item.first_line, title=title, namespace=get_namespace(obj), subject=subject
    )


def _describe_context(obj: ContextObject, gap: Gap) -> Unjudged:
    return replace(_describe_object(Item(value=obj, file=obj.file), gap), line=obj.line, title=obj.title)


def _get_kind(item: Item) -> str | None:
    kind = item.value.get("kind") or item.kind
    return kind if isinstance(kind, str) else None


def _is_stored_pod(matches: Sequence[Workload]) -> bool:
    return len(matches) == 1 and matches[0].is_stored and "containers" in matches[0].spec


def _has_empty_block(value: object) -> bool:
    return any(is_empty_block(node.get("resources")) for node in fragments.walk_mappings(value))


def _may_change_pod(text: str) -> bool:
    return any(kind in text for kind in NAMESPACED_KINDS)


def _is_plain_manifest(text: str) -> bool:
    return "apiVersion" in text and all(isinstance(item, Item) and "kind" in item.value for item in read(text, ""))
