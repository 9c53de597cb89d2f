"""Give helm the ``file://`` dependencies of a chart, without writing into the chart."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from lab.core.signals import interrupt_on_signal
from lab.manifest.templates.chart import Chart


@contextmanager
def complete(chart: Chart) -> Iterator[str | None]:
    """Yield a temporary copy that has them in ``charts``, or None if the chart lacks none or cannot be copied."""
    if not any(part.is_linked for part, _ in chart.walk()):
        yield None
        return
    with interrupt_on_signal(), tempfile.TemporaryDirectory(prefix="lab-chart-") as folder:
        copy = os.path.join(folder, "chart")
        try:
            _copy(chart, copy)
        except OSError:
            # Helm then names the dependency that is missing.
            yield None
        else:
            yield copy


def _copy(chart: Chart, target: str) -> None:
    if not os.path.exists(target):
        shutil.copytree(chart.location.file, target, ignore=shutil.ignore_patterns(".git"))
        # The copy of a read-only directory is read-only.
        for folder, _, _ in os.walk(target):
            os.chmod(folder, 0o700)
    subcharts = dict.fromkeys(entry.chart for entry in chart.dependencies if not entry.chart.is_packed)
    for number, subchart in enumerate(subcharts):
        name = f"linked-{number}" if subchart.is_linked else os.path.basename(subchart.location.file)
        _copy(subchart, os.path.join(target, "charts", name))
