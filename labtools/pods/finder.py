"""Derive the workloads from the objects of an input, and account for all that may lead to further pods.

Every file and object is evaluated, has no sign of a pod, or has an entry in the account.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

from lab.core.model import UsageError
from lab.core.version import parse_minor
from lab.manifest.podspecs import search
from lab.manifest.read import (
    SUFFIXES,
    Item,
    Problem,
    identify_file,
    read,
)
from lab.manifest.workloads import NAMESPACED_KINDS, Workload, get_mapping, get_namespace, is_built_in
from lab.rules.validation import find_structure_error
from labtools import fragments
from labtools.gitops.repositories import GitSource, Repositories
from labtools.helm import charts
from labtools.helm.actions import explains_error
from labtools.helm.documents import may_contain_pod
from labtools.pods.fields import find_unknown_fields
from labtools.pods.recorder import Recorder, describe_problem
from labtools.pods.scope import Placement, Scopes
from labtools.reader.listing import is_manifest, may_create_pods
from labtools.reader.parts import ObjectPart
from labtools.reader.sources import Document, Source, get_item
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.account import InputAccount
from labtools.unjudged.exclusions import format_exclusion
from labtools.unjudged.gaps import Gap, Unjudged
lazy from labtools.pods import outputs
lazy from labtools.pods.outputs import RenderedInput, RenderedUnit, Served


class PodFinder:
    """The workloads of an input. ``extra_kinds`` are kept as their context.

    Rendered output replaces charts and kustomizations. Helm renders for ``versions`` such as ``1.36.0``, unless the
    renderings that were ``served`` to the API servers have that minor version.
    """

    def __init__(
        self,
        reader: InputReader | None = None,
        subcommand: str = "why",
        extra_kinds: Iterable[str] = (),
        *,
        versions: Iterable[str] = (),
        served: Served | None = None,
    ) -> None:
        self._reader = reader = reader or InputReader(InputSelection())
        self.listing = reader.listing
        self.exclusions = self.listing.exclusions
        self.account = InputAccount(self.exclusions.paths, dict.fromkeys(self.listing.unreadable))
        self.charts = reader.known_charts
        self._repositories = Repositories(self.listing.paths)
        self._sources: list[tuple[Item, list[GitSource]]] = []
        self._kustomizations = reader.kustomizations
        self.scopes = Scopes(self._kustomizations, reader.selection.namespace, extra_kinds, self.listing.paths)
        self.rendering: RenderedInput | None = None
        if reader.selection.renders:
            releases = {parse_minor(version): version for version in versions}
            self.rendering = outputs.RenderedInput(reader, releases, served or {})
            for unit in self.rendering.units:
                self.scopes.add_unit(unit.root, unit.workload_files, is_chart=unit.is_chart)
        self.recorder = Recorder(subcommand, reader, self.rendering, self.scopes, self.account)
        if self.rendering and subcommand != "scan":
            self.account.other_values = list(self.rendering.other_values)
        self._broken_templates: set[tuple[str, Gap]] = set()
        self._count = 0
        self._reached: set[str] = set()
        self._has_pod_without_namespace = False

    def open(self) -> Iterator[Source]:
        """Yield the text files and the rendered output, and record the rest."""
        yield from self._open_rendered()
        for listed in self.listing.files.values():
            if not self._is_replaced(listed.path, is_named=listed.named):
                yield from self._account_for_file(self._reader.open(listed))
        for folder in self._reader.list_unentered(lambda file: not self._is_replaced(file) and may_create_pods(file)):
            self.recorder.add_folder(folder)
        for root in list(self._kustomizations.incomplete):
            self.recorder.add_kustomization(root)
        # The sources come last, because their GitRepository may have come after them.
        for item, sources in self._sources:
            if gap := self._repositories.find_gap(sources, item.file):
                self.recorder.add_object(item, gap)
        self.account.discard(lambda entry: entry.gap is Gap.COMPONENT and self._repositories.is_component(entry.file))
        self.recorder.update_releases(self._repositories.find_namespaces)

    def _account_for_file(self, opened: Source | Unjudged | None) -> Iterator[Source]:
        """Yield the text of a file, or record why it has none."""
        if isinstance(opened, Source):
            if os.path.basename(opened.file) == charts.CHART_FILE:
                self.recorder.add_file(opened.file, Gap.TEMPLATE)
            yield opened
        elif opened and opened.gap is Gap.OTHER_FORMAT:
            self.recorder.add_file(opened.file, opened.gap)
        elif opened:
            self.account.add(replace(opened, gap=Gap.UNREADABLE) if opened.gap is Gap.EMPTY else opened)

    def _open_rendered(self) -> Iterator[Source]:
        units = self.rendering.units if self.rendering else []
        for unit in units:
            if unit.failure and unit.is_chart:
                self.recorder.add_chart(unit.root)
            elif unit.failure:
                self.recorder.add_kustomization(unit.root)
            yield from chain.from_iterable(unit.outputs.values())
            if unit.chart:
                for entry in unit.chart.list_gaps(self.recorder.format_rendering(unit.root, "--values=VALUES.yaml")):
                    if self.has_template(unit.root, entry.file):
                        self.account.add(entry)

    def has_template(self, chart: str, file: str) -> bool:
        """Return whether a file of a chart is in the input, which may be only a part of that chart."""
        return self.listing.has(os.path.join(chart, charts.CHART_FILE)) or self.listing.has(file)

    def find_unapplied(self, file: str, kind: str | None, name: str) -> str | None:
        """Return a kustomization or a source that may add requests to an object of a file, and was not applied."""
        return self._kustomizations.find_unapplied(file, kind, name) or self._repositories.find_customizer(file)

    def _is_replaced(self, path: str, *, is_named: bool = False) -> bool:
        return self.rendering is not None and self.rendering.is_replaced(path, is_named=is_named)

    def _find_origin(self, file: str) -> RenderedUnit | None:
        return self.rendering.find_origin(file) if self.rendering else None

    def skip_text(self, text: str, file: str) -> bool:
        """Record text that is not parsed, if it may create pods. Return whether it is recorded as a template."""
        if fragments.is_documentation(file) and not self._is_named(file):
            return False
        if not fragments.has_sign_of_pods(text):
            return False
        if fragments.is_test(file) and not self._is_named(file):
            self.account.add(Unjudged(Gap.TEST, file))
        elif fragments.is_source_code(file, text) or fragments.is_test(file):
            self.recorder.add_file(file, Gap.CODE)
        elif not file.lower().endswith(SUFFIXES) and not file.endswith(".jsonnet") and _is_plain_manifest(text):
            self.recorder.add_file(file, Gap.NOT_ENTERED)
        else:
            self.recorder.add_file(file, Gap.TEMPLATE)
            return True
        return False

    def _is_named(self, file: str) -> bool:
        listed = self.listing.files.get(identify_file(file))
        return listed is not None and listed.named

    def skip_scalars(self, text: str, file: str) -> None:
        """Record YAML without any mapping. Much code is valid as one long scalar."""
        self.skip_text(re.sub(r"(?m)^[ \t]*#.*", "", text), file)

    def skip_template_text(self, text: str, file: str) -> None:
        """Record a part of a file that is a template, unless it can neither contain nor change a pod."""
        if self.is_chart_template(file) or may_contain_pod(text) or _may_change_pod(text):
            self.recorder.add_file(file, Gap.TEMPLATE)

    def is_unrendered(self, problem: Problem, source: Source) -> bool:
        """Return whether a syntax error only shows that a file is a template. Outside of charts, not in a named one."""
        if problem.is_template and self.is_chart_template(source.file):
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
                self.recorder.add_file(source.file, Gap.TEMPLATE)
        elif not source.named:
            entry = replace(entry, error=f"{entry.error}; to skip it, add {format_exclusion(source.file)}")
        if problem.is_template:
            if (entry.file, entry.gap) in self._broken_templates:
                return
            self._broken_templates.add((entry.file, entry.gap))
        self.account.add(entry)

    def is_chart_template(self, file: str) -> bool:
        """Return whether a file is a template that Helm has yet to render."""
        return not self._find_origin(file) and self.charts.is_template(file)

    def stream(self) -> Iterator[Workload]:
        """Yield the numbered workloads of all manifests. Pass each to :meth:`place` once all were read."""
        for source in self.open():
            is_expected = source.named or is_manifest(source.file)
            if not is_expected or source.file.lower().endswith((".tf", ".toml")):
                self.skip_text(source.text, source.file)
                continue
            document = None
            for document in source.read():
                yield from self.derive(document, source)
            if document is None:
                self.skip_scalars(source.text, source.file)

    def derive(self, document: Document, source: Source) -> Iterator[Workload]:
        """Yield the complete workloads of a document, and account for the rest of it."""
        if isinstance(document, Problem):
            if document.source and self.is_unrendered(document, source):
                self.skip_template_text(document.source.text, source.file)
            else:
                self.add_error(document, source)
            return
        item = get_item(document)
        try:
            matches = [match for match in search(item) if isinstance(match, Workload)]
        except UsageError as error:
            self.account.add_error(item.file, item.first_line, str(error))
            return
        for workload in self.account_for(document, matches):
            if message := find_structure_error(workload.spec):
                self.account.add_error(*workload.location, f"{workload.title}: {message}")
            else:
                self._count += 1
                yield replace(workload, number=self._count, minors=source.minors)

    def account_for(
        self, document: ObjectPart | Item, matches: Sequence[Workload], *, is_evaluated: bool = False
    ) -> list[Workload]:
        """Return the complete workloads among a document's matches, and record whatever else it may lead to.

        Only an object has any. ``is_evaluated`` means that the caller has evaluated partial or embedded pod specs.
        """
        item = get_item(document)
        obj = item.value
        kind = _get_kind(item)
        is_rendered = self._find_origin(item.file) is not None
        if not is_rendered and (folder := self._kustomizations.find_owner(item.file)):
            if matches or fragments.mentions_pods(obj):
                for root in self._kustomizations.list_roots(folder):
                    self.recorder.add_kustomization(root)
            return []
        if kind == "GitRepository":
            self._repositories.add(obj)
        elif kind is None and fragments.is_api_description(obj):
            return []
        elif kind is None and fragments.is_chart_test(obj) and not self._is_named(item.file):
            if fragments.mentions_pods(obj):
                self.account.add(Unjudged(Gap.TEST, item.file))
            return []
        is_context = self.scopes.add(item, kind)
        if kind == "Pod" and _is_stored_pod(matches):
            # An API server has validated it, and a cluster has many.
            return list(matches)
        if not matches and fragments.affects_admission(obj, kind):
            self.recorder.add_object(item, Gap.ADMISSION)
            return []
        whole = []
        if isinstance(document, ObjectPart) and kind not in fragments.HELM_RELEASE_KINDS:
            whole = [match for match in matches if not fragments.is_patch(match)]
        unknown = list(find_unknown_fields(obj, kind))
        # `lab why` and `lab try` reject such a workload instead.
        if is_evaluated or not whole:
            for path, message in unknown:
                self.recorder.add_field(item, item.line(path), message)
        sources = self._repositories.add_sources(obj, item.file)
        if kind in fragments.HELM_RELEASE_KINDS:
            self.recorder.add_release(item)
        elif not is_context and not unknown:
            has_patches = len(whole) < len(matches)
            is_fragment = has_patches or (not matches and fragments.mentions_pods(obj))
            if is_fragment:
                self._skip_fragment(item, is_rendered=is_rendered, is_evaluated=is_evaluated)
            if (is_evaluated or not is_fragment) and sources:
                self._sources.append((item, sources))
        if whole or is_context:
            self._skip_patching_kustomizations(item, kind)
        if not unknown:
            return whole
        errors = tuple(message for _, message in unknown)
        return [replace(match, errors=errors) for match in whole]

    def _skip_fragment(self, item: Item, *, is_rendered: bool, is_evaluated: bool) -> None:
        """Record an object that leads to pods without describing them completely."""
        may_be_values = "apiVersion" not in item.value and not is_rendered
        if may_be_values and self.charts.find(os.path.dirname(item.file)):
            self.recorder.add_file(item.file, Gap.TEMPLATE)
        elif not is_evaluated:
            reason = Gap.TEMPLATE if is_built_in(item.value) else Gap.CUSTOM
            self.recorder.add_object(item, reason)

    def _skip_patching_kustomizations(self, item: Item, kind: str | None) -> None:
        for inclusion in self._kustomizations.find_inclusions(item.file):
            if not inclusion.patches:
                continue
            name = str(get_mapping(item.value, "metadata").get("name"))
            if any(patch.matches(kind, name) for patch in inclusion.patches):
                self.recorder.add_kustomization(inclusion.root)

    def place(self, file: str, namespace: str | None, kind: str | None = None, name: str = "") -> list[Placement]:
        """Return the placements of a workload, and remember which objects reach it."""
        placements = self.scopes.place(file, namespace, kind, name)
        for placement in placements:
            self._reached.update(obj.key for obj in placement.context)
            if placement.namespace is None:
                self._has_pod_without_namespace = True
        return placements

    def skip_context(self, unapplied: Iterable[str] = (), command: str = "") -> None:
        """After :meth:`place`, record the objects whose pods are unclear, and those of kinds that are not applied."""
        for obj in self.scopes.objects:
            if obj.key in self._reached:
                if obj["kind"] in unapplied:
                    self.recorder.add_context(obj, Gap.ADMISSION, command)
            elif obj["kind"] in NAMESPACED_KINDS and self.scopes.is_selected(obj.file, get_namespace(obj)):
                inclusions = self._kustomizations.find_inclusions(obj.file)
                has_namespace = get_namespace(obj) or all(inclusion.namespace for inclusion in inclusions)
                if self._has_pod_without_namespace or not has_namespace:
                    self.recorder.add_context(obj, Gap.SCOPE)


def _get_kind(item: Item) -> str | None:
    kind = item.value.get("kind") or item.kind
    return kind if isinstance(kind, str) else None


def _is_stored_pod(matches: Sequence[Workload]) -> bool:
    return len(matches) == 1 and matches[0].is_stored and "containers" in matches[0].spec


def _may_change_pod(text: str) -> bool:
    return any(kind in text for kind in NAMESPACED_KINDS)


def _is_plain_manifest(text: str) -> bool:
    if "apiVersion" not in text:
        return False
    return all(isinstance(item, Item) and "kind" in item.value for item in read(text, ""))
