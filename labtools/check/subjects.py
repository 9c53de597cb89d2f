"""Name a part in a list of changes, with the file to edit."""

import re
import shlex
from collections.abc import Iterable, Iterator

from lab.core.texts import read_if_possible
from lab.manifest.read import KeyPath
from lab.report.changes.subjects import Subject
from lab.responses.paths import follow
from labtools.reader.parts import DeployedUnit, Fit, ObjectPart, PodPart, is_secret
from labtools.unjudged.wording import qualify


def build_subject(part: ObjectPart) -> Subject:
    """Return how a list of changes names a part. That of a Secret has no manifest, so that nothing of it is quoted."""
    template = part.template if isinstance(part, PodPart) else ()
    return Subject(
        name=qualify(part.title, part.item.file, part.unit.values, part.unit.overlay),
        noun=part.noun,
        file=part.item.file,
        line=part.line,
        manifest=None if is_secret(part.value) else dict(part.value),
        locate=lambda keys: part.written.line((*template, *keys)) if part.written else None,
        trace=lambda keys: _trace_value(part, keys),
        caveat=_describe_guess(part.unit),
        key=part.key,
    )


def _describe_guess(unit: DeployedUnit) -> str:
    if unit.fit is Fit.CERTAIN:
        return ""
    arguments = shlex.join([unit.folder, "-f", unit.values])
    return f"The lab guessed that these values are for this chart. To be sure, pass CHART -f FILE, as in: {arguments}"


def _trace_value(part: ObjectPart, keys: KeyPath) -> str:
    """Return each values file or the only line of a patch with a field's value, unless the object's file has it."""
    _, value = follow(part.value, keys)
    pattern = _build_pattern(keys[-1], value) if keys and part.unit.settings else None
    if pattern is None or _list_places(pattern, part.item.file):
        return ""
    if part.unit.is_chart:
        return ", ".join(_cite_files(pattern, [*part.unit.settings, *part.repeated_with]))
    places = [place for file in part.unit.settings for place in _list_places(pattern, file)]
    return places[0] if len(places) == 1 else ""


def _cite_files(pattern: re.Pattern[str], files: Iterable[str]) -> Iterator[str]:
    """Yield each file that matches, with its line if only one does."""
    for file in dict.fromkeys(files):
        if places := _list_places(pattern, file):
            yield places[0] if len(places) == 1 else file


def _build_pattern(key: object, value: object) -> re.Pattern[str] | None:
    """Unrelated fields often have the same number, so it must follow its key, or the ``value`` of a JSON patch."""
    if isinstance(value, bool) or not isinstance(value, str | int | float) or value == "":
        return None
    start = r"[-:,\[]"
    if isinstance(key, str) and not isinstance(value, str):
        start = rf"""\b(?:{re.escape(key)}|value)["']?\s*:"""
    return re.compile(rf"""{start}\s*["']?{re.escape(str(value))}["']?\s*(?:$|[,\]}}#])""")


def _list_places(pattern: re.Pattern[str], file: str) -> list[str]:
    lines = enumerate(read_if_possible(file).split("\n"), 1)
    return [f"{file}:{number}" for number, line in lines if pattern.search(line) and not line.lstrip().startswith("#")]
