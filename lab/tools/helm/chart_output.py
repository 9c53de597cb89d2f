"""The output of a chart, and the templates that were excluded or that it does not show."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lab.core.formatting import group_pairs
from lab.manifest.read import RenderedText
from lab.tools.helm.chart import Location
from lab.tools.helm.coverage import ChartTemplates
from lab.tools.helm.template import TemplateCall
from lab.tools.unjudged.exclusions import Exclusions
from lab.tools.unjudged.gaps import Gap, Unjudged


class ChartOutput:
    """What each template has rendered, by its name in helm's output. ``call`` is that for the newest version."""

    def __init__(
        self,
        templates: ChartTemplates,
        call: TemplateCall,
        texts: Iterable[tuple[str, RenderedText]],
        exclusions: Exclusions,
    ) -> None:
        self.templates = templates
        self.call = call
        self.by_source = group_pairs(texts)
        self.excluded = {name for name, entry in templates.by_source.items() if is_excluded(entry.location, exclusions)}

    def list_gaps(self, command: str) -> Iterator[Unjudged]:
        """Yield an entry for each disabled template, and for each part of the chart that cannot be read."""
        disabled = self.templates.list_disabled(self.by_source)
        errors = {entry.location: "" for entry in disabled if entry.source not in self.excluded}
        errors |= dict.fromkeys(self.templates.list_unreadable(), "the lab cannot read it")
        for location, error in errors.items():
            yield Unjudged(Gap.DISABLED, location.name, title=location.member, error=error, command=command)


def is_excluded(location: Location, exclusions: Exclusions) -> bool:
    """Return whether a file is left out. A pattern matches the files in an archive as if that were a directory."""
    if exclusions.exclude(location.file):
        return True
    return bool(location.member) and exclusions.exclude(f"{location.file}/{location.member}")
