"""Find Helm charts, and tell which files belong to them."""

import os
from pathlib import Path

CHART_FILE = "Chart.yaml"
DEFAULT_FILES = (CHART_FILE, "values.yaml", "values.schema.json")


def find_chart(folder: str) -> str | None:
    """Return the chart that a directory is in. A subchart belongs to its parent."""
    start = Path(folder)
    for path in (start, *start.parents, *(() if start.is_absolute() else Path.cwd().parents)):
        if not _is_chart(path):
            continue
        if path.parent.name == "charts" and _is_chart(path.parent.parent):
            return find_chart(str(path.parent))
        return str(path)
    return None


def _is_chart(folder: Path) -> bool:
    return os.path.isfile(os.path.join(folder, CHART_FILE))


def name_in_chart(file: str, chart: str) -> str:
    return os.path.relpath(file, chart).replace(os.sep, "/")
