"""The output of a chart, and the templates that were excluded or that it does not show."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from lab.core.formatting import group_pairs
from lab.manifest.read import Item, RenderedText, read
from labtools.helm.chart import Chart, Dependency, Location
from labtools.helm.documents import Document, split_documents
from labtools.helm.template import TemplateCall
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import Gap, Unjudged

_CONTENT = re.compile(r"^(?!---)[ \t]*[^#\s]", re.MULTILINE)
Outputs = Mapping[str, Sequence[str]]
"""What helm printed for each template, by its ``source``. There are several texts if renderings differ."""


@dataclass(frozen=True)
class Template:
    """A template with output of its own. ``path`` leads from the outermost chart to its ``chart``."""

    chart: Chart
    name: str
    path: tuple[Dependency, ...]

    @property
    def location(self) -> Location:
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

    @cached_property
    def documents(self) -> list[Document]:
        """Its documents that have content."""
        return [document for document in split_documents(self.text) if document.controls is not None]

    @property
    def pod_documents(self) -> list[Document]:
        """Those of them that may contain a pod."""
        return [document for document in self.documents if document.may_contain_pod]


class ChartOutput:
    """The ``templates`` of a chart and of its subcharts, and what each has rendered, by its name in helm's output.

    ``call`` is that for the newest version.
    """

    def __init__(
        self, chart: Chart, call: TemplateCall, texts: Iterable[tuple[str, RenderedText]], exclusions: Exclusions
    ) -> None:
        self.chart = chart
        self.call = call
        self.by_source = group_pairs(texts)
        templates = [Template(part, name, path) for part, path in chart.walk() for name in part.list_manifests()]
        self.templates = {template.source: template for template in templates}
        self.excluded = {name for name, entry in self.templates.items() if is_excluded(entry.location, exclusions)}

    def list_disabled(self, outputs: Outputs) -> list[Template]:
        """Return the templates whose pods some outputs may not show."""
        return [entry for name, entry in self.templates.items() if _lacks_pod(entry, outputs.get(name, ()))]

    def list_gaps(self, command: str) -> Iterator[Unjudged]:
        """Yield an entry for each disabled template, and for each part of the chart that cannot be read."""
        disabled = self.list_disabled(self.by_source)
        errors = {entry.location: "" for entry in disabled if entry.source not in self.excluded}
        for part, _ in self.chart.walk():
            errors |= dict.fromkeys(part.unreadable, "the lab cannot read it")
        for location, error in errors.items():
            yield Unjudged(Gap.DISABLED, location.name, title=location.member, error=error, command=command)


def _lacks_pod(template: Template, texts: Sequence[str]) -> bool:
    """Return whether a document may contain a pod, and the output has no object of its kind left for it."""
    documents = template.documents
    possible_pods = template.pod_documents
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


def is_excluded(location: Location, exclusions: Exclusions) -> bool:
    """Return whether a file is left out. A pattern matches the files in an archive as if that were a directory."""
    if exclusions.exclude(location.file):
        return True
    return bool(location.member) and exclusions.exclude(f"{location.file}/{location.member}")
