"""Give helm a changed copy of a chart, so that nothing is written into the chart."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.signals import interrupt_on_signal
from lab.tools.helm.chart import Chart, Location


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
        name = f"linked-{number}" if subchart.is_linked else os.path.basename(subchart.location.file)
        _copy(subchart, os.path.join(target, "charts", name), emptied)
