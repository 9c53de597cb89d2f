"""Name a part in a list of changes, with the file to edit."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from lab.answers.paths import follow
from lab.core.texts import read_if_possible
from lab.report.subjects import Subject
from lab.tools.reader.parts import ObjectPart, PodPart, is_secret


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
        trace=lambda keys: _trace_value(follow(part.value, keys)[1], part.item.file, part.unit.settings),
        key=part.key,
    )


def qualify(title: str, file: str, values: str, overlay: str | None) -> str:
    """Return the title of an object with what has rendered it, such as ``Deployment web in prod/``."""
    if overlay and overlay != (os.path.dirname(file) or "."):
        return f"{title} in {overlay}/"
    return f"{title} with {values}" if values else title


def _trace_value(value: object, own_file: str, settings: Sequence[str]) -> str:
    """Return the only line of the ``settings`` with a value, as ``FILE:LINE``, unless the object's own file has it."""
    pattern = re.compile(rf"""[-:,\[]\s*["']?{re.escape(str(value))}["']?\s*(?:$|[,\]}}#])""")
    if not (value and isinstance(value, str) and settings) or _list_places(pattern, own_file):
        return ""
    places = [place for file in settings for place in _list_places(pattern, file)]
    return places[0] if len(places) == 1 else ""


def _list_places(pattern: re.Pattern[str], file: str) -> list[str]:
    lines = enumerate(read_if_possible(file).split("\n"), 1)
    return [f"{file}:{number}" for number, line in lines if pattern.search(line) and not line.lstrip().startswith("#")]
