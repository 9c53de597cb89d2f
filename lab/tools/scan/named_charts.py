"""Render a chart for ``--helm``, and account for its templates."""

from __future__ import annotations

import os
import shlex
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from lab.core.signals import interrupt_on_signal
from lab.manifest.read import format_argument
from lab.tools.common.exclusions import Exclusions
from lab.tools.common.unevaluated import Unevaluated
from lab.tools.helm import accounting, copies
from lab.tools.helm import command as helm
from lab.tools.helm.chart import Chart, Location
from lab.tools.helm.coverage import ChartTemplates
from lab.tools.helm.values_files import ValuesFile
from lab.tools.scan.other_values import OtherValues


class NamedChart:
    """The output of a chart without its excluded templates, and what that output does not show."""

    def __init__(
        self,
        chart: str,
        values: Sequence[ValuesFile],
        minors: helm.Minors,
        namespace: str | None,
        exclusions: Exclusions,
    ) -> None:
        self.has_values = bool(values)
        self._name = chart
        self._namespace = namespace
        self._archive = b""
        if os.path.exists(chart):
            files = Chart.open(chart)
            with copies.complete(files) as copy:
                self.output = helm.render_named(chart, values, minors, namespace, copy)
        else:
            self.output = helm.render_named(chart, values, minors, namespace)
            # A chart that cannot be downloaded counts as unreadable.
            self._archive = helm.pull(chart)
            files = Chart.unpack(Location(chart), self._archive)
        self.templates = ChartTemplates(files)
        self._excluded = accounting.list_excluded(self.templates, exclusions)
        included = [texts for source, texts in self.output.by_source.items() if source not in self._excluded]
        self.manifests = "".join(text for texts in included for text in texts)

    def list_unevaluated(self) -> list[Unevaluated]:
        """Return the templates whose pods were not rendered."""
        command = shlex.join(["lab", "scan", f"--helm={format_argument(self._name)}", "--values=VALUES.yaml"])
        return list(accounting.describe(self.templates, self.output.by_source, self._excluded, command))

    def prepare_trials(self, stack: ExitStack) -> OtherValues:
        """Return its trials. They may use a temporary copy, which lasts as long as ``stack``."""
        path = stack.enter_context(copies.complete(self.templates.chart)) or os.path.abspath(self._name)
        if self._archive:
            stack.enter_context(interrupt_on_signal())
            path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-chart-")), "chart.tgz")
            Path(path).write_bytes(self._archive)
        command = ["helm", "template", path, "--name-template=release", helm.format_version_flag(self.output.minors)]
        if self._namespace:
            command.append(f"--namespace={self._namespace}")
        return OtherValues(self.templates, command, self.output.by_source, self._excluded, self._namespace, stack)
