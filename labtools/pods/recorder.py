"""Record the input that was not evaluated, each part with the command that would evaluate it."""

import os
import shlex
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from lab.manifest.read import Item, Problem, format_argument, quote_argument
from lab.manifest.workloads import ContextObject, Title, get_mapping, get_namespace
from labtools.gitops import releases
from labtools.pods.scope import Scopes
from labtools.reader.chart_files import find_innermost_chart
from labtools.reader.listing import is_manifest
from labtools.reader.walk import InputReader
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import CHART, KUSTOMIZATION, TEMPLATE, Gap, Unjudged

if TYPE_CHECKING:
    from labtools.pods.outputs import RenderedInput


class Recorder:
    """Adds the entries of a subcommand to its account. Objects outside of the selected namespace get none."""

    def __init__(
        self,
        subcommand: str,
        reader: InputReader,
        rendering: RenderedInput | None,
        scopes: Scopes,
        account: InputAccount,
    ) -> None:
        self._account = account
        self._charts = reader.known_charts
        self._kustomizations = reader.kustomizations
        self._rendering = rendering
        self._scopes = scopes
        self._paths = reader.listing.paths
        self._lab = f"lab {subcommand}"
        self._live = "lab scan --live" if subcommand == "scan" else "lab why --live"
        self._render_flag = " --render" if rendering else ""
        self._releases: dict[Unjudged, Item] = {}

    def add_folder(self, folder: Unjudged) -> None:
        """Record a directory that is read only if an argument names it."""
        self._account.add(replace(folder, command=f"{self._lab} {quote_argument(folder.file)}{self._render_flag}"))

    def add_file(self, file: str, gap: Gap) -> None:
        """Record a file, or the chart that it is a part of."""
        command = self._format_file_command(file, gap)
        chart = self._charts.find(os.path.dirname(file))
        if chart is None or not (is_manifest(file) or self._charts.is_part(file, chart)):
            for_all = command if gap is Gap.CODE else ""
            self._account.add(Unjudged(gap, file, command=command, for_all=for_all))
            return
        unit = self._rendering.find_unit(chart, is_chart=True) if self._rendering else None
        is_unrendered = self._rendering is None or (unit is not None and not unit.outputs)
        if is_unrendered or self._is_chart_part(file, chart) or self._charts.open(chart).is_library:
            self.add_chart(chart)
        else:
            self._account.add(Unjudged(gap, file, command=command))

    def _is_chart_part(self, file: str, chart: str) -> bool:
        return self._charts.is_part(file, find_innermost_chart(file, chart))

    def _format_file_command(self, file: str, gap: Gap) -> str:
        if gap is Gap.NOT_ENTERED:
            return f"{self._lab} {quote_argument(file)}"
        if gap is Gap.TEMPLATE and file.endswith(".jsonnet"):
            return self._pipe(f"jsonnet {quote_argument(file)}")
        if gap is Gap.TEMPLATE and self._rendering and (chart := self._rendering.other_values.get(file)):
            return self.format_rendering(chart, f"--values={file}")
        return self._live

    def add_chart(self, chart: str) -> None:
        """Record a chart, unless it was rendered or is a library."""
        opened = self._charts.open(chart)
        entry = self._find_failure(chart, CHART)
        if opened.is_library or entry is None:
            return
        flags = ["--dependency-update"] if opened.declared else []
        if "kubeVersion" in entry.error:
            flags = ["--kube-version=VERSION"]
        elif entry.gap in (Gap.CHART_FAILED, Gap.EMPTY):
            flags = ["--values=VALUES.yaml"]
        self._account.add(replace(entry, command=self.format_rendering(chart, *flags)))

    def add_kustomization(self, root: str) -> None:
        """Record a kustomization, unless it was built."""
        if self._kustomizations.is_component(root):
            self._account.add(Unjudged(Gap.COMPONENT, root, "component"))
        elif entry := self._find_failure(root, KUSTOMIZATION):
            would_fail_again = entry.gap in (Gap.BUILD_FAILED, Gap.EMPTY) and not self._kustomizations.needs_flags(root)
            self._account.add(
                replace(entry, command="" if would_fail_again else self._pipe(self._kustomizations.format_build(root)))
            )

    def _find_failure(self, root: str, noun: str) -> Unjudged | None:
        """Return why a chart or a kustomization has no output, unless it has one or is excluded."""
        if self._rendering is None:
            return Unjudged(Gap.NOT_RENDERED, root, noun)
        unit = self._rendering.find_unit(root, is_chart=noun == CHART)
        return unit.failure if unit else None

    def add_object(self, item: Item, gap: Gap) -> None:
        """Record an object that may create, change or reject pods."""
        if self._scopes.is_selected(item.file, get_namespace(item.value)):
            command = self._format_dry_run() if gap is Gap.ADMISSION else self._format_file_command(item.file, gap)
            self._account.add(_describe_object(item, gap, command))

    def _format_dry_run(self) -> str:
        arguments = [format_argument(path) for path in self._paths]
        return shlex.join(["lab", "try", *arguments, "--live"]) + self._render_flag

    def add_context(self, obj: ContextObject, gap: Gap, command: str = "") -> None:
        """Record an object that was not applied to pods. Without a ``command``, only the cluster has the answer."""
        command = command + self._render_flag if command else self._live
        entry = _describe_object(Item(value=obj, file=obj.file), gap, command)
        self._account.add(replace(entry, line=obj.line, title=obj.title))

    def add_field(self, item: Item, line: int | None, message: str) -> None:
        """Record an unknown field."""
        dry_run = "kubectl apply --dry-run=server -f"
        if unit := self._rendering and self._rendering.find_origin(item.file):
            build = _format_helm(unit.root) if unit.is_chart else self._kustomizations.format_build(unit.root)
            command = f"{build} | {dry_run} -"
        else:
            source = quote_argument(item.file) if os.path.isfile(item.file) else "-"
            command = f"{dry_run} {source}"
        entry = _describe_object(item, Gap.FIELD, command)
        self._account.add(replace(entry, line=line, title=f"{entry.title}: {message}"))

    def add_release(self, item: Item) -> None:
        """Record a Helm release that a controller installs."""
        if self._scopes.is_selected(item.file, get_namespace(item.value)):
            entry = self._describe_release(item, set())
            self._releases[entry] = item
            self._account.add(entry)

    def update_releases(self, find_namespaces: Callable[[str], set[str]]) -> None:
        """Describe the releases again, because a Kustomization of Flux may come after those that it deploys."""
        updated = {
            entry: self._describe_release(item, find_namespaces(item.file)) for entry, item in self._releases.items()
        }
        self._account.entries = {updated.get(entry, entry): None for entry in self._account.entries}

    def _describe_release(self, item: Item, targets: set[str]) -> Unjudged:
        inclusions = self._kustomizations.find_inclusions(item.file)
        deployed_to = targets or {entry.namespace for entry in inclusions if entry.namespace}
        query = releases.format_query(item.value, deployed_to)
        command = self._pipe(query) if query else self._live
        return replace(_describe_object(item, Gap.RELEASE, command), for_all=self._live)

    def format_rendering(self, chart: str, *flags: str) -> str:
        """Return the pipeline that renders a chart and evaluates the output."""
        return self._pipe(_format_helm(chart, *flags))

    def _pipe(self, command: str) -> str:
        return f"{command} | {self._lab} -"


def describe_problem(problem: Problem) -> Unjudged:
    """Return the entry for an error of a parser."""
    noun = TEMPLATE if problem.is_template else "file"
    return Unjudged(Gap.UNREADABLE, problem.file, noun, problem.text, line=problem.line)


def _format_helm(chart: str, *flags: str) -> str:
    return shlex.join(["helm", "template", *flags, format_argument(chart)])


def _describe_object(item: Item, gap: Gap, command: str) -> Unjudged:
    obj = item.value
    subject = Title(str(obj.get("kind") or ""), str(get_mapping(obj, "metadata").get("name") or ""))
    title = str(subject).strip()
    missing = [key for key in ("apiVersion", "kind") if key not in obj]
    if missing and "spec" in obj:
        title = f"{title or 'an object'} has no `{missing[0]}`"
    namespace = get_namespace(obj)
    return Unjudged(
        gap, item.file, line=item.first_line, title=title, namespace=namespace, subject=subject, command=command
    )
