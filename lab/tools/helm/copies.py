"""Give helm a changed copy of a chart, so that nothing is written into the chart."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.signals import interrupt_on_signal
from lab.tools.common import programs
from lab.tools.helm.chart import Chart, Location
from lab.tools.helm.charts import CHART_FILE

_ARCHIVES: dict[str, bytes] = {}
"""The packed dependencies by their directory. Many charts of a repository can share one."""


@contextmanager
def complete(chart: Chart, emptied: Collection[Location] = ()) -> Iterator[str | None]:
    """Yield a copy with the ``file://`` dependencies in ``charts``; None if it would not differ or cannot be made."""
    if not emptied and not any(part.is_linked for part, _ in chart.walk()):
        yield None
        return
    with interrupt_on_signal(), tempfile.TemporaryDirectory(prefix="lab-chart-") as folder:
        copy = os.path.join(folder, "chart")
        try:
            _copy(chart, copy, emptied)
        except OSError:
            # Helm then names the dependency that is missing.
            yield None
        else:
            yield copy


def _copy(chart: Chart, target: str, emptied: Collection[Location]) -> None:
    if not os.path.exists(target):
        shutil.copytree(chart.location.file, target, ignore=shutil.ignore_patterns(".git"))
        # The copy of a read-only directory is read-only.
        for folder, _, _ in os.walk(target):
            os.chmod(folder, 0o700)
    for name in chart.templates:
        if chart.location.join(name) in emptied:
            Path(target, name).unlink()
            Path(target, name).touch()
    subcharts = dict.fromkeys(entry.chart for entry in chart.dependencies if not entry.chart.is_packed)
    for number, subchart in enumerate(subcharts):
        if subchart.is_linked:
            source = os.path.realpath(subchart.location.file)
            _ARCHIVES[source] = _ARCHIVES.get(source) or _pack(subchart)
            os.makedirs(os.path.join(target, "charts"), exist_ok=True)
            Path(target, "charts", f"linked-{number}.tgz").write_bytes(_ARCHIVES[source])
        else:
            _copy(subchart, os.path.join(target, "charts", os.path.basename(subchart.location.file)), emptied)


def _pack(chart: Chart) -> bytes:
    """Let helm pack a chart as the only dependency of an empty one, so that it has nothing to download."""
    with tempfile.TemporaryDirectory(prefix="lab-chart-") as folder:
        _copy(chart, os.path.join(folder, "source"), ())
        dependency = {"name": chart.name, "version": ">=0.0.0-0", "repository": "file://../source"}
        parent = Path(folder, "parent")
        parent.mkdir()
        metadata = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
        (parent / CHART_FILE).write_text(json.dumps(metadata), encoding="utf-8")
        programs.run_all([["helm", "dependency", "update", "--skip-refresh", str(parent)]], may_blame_helm=False)
        return b"".join(archive.read_bytes() for archive in (parent / "charts").iterdir())
