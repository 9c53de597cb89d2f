"""Give helm a changed copy of a chart, so that nothing is written into the chart."""

import json
import os
import shutil
from collections.abc import Collection, Hashable, Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.files import write_atomically
from lab.core.signals import scratch_directory
from labtools import links
from labtools.external import programs
from labtools.helm.chart import Chart, Location
from labtools.helm.charts import CHART_FILE

_ARCHIVES: dict[Hashable, bytes] = {}
"""The packed dependencies by their directory and their own downloads. Many charts of a repository can share one."""


@contextmanager
def complete(chart: Chart, emptied: Collection[Location] = ()) -> Iterator[str | None]:
    """Yield a copy with the local and the downloaded dependencies in ``charts``; None if it would not differ.

    A template can read and quote every file of its chart. So the copy has no ``.git``, where CI keeps its token, and
    nothing that ``.helmignore`` names, where a link may leave the input.
    Raise ToolFailure for a fault of the machine, or if only a copy is safe. Otherwise, helm names what is wrong.
    """
    is_unsafe = links.has_git(chart.location.file) or bool(chart.link_rule.search_folder(chart.location.file))
    is_incomplete = any(part.is_linked or part.downloads or part.dropped for part, _ in chart.walk())
    if not (emptied or is_unsafe or is_incomplete):
        yield None
        return
    with scratch_directory("lab-chart-") as folder:
        copy = os.path.join(folder, "chart")
        try:
            _copy(chart, copy, emptied)
        except OSError as error:
            result = programs.ToolResult.from_os_error(error)
            if is_unsafe:
                raise programs.ToolFailure(result) from error
            _require_no_fault(result)
            yield None
        else:
            yield copy


def _require_no_fault(result: programs.ToolResult) -> None:
    if result.fault and result.fault is not programs.Fault.MISSING:
        raise programs.ToolFailure(result)


def _copy(chart: Chart, target: str, emptied: Collection[Location]) -> None:
    if not os.path.exists(target):
        _copy_folder(chart, chart.location.file, target)
    for name in chart.templates:
        if chart.location.join(name) in emptied and Path(target, name).exists():
            Path(target, name).write_bytes(b"")
    for name in chart.dropped:
        Path(target, "charts", name).unlink(missing_ok=True)
    for number, archive in enumerate(chart.downloads):
        write_atomically(Path(target, "charts", f"downloaded-{number}.tgz"), archive)
    subcharts = dict.fromkeys(entry.chart for entry in chart.dependencies if not entry.chart.is_packed)
    for number, subchart in enumerate(subcharts):
        if subchart.is_linked:
            source = (os.path.realpath(subchart.location.file), *subchart.downloads)
            _ARCHIVES[source] = _ARCHIVES.get(source) or _pack(subchart)
            write_atomically(Path(target, "charts", f"linked-{number}.tgz"), _ARCHIVES[source])
        elif os.path.exists(folder := os.path.join(target, "charts", os.path.basename(subchart.location.file))):
            _copy(subchart, folder, emptied)


def _copy_folder(chart: Chart, source: str, target: str) -> None:
    """Copy what helm would read, without the permissions. Stop at the first file that cannot be copied."""
    os.mkdir(target)
    for name in os.listdir(source):
        path = os.path.join(source, name)
        if links.is_git(name) or chart.ignores(path):
            continue
        if os.path.islink(path) and (link := chart.link_rule.find_leaving_link(path)):
            raise programs.ToolFailure(programs.ToolResult(error=links.describe(link)))
        if os.path.isdir(path):
            _copy_folder(chart, path, os.path.join(target, name))
        else:
            shutil.copyfile(path, os.path.join(target, name))


def _pack(chart: Chart) -> bytes:
    """Return the archive of a chart. As the only dependency of an empty chart, it needs no download."""
    with scratch_directory("lab-chart-") as folder:
        _copy(chart, os.path.join(folder, "source"), ())
        dependency = {"name": chart.name, "version": ">=0.0.0-0", "repository": "file://../source"}
        parent = Path(folder, "parent")
        parent.mkdir()
        metadata = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
        (parent / CHART_FILE).write_text(json.dumps(metadata), encoding="utf-8")
        command = ["helm", "dependency", "update", "--skip-refresh", str(parent)]
        [result] = programs.run_all([command], may_blame_helm=False)
        _require_no_fault(result)
        return b"".join(archive.read_bytes() for archive in (parent / "charts").iterdir())
