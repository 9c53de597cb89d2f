"""Turn the arguments of a command into parts, one at a time. Every command filters this stream.

For this folder::

    deploy/
      base/       kustomization.yaml, web.yaml
      prod/       kustomization.yaml, which includes ../base
      shop/       Chart.yaml, values.yaml, values-prod.yaml, templates/api.yaml
      lost/       kustomization.yaml, which names a missing file
      edge.yaml
      config.toml

the stream of a command that renders has

* one ``Renderable``, with the chart ``shop`` and its two sets of values, and the output of ``prod``;
* an ``Unjudged`` for ``lost``;
* a ``Source`` for each file, with its text and its role. It yields objects, other mappings and syntax errors.

:mod:`.kept` collects the objects for the API servers, and :mod:`labtools.pods.finder` derives the workloads.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.texts import UnreadableText, format_file_name, is_binary
from lab.manifest.read import SUFFIXES, find_files, is_special_file
from labtools import fragments
from labtools.helm.chart import is_packed_chart
from labtools.kustomize.kustomizations import NAMES
from labtools.reader.build_parts import Builds, BuiltSource
from labtools.reader.chart_files import is_plain_workload
from labtools.reader.charts import ChartInput
from labtools.reader.listing import ListedFile, is_manifest
from labtools.reader.objects import has_object
from labtools.reader.parts import DeployedUnit, Role
from labtools.reader.sources import Excerpt, Source
from labtools.reader.walk import STDIN, InputReader
from labtools.unjudged.gaps import ARCHIVE, CHART, Gap, Unjudged

_ARCHIVES = (".tgz", ".tar", ".zip", ".gz", ".bz2", ".xz", ".zst")
_GENERATORS = (".jsonnet", ".libsonnet", ".tf")
_TEMPLATES = (".gotmpl", ".j2", ".jinja", ".jinja2", ".template", ".tftpl", ".tmpl", ".tpl")


@dataclass(frozen=True, slots=True, kw_only=True)
class Renderable:
    """The output of the kustomizations, and the charts, which a command renders for each of its versions."""

    charts: Sequence[ChartInput]
    builds: Sequence[BuiltSource]


InputPart = Renderable | Source | Unjudged


def read_parts(reader: InputReader, *, builds_bases: bool = False) -> Iterator[InputPart]:
    """Yield the parts of an input. A kustomization that only lists manifests for an overlay is built on request."""
    charts = reader.charts
    builds = Builds(reader, reader.build(with_bases=builds_bases))
    if reader.selection.renders:
        yield Renderable(charts=charts.inputs, builds=list(map(builds.make_source, builds.built)))
    else:
        yield from (Unjudged(Gap.NOT_RENDERED, chart.folder, CHART) for chart in charts.inputs)
    yield from builds.list_gaps()
    yield from _Files(reader, builds).list_sources()
    yield from charts.gaps
    yield from _list_unentered(reader)
    yield from reader.listing.unreadable


def _list_unentered(reader: InputReader) -> Iterator[Unjudged]:
    """Yield each directory that the walk has left out, if it has a manifest that the input lacks."""
    listing = reader.listing
    for folder in listing.unentered:
        unread = (file for file in find_files(folder, lambda error: None, SUFFIXES) if not listing.has(file))
        manifests = (file for file in unread if has_object(listing.link_rule.read_if_possible(file)))
        if not all(map(listing.exclusions.exclude, manifests)):
            yield Unjudged(Gap.NOT_ENTERED, format_file_name(os.path.normpath(folder)), "folder")


class _Files:
    """Tells what each file of the input is, and what it is used for."""

    def __init__(self, reader: InputReader, builds: Builds) -> None:
        self._reader = reader
        self._builds = builds
        listed = (path for path, _ in reader.listing.files.values() if os.path.basename(path) in NAMES)
        self._kustomized = tuple(os.path.dirname(os.path.abspath(path)) + os.sep for path in listed)

    def list_sources(self) -> Iterator[Source]:
        reader = self._reader
        for key, listed in reader.listing.files.items():
            role = self._choose_role(key, listed)
            is_replaced = key in self._builds.replaced and not self._is_applied_directly(listed)
            if is_replaced and role is Role.UNRENDERED:
                continue
            file = STDIN if listed.path == "-" else format_file_name(os.path.normpath(listed.path))
            content = self._read(listed, file, is_resource=key in self._builds.resources)
            if content is None:
                continue
            text, unjudged = content
            selected = reader.selection.namespace
            namespaces = [inclusion.namespace for inclusion in reader.kustomizations.find_inclusions(listed.path)]
            yield Source(
                file=file,
                path=listed.path,
                excerpts=[] if text is None else [Excerpt(text, file)],
                unit=DeployedUnit.from_file(file),
                role=role,
                named=listed.named,
                selected_namespace=selected,
                forced_namespace=selected if selected in namespaces else namespaces[0],
                key=file,
                unjudged=unjudged,
                is_replaced=is_replaced,
                chart=reader.charts.files.get(key, ""),
            )

    def _is_applied_directly(self, listed: ListedFile) -> bool:
        """Return whether the command line names a complete workload, although a kustomization includes it."""
        return listed.named and is_plain_workload(listed.path) and not self._find_owner(listed)

    def _find_owner(self, listed: ListedFile) -> str | None:
        return None if listed.path == "-" else self._reader.kustomizations.find_owner(listed.path)

    def _choose_role(self, key: object, listed: ListedFile) -> Role:
        """Return the role of a file.

        For example, ``prod/kustomization.yaml`` builds with these::

            prod/web.yaml        UNRENDERED: a resource in its directory
            prod/replicas.yaml   UNRENDERED: a patch
            shared.yaml          BASE: a resource elsewhere, which may also be deployed alone

        If the build fails, ``prod/web.yaml`` is a BASE too, and the patch is a PATCH.
        """
        builds, charts = self._builds, self._reader.charts
        if key in charts.files:
            return Role.UNRENDERED
        if key in builds.data or key in charts.data:
            return Role.DATA
        if key in builds.used:
            return Role.BASE if key in builds.shared else Role.UNRENDERED
        if key in builds.resources:
            return Role.BASE if self._reader.selection.renders and not listed.named else Role.DEPLOYED
        if key in builds.patches and os.path.basename(listed.path) not in NAMES:
            return Role.PATCH
        if self._find_owner(listed):
            return Role.UNRENDERED
        is_near_kustomization = bool(self._kustomized) and os.path.abspath(listed.path).startswith(self._kustomized)
        may_be_patch = is_near_kustomization or fragments.is_patch_file(listed.path)
        return Role.MAYBE_PATCH if may_be_patch and not listed.named else Role.DEPLOYED

    def _read(self, listed: ListedFile, file: str, *, is_resource: bool) -> tuple[str | None, Unjudged | None] | None:
        """Return the text of a file, and why it is no manifest. A binary file with another name has neither."""
        path, is_named = listed
        name = file.lower()
        is_expected = is_named or is_resource or name.endswith(SUFFIXES)
        if not is_expected and name.endswith(_ARCHIVES):
            is_chart = not self._reader.known_charts.find(os.path.dirname(path)) and is_packed_chart(path)
            return None, Unjudged(Gap.OTHER_FORMAT, file, CHART if is_chart else ARCHIVE)
        if not is_expected and (not os.path.isfile(path) or is_binary(path)):
            return None
        if not (is_named or os.path.isfile(path)) and is_special_file(path):
            return None, Unjudged(Gap.UNREADABLE, file, error="not a regular file; name it as an argument to read it")
        try:
            text = self._reader.listing.read(path)
        except UnreadableText as error:
            return None, Unjudged(Gap.UNREADABLE if is_expected else Gap.NO_OBJECT, file, error=error.cause)
        if path == "-" and not text.strip():
            return None, Unjudged(Gap.UNREADABLE, file, error="it is empty; did the previous command fail?")
        if is_manifest(file) or ((is_named or is_resource) and not name.endswith(_GENERATORS)):
            return text, None
        return text, Unjudged(classify_text(text, file), file)


def classify_text(text: str, file: str) -> Gap:
    """Return what a text is that is no manifest. Nothing is deployed from documentation and tests.

    >>> [classify_text("", file).name for file in ("pod.yaml.j2", "main.jsonnet", "main.go", "a_test.go", "README.md")]
    ['TEMPLATE', 'OTHER_FORMAT', 'CODE', 'TEST', 'NO_OBJECT']
    """
    if fragments.is_documentation(file):
        return Gap.NO_OBJECT
    if fragments.is_test(file):
        return Gap.TEST
    if fragments.is_source_code(file, text):
        return Gap.CODE
    return Gap.TEMPLATE if file.lower().endswith(_TEMPLATES) else Gap.OTHER_FORMAT
