"""List the templates of a rendered chart that were excluded or not evaluated."""

from __future__ import annotations

from collections.abc import Iterator

from lab.tools.helm.chart import Location
from lab.tools.helm.coverage import ChartTemplates, Outputs
from lab.tools.unjudged.exclusions import Exclusions
from lab.tools.unjudged.gaps import Gap, Unjudged


def list_excluded(templates: ChartTemplates, exclusions: Exclusions) -> set[str]:
    """Return the names, as in helm's output, of the templates that ``--exclude`` leaves out."""
    return {source for source, template in templates.by_source.items() if is_excluded(template.location, exclusions)}


def is_excluded(location: Location, exclusions: Exclusions) -> bool:
    """Return whether a file is left out. A pattern matches the files in an archive as if that were a directory."""
    if exclusions.exclude(location.file):
        return True
    return bool(location.member) and exclusions.exclude(f"{location.file}/{location.member}")


def describe(templates: ChartTemplates, outputs: Outputs, excluded: set[str], command: str) -> Iterator[Unjudged]:
    """Yield an entry for each disabled template, and for each part of the chart that cannot be read."""
    errors = {entry.location: "" for entry in templates.list_disabled(outputs) if entry.source not in excluded}
    errors |= dict.fromkeys(templates.list_unreadable(), "the lab cannot read it")
    for location, error in errors.items():
        yield Unjudged(Gap.DISABLED, location.name, title=location.member, error=error, command=command)
