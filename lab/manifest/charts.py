"""Find Helm charts, and tell which files belong to them."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

from lab.core.texts import UnreadableText, read_text
from lab.manifest.read import Item, read

CHART_FILE = "Chart.yaml"
_PART = re.compile(r"^(?:templates|charts|files)/|\.md(?:\.gotmpl)?$")
_DEFAULTS = (CHART_FILE, "values.yaml", "values.schema.json")


def find_chart(folder: str) -> str | None:
    """Return the chart that a directory is in. A subchart belongs to its parent."""
    for path in (Path(folder), *Path(folder).parents, *Path(folder).absolute().parents):
        if os.path.isfile(path / CHART_FILE):
            is_subchart = path.parent.name == "charts" and os.path.isfile(path.parent.parent / CHART_FILE)
            return find_chart(str(path.parent)) if is_subchart else str(path)
    return None


def list_helm_flags(chart: str) -> list[str] | None:
    """Return the flags that ``helm template`` needs; None for a library chart, which creates nothing."""
    with suppress(UnreadableText):
        for item in read(read_text(os.path.join(chart, CHART_FILE)), chart):
            if isinstance(item, Item) and item.value.get("type") == "library":
                return None
            if isinstance(item, Item) and item.value.get("dependencies"):
                return ["--dependency-update"]
    return []


def is_part(file: str, chart: str) -> bool:
    """Return whether a file is a template, a subchart, the default values or the documentation of a chart."""
    name = Path(os.path.relpath(file, chart)).as_posix()
    if name.startswith("../"):
        return False
    return name in _DEFAULTS or _PART.search(name) is not None


def is_values_file(file: str) -> bool:
    """Return whether a YAML file of a chart has a usual name for values. chart-testing reads those in ``ci``."""
    path = Path(file)
    return path.suffix in (".yaml", ".yml") and ("values" in path.name or path.parent.name in ("ci", "values"))
