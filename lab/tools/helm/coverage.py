"""Compare the templates of a chart with its output, to find the pods that the output does not show."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from lab.manifest.read import Item, read
from lab.tools.helm.chart import Chart, Dependency, Location
from lab.tools.helm.documents import Document, split_documents

_CONTENT = re.compile(r"^(?!---)[ \t]*[^#\s]", re.MULTILINE)
Outputs = Mapping[str, Sequence[str]]
"""What helm printed for each template, by its ``source``. There are several texts if renderings differ."""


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

    @property
    def text(self) -> str:
        """Its text, with the actions joined."""
        return self.chart.templates[self.name]

    @property
    def is_in_chart(self) -> bool:
        """Whether it is a file in the directory of the outermost chart."""
        return not self.location.member and not any(dependency.chart.is_linked for dependency in self.path)


class ChartTemplates:
    """The templates of a chart and of its subcharts."""

    def __init__(self, chart: Chart) -> None:
        self.chart = chart
        self._documents: dict[Location, list[Document]] = {}

    @cached_property
    def by_source(self) -> dict[str, Template]:
        """The templates, by their name in helm's output."""
        templates: list[Template] = []
        for chart, path in self.chart.walk():
            templates += [Template(chart, name, path) for name in chart.list_manifests()]
        return {template.source: template for template in templates}

    def split(self, template: Template) -> list[Document]:
        """Return the documents of a template that have content."""
        location = template.location
        if location not in self._documents:
            self._documents[location] = [
                entry for entry in split_documents(template.text) if entry.controls is not None
            ]
        return self._documents[location]

    def list_unreadable(self) -> list[Location]:
        """Return the templates and archives that could not be read."""
        locations: list[Location] = []
        for chart, _ in self.chart.walk():
            chart.list_manifests()
            locations += chart.unreadable
        return list(dict.fromkeys(locations))

    def list_disabled(self, outputs: Outputs) -> list[Template]:
        """Return the templates whose pods the output may not show."""
        return [entry for name, entry in self.by_source.items() if _lacks_pod(self.split(entry), outputs.get(name, ()))]


def _lacks_pod(documents: Sequence[Document], texts: Sequence[str]) -> bool:
    """Return whether a document may contain a pod, and the output has no object of its kind left for it."""
    possible_pods = [document for document in documents if document.may_contain_pod]
    # Helm also prints a template that has only a comment.
    if not possible_pods or not any(map(_CONTENT.search, texts)):
        return bool(possible_pods)
    if len(documents) == 1 and len(documents[0].kinds) < 2:
        return False
    rendered: Counter[str] = Counter()
    for text in texts:
        rendered |= Counter(str(item.value.get("kind")) for item in read(text, "") if isinstance(item, Item))
    literal = {kind for document in documents for kind in document.kinds}
    foreign = [kind for kind in rendered if kind not in literal]
    # The certain sources of an object come first, and then the loops, which may have made all the rest.
    for document in sorted(possible_pods, key=lambda entry: (bool(entry.controls), not _is_repeated(entry))):
        possible_kinds = document.pod_kinds or [*document.kinds, *foreign]
        kind = next((kind for kind in possible_kinds if rendered[kind]), None)
        if kind is None:
            return True
        rendered[kind] = 0 if _is_repeated(document) else rendered[kind] - 1
    return False


def _is_repeated(document: Document) -> bool:
    return any(control.startswith("range") for control in document.controls or ())
