"""Compare the templates of a chart with its output, to find the pods that the output does not show."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from lab.manifest.read import Item, read
from lab.manifest.templates.chart import Chart, Dependency, Location
from lab.manifest.templates.documents import Document, split_documents
from lab.manifest.templates.expansion import Expander, Line
from lab.manifest.templates.switches import Switches
from lab.manifest.workloads import Object

_CONTENT = re.compile(r"^(?!---)[ \t]*[^#\s]", re.MULTILINE)
Outputs = Mapping[str, Sequence[str]]
"""What helm printed for each template, by its ``source``. There are several texts if versions differ."""


class Template(NamedTuple):
    """A template with output of its own. ``path`` leads from the outermost chart to its ``chart``."""

    chart: Chart
    name: str
    path: tuple[Dependency, ...]

    @property
    def location(self) -> Location:
        """Where it is stored."""
        return self.chart.location.join(self.name)

    @property
    def source(self) -> str:
        """Its name in helm's output, without the name of the outermost chart."""
        return "".join(f"charts/{dependency.name}/" for dependency in self.path) + self.name


class Disabled(NamedTuple):
    """A template with documents that may contain a pod and were not rendered, and the values that switch one on."""

    template: Template
    documents: list[Document]
    switches: list[str]


class ChartTemplates:
    """The templates of a chart and of its subcharts."""

    def __init__(self, chart: Chart) -> None:
        self.chart = chart
        self._expander = Expander(self.chart)

    @cached_property
    def by_source(self) -> dict[str, Template]:
        """The templates, by their name in helm's output."""
        templates: list[Template] = []
        for chart, path in self.chart.walk():
            templates += [Template(chart, name, path) for name in chart.list_manifests()]
        return {template.source: template for template in templates}

    def find(self, file: str) -> Template | None:
        """Return the template in a file."""
        return self._by_file.get(os.path.abspath(file))

    @cached_property
    def _by_file(self) -> dict[str, Template]:
        templates = [template for template in self.by_source.values() if not template.location.member]
        return {os.path.abspath(template.location.file): template for template in templates}

    def expand(self, template: Template) -> list[Line]:
        """Return the lines of a template and of what it includes."""
        return self._expander.expand(template.chart, template.name)

    def may_have_resources(self, template: Template) -> bool:
        """Return whether the expanded template may have the key ``resources``."""
        return self._expander.may_have_word(template.chart, template.name, "resources")

    def expand_read_files(self, template: Template) -> list[list[Line]]:
        """Return the lines of each file that the chart of a template may read under a computed name."""
        return [self._expander.expand(template.chart, name) for name in template.chart.list_read_files()]

    def list_unreadable(self) -> list[Location]:
        """Return the templates and archives that could not be read."""
        locations: list[Location] = []
        for chart, _ in self.chart.walk():
            chart.list_manifests()
            locations += chart.unreadable
        return list(dict.fromkeys(locations))

    def list_disabled(self, outputs: Outputs, values: Sequence[Object] = ()) -> Iterator[Disabled]:
        """Yield the templates whose pods the output may not show. ``values`` override the defaults."""
        for source, template in self.by_source.items():
            documents = list(split_documents(self.expand(template)))
            written = [document for document in documents if document.scopes is not None]
            switches = Switches(lambda: [self.chart.values, *values], template.path)
            if missing := _select_missing(written, outputs.get(source, ()), switches):
                yield Disabled(template, missing, switches.find(missing[0].scopes or ()))


def _select_missing(documents: Sequence[Document], texts: Sequence[str], switches: Switches) -> list[Document]:
    """Return the documents that may contain a pod, and for which the output has no object of their kind."""
    doubtful = [document for document in documents if document.may_contain_pod]
    # Helm also prints a template that has only a comment.
    if not doubtful or not any(map(_CONTENT.search, texts)):
        return doubtful
    if len(documents) == 1 and len(documents[0].kinds) < 2:
        return []
    rendered = _count_kinds(texts)
    literal = {kind for document in documents for kind in document.kinds}
    foreign = [kind for kind in rendered if kind not in literal]
    missing = []
    for document in sorted(doubtful, key=lambda document: _rank(document, switches)):
        own = document.pod_kinds or [*document.kinds, *foreign]
        kind = next((kind for kind in own if rendered[kind]), None)
        if kind is None:
            missing.append(document)
        else:
            rendered[kind] = 0 if _is_repeated(document) else rendered[kind] - 1
    return missing


def _rank(document: Document, switches: Switches) -> tuple[int, bool, int]:
    """Put the likeliest source of an object first. A loop comes late, because it may have made all the rest."""
    scopes = document.scopes or ()
    certainty = (True, None, False).index(switches.evaluate(scopes))
    return certainty, _is_repeated(document), len(scopes)


def _is_repeated(document: Document) -> bool:
    return any(scope.startswith("range") for scope in document.scopes or ())


def _count_kinds(texts: Sequence[str]) -> Counter[str]:
    """Count the objects of each kind, in the version that has most of them."""
    counts: Counter[str] = Counter()
    for text in texts:
        counts |= Counter(str(item.value.get("kind")) for item in read(text, "") if isinstance(item, Item))
    return counts
