"""Find Helm charts, and tell which files belong to them."""

from __future__ import annotations

import os
import re
from pathlib import Path

CHART_FILE = "Chart.yaml"
_PART = re.compile(r"^(?:templates|charts|files)/|\.md(?:\.gotmpl)?$")
DEFAULT_FILES = (CHART_FILE, "values.yaml", "values.schema.json")


def find_chart(folder: str) -> str | None:
    """Return the chart that a directory is in. A subchart belongs to its parent."""
    start = Path(folder)
    for path in (start, *start.parents, *start.absolute().parents):
        if not _is_chart(path):
            continue
        if path.parent.name == "charts" and _is_chart(path.parent.parent):
            return find_chart(str(path.parent))
        return str(path)
    return None


def _is_chart(folder: Path) -> bool:
    return os.path.isfile(folder / CHART_FILE)


def is_part(file: str, chart: str) -> bool:
    """Return whether a file is a template, a subchart, the default values or the documentation of a chart."""
    name = name_in_chart(file, chart)
    if name.startswith("../"):
        return False
    return name in DEFAULT_FILES or _PART.search(name) is not None


def name_in_chart(file: str, chart: str) -> str:
    """Return the path of a file relative to a chart."""
    return os.path.relpath(file, chart).replace(os.sep, "/")


def is_values_file(file: str) -> bool:
    """Return whether a YAML file of a chart has a usual name for values. chart-testing reads those in ``ci``."""
    path = Path(file)
    if path.suffix not in (".yaml", ".yml"):
        return False
    return "values" in path.name or path.parent.name in ("ci", "values")
