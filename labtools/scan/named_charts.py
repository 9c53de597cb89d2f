"""Render a chart for ``--helm``, with the user's plugins and repositories, and account for its templates."""

import os
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from lab.core.model import UsageError
from lab.core.signals import scratch_directory
from labtools import links
from labtools.external import programs
from labtools.external.programs import Access, Fault, ToolResult
from labtools.helm import versions as helm
from labtools.helm.chart import Chart, Location
from labtools.helm.chart_output import ChartOutput
from labtools.helm.errors import explain_error
from labtools.helm.known_charts import find_link
from labtools.helm.template import TemplateCall, run_templates
from labtools.helm.values_files import ValuesFile
from labtools.reader.charts import download_dependencies
from labtools.reader.walk import InputSelection
from labtools.scan.other_values import OtherValues
from labtools.unjudged.wording import INSTALL_HELM


class NamedChart:
    """The output of a chart without its excluded templates, and what that output does not show."""

    def __init__(self, name: str, values: Sequence[ValuesFile], minors: helm.Minors, selection: InputSelection) -> None:
        self.has_values = bool(values)
        self.name = name
        local = Chart.open(name, selection.listing.link_rule) if os.path.exists(name) else None
        if local and not local.is_packed and (link := find_link(local)):
            raise UsageError(f"--helm {name}: {links.describe(link)}; if you trust its target, name that too")
        if local and (failure := download_dependencies(local, selection.downloader)):
            raise UsageError(f"helm cannot render {name}: {failure.error}")
        paths = tuple(file.path for file in values)
        call = TemplateCall(chart=local or name, release="release", namespace=selection.namespace, values=paths)
        groups = helm.group_minors(call.chart, minors, paths)
        calls = {group: replace(call, version=f"1.{group[-1]}.0") for group in groups}
        results = dict(zip(groups, run_templates(list(calls.values()), access=Access.EVERYTHING), strict=True))
        errors = {
            group: explain_error(outcome.error, calls[group], values)
            for group, outcome in results.items()
            if outcome.error
        }
        self.refusal = helm.describe_failure(errors, len(groups)) if errors else ""
        """Helm's reason, if ``kubeVersion`` excludes a version."""
        self._require_output(list(results.values()), minors)
        outputs = {group: result.output for group, result in results.items() if not result.error}
        merged = list(helm.merge_versions(outputs))
        # A chart that cannot be downloaded counts as unreadable.
        self._archive = b"" if local else _pull(name)
        chart = local or Chart.unpack(Location(name), self._archive)
        self.output = ChartOutput(chart, calls[max(outputs)], merged, selection.listing.exclusions)
        self.manifests = "".join(text for source, text in merged if source not in self.output.excluded)

    def _require_output(self, results: Sequence[ToolResult], minors: helm.Minors) -> None:
        errors = [result.error for result in results if result.error]
        is_partial = len(errors) < len(results)
        if is_partial and all("kubeVersion" in error for error in errors):
            return
        message = f"helm cannot render {self.name}: {self.refusal}"
        if all(result.fault is Fault.MISSING for result in results):
            message += f"; render it elsewhere (helm template CHART | lab scan -), or {INSTALL_HELM}"
        elif len(minors) > 1 and (is_partial or "kubeVersion" in message):
            message += "; name your version with --cluster-version"
        raise UsageError(message)

    def prepare_trials(self, stack: ExitStack) -> OtherValues:
        """Return its trials. They may use a temporary copy, which lasts as long as ``stack``."""
        if self._archive:
            path = Path(stack.enter_context(scratch_directory("lab-chart-")), "chart.tgz")
            path.write_bytes(self._archive)
            self.output.call = replace(self.output.call, chart=str(path))
        return OtherValues(self.output)


def _pull(chart: str) -> bytes:
    """Return the archive of a chart in a repository, or nothing if helm cannot download it."""
    with scratch_directory("lab-chart-") as folder:
        command = ["helm", "pull", f"--destination={folder}", "--", chart]
        [result] = programs.run_all([command], access=Access.EVERYTHING)
        archives = list(Path(folder).iterdir())
        return archives[0].read_bytes() if len(archives) == 1 and not result.error else b""
