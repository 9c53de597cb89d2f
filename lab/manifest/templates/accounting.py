"""List the templates of a rendered chart that were excluded or not evaluated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from lab.manifest.exclusions import Exclusions
from lab.manifest.templates.chart import Location
from lab.manifest.templates.coverage import ChartTemplates, Disabled
from lab.manifest.unevaluated import Unevaluated, UnevaluatedReason


def list_excluded(templates: ChartTemplates, exclusions: Exclusions) -> set[str]:
    """Return the names, as in helm's output, of the templates that ``--exclude`` leaves out."""
    return {source for source, template in templates.by_source.items() if is_excluded(template.location, exclusions)}


def is_excluded(location: Location, exclusions: Exclusions) -> bool:
    """Return whether a file is left out. A pattern matches the files in an archive as if that were a directory."""
    if exclusions.exclude(location.file):
        return True
    return bool(location.member) and exclusions.exclude(f"{location.file}/{location.member}")


def describe(templates: ChartTemplates, disabled: Iterable[Disabled], command: str) -> Iterator[Unevaluated]:
    """Yield an entry for each disabled template, and for each part of the chart that cannot be read."""
    for entry in disabled:
        location = entry.template.location
        yield Unevaluated(UnevaluatedReason.DISABLED, command, location.name, title=location.member)
    for location in templates.list_unreadable():
        error = "the lab cannot read it"
        yield Unevaluated(UnevaluatedReason.DISABLED, command, location.name, title=location.member, error=error)
