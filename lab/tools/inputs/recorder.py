"""Record the input that was not evaluated, each part with the command that would evaluate it."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from lab.core.texts import format_file_name
from lab.manifest.read import Item, format_argument
from lab.manifest.workloads import Object, Title, get_mapping, get_namespace
from lab.tools.common.unevaluated import Unevaluated, UnevaluatedReason
from lab.tools.gitops import releases
from lab.tools.helm import charts
from lab.tools.helm.known_charts import Charts
from lab.tools.inputs.listing import is_manifest
from lab.tools.inputs.scope import Located, Scopes
from lab.tools.kustomize.kustomizations import Kustomizations

if TYPE_CHECKING:
    from lab.tools.inputs.render import Rendering, Unit

_MISSING_DEPENDENCY = re.compile("missing in charts/|dependenc")


class Recorder:
    """The ``entries`` of a subcommand, in input order. Objects outside of the selected namespace get none."""

    def __init__(
        self,
        subcommand: str,
        paths: Sequence[str],
        *,
        known_charts: Charts,
        kustomizations: Kustomizations,
        rendering: Rendering | None,
        scopes: Scopes,
    ) -> None:
        self.entries: dict[Unevaluated, None] = {}
        self.flux = releases.FluxTargets()
        self._charts = known_charts
        self._kustomizations = kustomizations
        self._rendering = rendering
        self._scopes = scopes
        self._paths = paths
        self._lab = f"lab {subcommand}"
        self._live = "lab scan --live" if subcommand == "scan" else "lab why --live"
        self._render_flag = " --render" if rendering else ""
        self._releases: dict[Unevaluated, Item] = {}

    def add(self, entry: Unevaluated) -> None:
        """Record an entry, once."""
        self.entries[entry] = None

    def add_folder(self, folder: str) -> None:
        """Record a directory that is read only if an argument names it."""
        name = format_file_name(os.path.normpath(folder))
        command = f"{self._lab} {_quote(name)}{self._render_flag}"
        self.add(Unevaluated(UnevaluatedReason.UNNAMED, command, name))

    def add_file(self, file: str, reason: UnevaluatedReason) -> None:
        """Record a file, or the chart that it is a part of."""
        command = self._format_file_command(file, reason)
        chart = self._charts.find(os.path.dirname(file))
        if chart is None or not (is_manifest(file) or self._charts.is_part(file, chart)):
            for_all = command if reason is UnevaluatedReason.CODE else ""
            self.add(Unevaluated(reason, command, file, for_all=for_all))
            return
        unit = self._find_unit(chart, is_chart=True)
        is_unrendered = self._rendering is None or (unit is not None and not unit.outputs)
        if is_unrendered or self._charts.is_part(file, chart) or self._charts.list_helm_flags(chart) is None:
            self.add_chart(chart)
        elif charts.is_values_file(file):
            # Only the default values were rendered.
            self.add(Unevaluated(reason, self.format_rendering(chart, f"--values={file}"), file))
        else:
            self.add(Unevaluated(reason, command, file))

    def _format_file_command(self, file: str, reason: UnevaluatedReason) -> str:
        if reason is UnevaluatedReason.UNNAMED:
            return f"{self._lab} {_quote(file)}"
        if reason is UnevaluatedReason.UNRENDERED and file.endswith(".jsonnet"):
            return self._pipe(f"jsonnet {_quote(file)}")
        return self._live

    def add_chart(self, chart: str) -> None:
        """Record a chart, unless it was rendered or is a library."""
        flags = self._charts.list_helm_flags(chart)
        if flags is None:
            return
        unit = self._find_unit(chart, is_chart=True)
        error = unit.error if unit and unit.has_failed else ""
        is_lacking = bool(flags and _MISSING_DEPENDENCY.search(error))
        if "kubeVersion" in error:
            flags = ["--kube-version=VERSION"]
        elif error and not is_lacking:
            flags = ["--values=VALUES.yaml"]
        command = self.format_rendering(chart, *flags)
        self._add_unit(Unevaluated(UnevaluatedReason.CHART, command, chart, lacks_dependencies=is_lacking), unit)

    def add_kustomization(self, root: str) -> None:
        """Record a kustomization, unless it was built."""
        if self._kustomizations.is_component(root):
            self.add(Unevaluated(UnevaluatedReason.COMPONENT, "", root))
            return
        unit = self._find_unit(root, is_chart=False)
        would_fail_again = unit and unit.has_failed and not self._kustomizations.needs_flags(root)
        command = "" if would_fail_again else self._pipe(self._kustomizations.format_build(root))
        self._add_unit(Unevaluated(UnevaluatedReason.KUSTOMIZE, command, root), unit)

    def _add_unit(self, entry: Unevaluated, unit: Unit | None) -> None:
        if unit is None:
            self.add(replace(entry, is_renderable=self._rendering is None))
        elif unit.error:
            self.add(replace(entry, error=unit.error, lacks_program=unit.lacks_program))

    def add_object(self, item: Item, reason: UnevaluatedReason) -> None:
        """Record an object that may create, change or reject pods."""
        if self._scopes.is_selected(item.file, get_namespace(item.value)):
            command = self._format_dry_run() if reason is UnevaluatedReason.ADMISSION else self._live
            self.add(_describe_object(item, reason, command))

    def _format_dry_run(self) -> str:
        arguments = [format_argument(path) for path in self._paths]
        return shlex.join(["lab", "try", *arguments, "--live"]) + self._render_flag

    def add_unapplied(self, obj: Located, command: str) -> None:
        """Record an object that reaches a pod, and that only ``command`` applies."""
        self._add_located(obj, UnevaluatedReason.ADMISSION, command + self._render_flag)

    def add_unplaced(self, obj: Located) -> None:
        """Record an object of which it is unclear which pods it reaches."""
        self._add_located(obj, UnevaluatedReason.SCOPE, self._live)

    def _add_located(self, obj: Located, reason: UnevaluatedReason, command: str) -> None:
        subject = _read_subject(obj)
        self.add(Unevaluated(reason, command, obj.file, obj.line, obj.title, get_namespace(obj), subject=subject))

    def add_field(self, item: Item, line: int | None, message: str) -> None:
        """Record an unknown field."""
        dry_run = "kubectl apply --dry-run=server -f"
        if unit := self._rendering and self._rendering.find_origin(item.file):
            build = _format_helm(unit.root) if unit.is_chart else self._kustomizations.format_build(unit.root)
            command = f"{build} | {dry_run} -"
        else:
            source = _quote(item.file) if os.path.isfile(item.file) else "-"
            command = f"{dry_run} {source}"
        entry = _describe_object(item, UnevaluatedReason.FIELD, command)
        self.add(replace(entry, line=line, title=f"{entry.title}: {message}"))

    def add_release(self, item: Item) -> None:
        """Record a Helm release that a controller installs."""
        if self._scopes.is_selected(item.file, get_namespace(item.value)):
            entry = self._describe_release(item)
            self._releases[entry] = item
            self.add(entry)

    def update_releases(self) -> None:
        """Describe the releases again, because a Kustomization of Flux may come after those that it deploys."""
        updated = {entry: self._describe_release(item) for entry, item in self._releases.items()}
        self.entries = {updated.get(entry, entry): None for entry in self.entries}

    def _describe_release(self, item: Item) -> Unevaluated:
        inclusions = self._kustomizations.find_inclusions(item.file)
        deployed_to = self.flux.find(item.file) or {entry.namespace for entry in inclusions if entry.namespace}
        query = releases.format_query(item.value, deployed_to)
        command = self._pipe(query) if query else self._live
        return replace(_describe_object(item, UnevaluatedReason.RELEASE, command), for_all=self._live)

    def format_rendering(self, chart: str, *flags: str) -> str:
        """Return the pipeline that renders a chart and evaluates the output."""
        return self._pipe(_format_helm(chart, *flags))

    def _find_unit(self, root: str, *, is_chart: bool) -> Unit | None:
        return self._rendering.find_unit(root, is_chart=is_chart) if self._rendering else None

    def _pipe(self, command: str) -> str:
        return f"{command} | {self._lab} -"


def _quote(path: str) -> str:
    return shlex.quote(format_argument(path))


def _format_helm(chart: str, *flags: str) -> str:
    return shlex.join(["helm", "template", *flags, format_argument(chart)])


def _describe_object(item: Item, reason: UnevaluatedReason, command: str) -> Unevaluated:
    namespace = get_namespace(item.value)
    subject = _read_subject(item.value)
    return Unevaluated(reason, command, item.file, item.first_line, _format_title(item), namespace, subject=subject)


def _read_subject(obj: Object) -> Title:
    return Title(str(obj.get("kind") or ""), str(get_mapping(obj, "metadata").get("name") or ""))


def _format_title(item: Item) -> str:
    obj = item.value
    name = get_mapping(obj, "metadata").get("name")
    title = " ".join(str(part) for part in (obj.get("kind"), name) if part)
    for key in ("apiVersion", "kind"):
        if "spec" in obj and key not in obj:
            subject = title or "an object"
            return f"{subject} has no `{key}`"
    return title
