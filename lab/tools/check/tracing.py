"""Find the patch or values file that has the value of a rendered object. Neither helm nor Kustomize tells that."""

from __future__ import annotations

import re
from collections.abc import Sequence

from lab.core.texts import read_if_possible


def trace_value(value: str, own_file: str, settings: Sequence[str]) -> str:
    """Return the only line of the ``settings`` with a value, as ``FILE:LINE``, unless the object's own file has it."""
    pattern = re.compile(rf"""[-:,\[]\s*["']?{re.escape(value)}["']?\s*(?:$|[,\]}}#])""")
    if not value or not settings or _list_places(pattern, own_file):
        return ""
    places = [place for file in settings for place in _list_places(pattern, file)]
    return places[0] if len(places) == 1 else ""


def _list_places(pattern: re.Pattern[str], file: str) -> list[str]:
    lines = enumerate(read_if_possible(file).split("\n"), 1)
    return [f"{file}:{number}" for number, line in lines if pattern.search(line) and not line.lstrip().startswith("#")]
