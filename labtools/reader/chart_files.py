"""Tell which files the rendering of a chart replaces. All commands use this rule."""

import os
import re

from lab.core.texts import read_if_possible
from lab.manifest.read import MANIFEST_SUFFIXES
from labtools.fragments import has_sign_of_pods
from labtools.helm.chart import Chart
from labtools.helm.charts import CHART_FILE, DEFAULT_FILES, name_in_chart
from labtools.helm.known_charts import Charts
from labtools.reader.listing import ListedFile
from labtools.reader.objects import has_object

_SUBCHART = re.compile(r"charts/[^/]+(?=/)")
_PACKED_SUBCHART = re.compile(r"charts/[^/_.][^/]*\.tgz(?:\.prov)?")


def is_replaced_by_chart(listed: ListedFile, folder: str, known: Charts) -> bool:
    """Return whether the rendering of the chart in ``folder`` stands for a file below it.

    It stands for the templates, the defaults, the packed subcharts, and the files that a template may read through
    ``.Files``. Any other file is read as it is written, such as ``crds/gauges.yaml`` or ``extras/job.yaml``.

    A plain manifest that a template may read can also be applied directly. So it is not replaced if it has a pod, or
    if an argument names it. A file in a subchart follows the same rule, relative to that subchart.
    """
    folder = find_innermost_chart(listed.path, folder)
    name = name_in_chart(listed.path, folder)
    if name in DEFAULT_FILES or name.startswith("templates/") or _PACKED_SUBCHART.fullmatch(name):
        return True
    if name.startswith("crds/"):
        return False
    if listed.named and known.is_part(listed.path, folder) and "{{" in read_if_possible(listed.path):
        return True
    if not known.open(folder).may_read(name):
        return False
    return not (is_plain_workload(listed.path) or (listed.named and has_object(read_if_possible(listed.path))))


def find_innermost_chart(path: str, folder: str) -> str:
    """Return the directory of the subchart that has a file, or else the ``folder`` of the chart itself."""
    subchart = _SUBCHART.match(name_in_chart(path, folder))
    if subchart and os.path.isfile(os.path.join(folder, subchart[0], CHART_FILE)):
        return find_innermost_chart(path, os.path.join(folder, subchart[0]))
    return folder


def list_unpacked_charts(folder: str, chart: Chart) -> dict[str, Chart]:
    """Return a chart and the subcharts below its directory ``charts``, by their directories."""
    charts = {folder: chart}
    for subchart, *_ in chart.dependencies:
        if not (subchart.is_packed or subchart.is_linked or subchart.is_library):
            charts |= list_unpacked_charts(subchart.location.file, subchart)
    return charts


def is_plain_workload(file: str) -> bool:
    """Return whether a file is a manifest with pods that can be applied as it is."""
    text = read_if_possible(file) if file.lower().endswith(MANIFEST_SUFFIXES) else ""
    return "apiVersion" in text and "{{" not in text and has_sign_of_pods(text)
