"""Walk the input of `lab scan`, `lab why` and `lab try`, and account for all of it.

Every file and object is evaluated, has no sign of a pod, or is recorded as a problem or as not evaluated.
"""

from __future__ import annotations

import functools
import os
import re
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from lab.core.model import UsageError
from lab.core.texts import UnreadableText, format_file_name, is_binary, read_text
from lab.manifest import charts, fragments
from lab.manifest.fields import find_unknown_fields
from lab.manifest.kustomize import NAMES, Kustomizations
from lab.manifest.podspecs import search
from lab.manifest.read import (
    MANIFEST_SUFFIXES,
    SUFFIXES,
    Item,
    Problem,
    find_files,
    format_argument,
    identify_file,
    is_special_file,
    read,
)
from lab.manifest.scope import Located, Placement, Scopes
from lab.manifest.unevaluated import Reason, Unevaluated
from lab.manifest.workloads import NAMESPACED_KINDS, Workload, get_mapping, get_namespace, is_built_in
from lab.rules.validation import find_structure_error

if TYPE_CHECKING:
    from lab.manifest.render import Rendering, Unit

_ARCHIVES = (".tgz", ".tar", ".zip", ".gz", ".bz2", ".xz", ".zst")
_VERSION_CONTROL = (".git", ".hg", ".svn", ".jj")
_CACHE_MARKERS = ("CACHEDIR.TAG", "pyvenv.cfg")


class Source(NamedTuple):
    """The text of a file. Errors in it are harmless unless the user ``named`` it or it is about Kubernetes."""

    text: str
    file: str
    named: bool = True


class Walker:
    """The input of a subcommand, restricted to a namespace if one is given. ``extra_kinds`` are kept as context.

    With ``render``, the output of helm and kubectl replaces charts and kustomizations. Helm renders for 1.``minor``.
    """

    def __init__(
        self, paths: Sequence[str] = (), subcommand: str = "why", namespace: str | None = None,
        extra_kinds: Iterable[str] = (), *, render: bool = False, minor: int | None = None,
    ) -> None:  # fmt: skip
        self.problems: list[Problem] = []
        self.unevaluated: dict[Unevaluated, None] = {}
        self._lab, self._live = f"lab {subcommand}", f"lab {'scan' if subcommand == 'scan' else 'why'} --live"
        self._render_flag = " --render" if render else ""
        self._dry_run = shlex.join(["lab", "try", *map(format_argument, paths), "--live"]) + self._render_flag
        self._roots = [Path(path).absolute() for path in paths if os.path.isdir(path)]
        self._unentered: list[str] = []
        self._files = self._list_files(paths)
        self._kustomizations = Kustomizations(path for path, _ in self._files.values())
        self._rendering: Rendering | None = None
        if render:
            from lab.manifest import render as renderer

            files = [path for path, _ in self._files.values()]
            self._rendering = renderer.Rendering(files, self._kustomizations, namespace, minor)
        self.scopes = Scopes(self._kustomizations, namespace, extra_kinds, paths)
        self.find_chart = functools.cache(charts.find_chart)
        self._count = 0
        self._reached: set[int] = set()
        self._has_pod_without_namespace = False

    def _list_files(self, paths: Sequence[str]) -> dict[object, tuple[str, bool]]:
        """Return each distinct file and whether it was named, by its identity."""

        def fail(error: OSError) -> None:
            self.problems.append(Problem(format_file_name(error.filename), None, f"cannot be read: {error.strerror}"))

        files: dict[object, tuple[str, bool]] = {}
        for path in paths:
            named = not os.path.isdir(path)
            for file in [path] if named else find_files(path, fail, ("",), self._unentered.append):
                first, was_named = files.get(key := identify_file(file), (file, False))
                # Of several links to a file, one that is evaluated must be kept.
                is_better = not _is_manifest(first) and _is_manifest(file)
                files[key] = (file if is_better else first, named or was_named)
        return files

    def open(self) -> Iterator[Source]:
        """Yield the text files and the rendered output, and record the rest."""
        yield from self._open_rendered()
        for path, named in self._files.values():
            if self._is_replaced(path):
                continue
            file = "<stdin>" if path == "-" else format_file_name(os.path.normpath(path))
            is_expected = named or file.lower().endswith(SUFFIXES)
            if not is_expected and file.lower().endswith(_ARCHIVES):
                self._skip_file(file, Reason.ARCHIVE, self._live)
            elif is_expected and not named and is_special_file(path):
                self.problems.append(Problem(file, None, "not a regular file; name it as an argument to read it"))
            elif is_expected or (os.path.isfile(path) and not is_binary(path)):
                try:
                    text = read_text(path)
                except UnreadableText as error:
                    self.problems.append(Problem(file, None, error.cause, harmless=not is_expected))
                    continue
                if path == "-" and (not text or text.isspace()):
                    self.problems.append(Problem(file, None, "it is empty; did the previous command fail?"))
                    continue
                if os.path.basename(file) == charts.CHART_FILE:
                    self._skip_file(file, Reason.CHART, self._live)
                yield Source(text, file, named)
        for folder in self._unentered:
            if not self._is_replaced(folder) and self._has_unread_pods(folder):
                folder = format_file_name(os.path.normpath(folder))
                self._add(Unevaluated(Reason.UNNAMED, f"{self._lab} {_quote(folder)}{self._render_flag}", folder))
        for root in list(self._kustomizations.incomplete):
            self._skip_kustomization(root)

    def _open_rendered(self) -> Iterator[Source]:
        units = self._rendering.units if self._rendering else []
        for unit in units:
            if unit.error and unit.is_chart:
                self._skip_chart(unit.root)
            elif unit.error:
                self._skip_kustomization(unit.root)
            for file, text in unit.outputs.items():
                yield Source(text, file)

    def _is_replaced(self, path: str) -> bool:
        return self._rendering is not None and self._rendering.is_replaced(path)

    def _find_origin(self, file: str) -> Unit | None:
        return self._rendering.find_origin(file) if self._rendering else None

    def _find_unit(self, root: str, *, is_chart: bool) -> Unit | None:
        return self._rendering.find_unit(root, is_chart=is_chart) if self._rendering else None

    def _has_unread_pods(self, folder: str) -> bool:
        if os.path.basename(folder) in _VERSION_CONTROL or any(Path(folder, name).exists() for name in _CACHE_MARKERS):
            return False
        for file in find_files(folder, lambda error: None, ("",)):
            if identify_file(file) in self._files or self._is_replaced(file):
                continue
            if os.path.isfile(file) and not is_binary(file):
                with suppress(UnreadableText):
                    if os.path.basename(file) in NAMES or fragments.CREATES_PODS.search(read_text(file)):
                        return True
        return False

    def skip_text(self, text: str, file: str) -> None:
        """Record text that is not parsed, if it may create pods."""
        if not fragments.CREATES_PODS.search(text):
            return
        if file.endswith(".jsonnet"):
            self._skip_file(file, Reason.UNRENDERED, self._pipe(f"jsonnet {_quote(file)}"))
        elif not file.lower().endswith(SUFFIXES) and _is_plain_manifest(text):
            self._skip_file(file, Reason.UNNAMED, f"{self._lab} {_quote(file)}")
        else:
            self._skip_file(file, Reason.UNRENDERED, self._live)

    def skip_scalars(self, text: str, file: str) -> None:
        """Record YAML without any mapping. Much code is valid as one long scalar."""
        self.skip_text(re.sub(r"(?m)^[ \t]*#.*", "", text), file)

    def skip_template(self, file: str) -> None:
        """Record a file that is a template."""
        self._skip_file(file, Reason.UNRENDERED, self._live)

    def add_error(self, problem: Problem, source: Source) -> None:
        """Record a syntax error. A template has one in most documents, so only its first is kept."""
        last = self.problems[-1] if self.problems else None
        if not (problem.is_template and last and last.is_template and last.file == problem.file):
            self.problems.append(
                replace(problem, harmless=not source.named and not fragments.RELEVANT.search(source.text))
            )

    def is_chart_template(self, file: str) -> bool:
        """Return whether a file is a template that Helm has yet to render."""
        if self._find_origin(file):
            return False
        chart = self.find_chart(os.path.dirname(file))
        return chart is not None and "templates" in Path(os.path.relpath(file, chart)).parts

    def stream(self) -> Iterator[Workload]:
        """Yield the numbered workloads of all manifests. Pass each to :meth:`place` once all were read."""
        for source in self.open():
            if not (source.named or _is_manifest(source.file)) or source.file.lower().endswith((".tf", ".toml")):
                self.skip_text(source.text, source.file)
                continue
            entry = None
            for entry in read(source.text, source.file):
                if isinstance(entry, Item):
                    yield from self.split(entry)
                elif entry.is_template and self.is_chart_template(source.file):
                    self.skip_template(source.file)
                else:
                    self.add_error(entry, source)
            if entry is None:
                self.skip_scalars(source.text, source.file)

    def split(self, item: Item) -> Iterator[Workload]:
        """Account for an object and yield its complete workloads."""
        try:
            matches = [match for match in search(item) if isinstance(match, Workload)]
        except UsageError as error:
            self.problems.append(Problem(item.file, item.first_line, str(error)))
            return
        for workload in self.account(item, matches):
            if message := find_structure_error(workload.spec):
                self.problems.append(Problem(*workload.location, f"{workload.title}: {message}"))
            else:
                self._count += 1
                yield replace(workload, number=self._count)

    def account(self, item: Item, matches: Sequence[Workload], *, is_evaluated: bool = False) -> list[Workload]:
        """Return the complete workloads among an object's matches, and record whatever else it may lead to.

        ``is_evaluated`` means that the caller has evaluated partial or embedded pod specs of the object.
        """
        obj, kind = item.value, item.value.get("kind") or item.kind
        kind = kind if isinstance(kind, str) else None

        def mentions_pods() -> bool:
            return fragments.mentions_pods(obj, functools.partial(self._is_in_input, item.file))

        is_rendered = self._find_origin(item.file) is not None
        if not is_rendered and (folder := self._kustomizations.find_owner(item.file)):
            if matches or mentions_pods():
                for root in self._kustomizations.list_roots(folder):
                    self._skip_kustomization(root)
            return []
        is_context = self.scopes.add(item, kind)
        if kind == "Pod" and len(matches) == 1 and matches[0].is_stored and "containers" in matches[0].spec:
            # An API server has validated it, and a cluster has many.
            return list(matches)
        if not matches and fragments.affects_admission(obj, kind):
            self._skip_object(item, Reason.ADMISSION, self._dry_run)
            return []
        whole = [
            match for match in matches if kind and kind not in fragments.RELEASES and not fragments.is_patch(match)
        ]
        unknown = list(find_unknown_fields(obj, kind))
        # `lab why` and `lab try` reject such a workload instead.
        for path, message in unknown if is_evaluated or not whole else ():
            self.skip_field(item, item.line(path), message)
        if kind in fragments.RELEASES:
            self._skip_object(item, Reason.RELEASE, self._pipe(_format_release_query(item)))
        elif not (is_context or unknown) and (len(whole) < len(matches) or (not matches and mentions_pods())):
            if "apiVersion" not in obj and not is_rendered and self.find_chart(os.path.dirname(item.file)):
                self.skip_template(item.file)
            elif not is_evaluated:
                self._skip_object(item, Reason.UNRENDERED if is_built_in(obj) else Reason.CUSTOM, self._live)
        for inclusion in self._kustomizations.find_inclusions(item.file) if whole or is_context else ():
            name = str(get_mapping(obj, "metadata").get("name")) if inclusion.patches else ""
            if any(patch.matches(kind, name) for patch in inclusion.patches):
                self._skip_kustomization(inclusion.root)
        return [replace(match, errors=tuple(text for _, text in unknown)) for match in whole] if unknown else whole

    def place(self, file: str, namespace: str | None, kind: str | None = None, name: str = "") -> list[Placement]:
        """See :meth:`lab.manifest.scope.Scopes.place`."""
        placements = self.scopes.place(file, namespace, kind, name)
        if self._rendering:
            placements = [self._rendering.restrict(file, placement) for placement in placements]
        for placement in placements:
            self._reached.update(map(id, placement.context))
            self._has_pod_without_namespace |= placement.namespace is None
        return placements

    def skip_context(self, unapplied: Iterable[str] = (), command: str = "") -> None:
        """After :meth:`place`, record the objects whose pods are unclear, and those of kinds that are not applied."""
        for obj in self.scopes.objects:
            if id(obj) in self._reached:
                if obj["kind"] in unapplied:
                    self._skip_located(obj, Reason.ADMISSION, command + self._render_flag)
            elif obj["kind"] in NAMESPACED_KINDS and self.scopes.is_selected(obj.file, get_namespace(obj)):
                inclusions = self._kustomizations.find_inclusions(obj.file)
                has_namespace = get_namespace(obj) or all(inclusion.namespace for inclusion in inclusions)
                if self._has_pod_without_namespace or not has_namespace:
                    self._skip_located(obj, Reason.SCOPE, self._live)

    def skip_field(self, item: Item, line: int | None, message: str) -> None:
        """Record an unknown field."""
        dry_run = "kubectl apply --dry-run=server -f"
        if unit := self._find_origin(item.file):
            build = _format_helm(unit.root) if unit.is_chart else self._kustomizations.format_build(unit.root)
            command = f"{build} | {dry_run} -"
        else:
            command = f"{dry_run} {_quote(item.file) if os.path.isfile(item.file) else '-'}"
        title = f"{_format_title(item)}: {message}"
        self._add(Unevaluated(Reason.FIELD, command, item.file, line, title, get_namespace(item.value)))

    def _skip_located(self, obj: Located, reason: Reason, command: str) -> None:
        self._add(Unevaluated(reason, command, obj.file, obj.line, obj.title, get_namespace(obj)))

    def _skip_object(self, item: Item, reason: Reason, command: str) -> None:
        if self.scopes.is_selected(item.file, namespace := get_namespace(item.value)):
            self._add(Unevaluated(reason, command, item.file, item.first_line, _format_title(item), namespace))

    def _skip_file(self, file: str, reason: Reason, command: str) -> None:
        """Record a file, or the chart that it is a part of."""
        chart = self.find_chart(os.path.dirname(file))
        if chart is None or not (_is_manifest(file) or charts.is_part(file, chart)):
            self._add(Unevaluated(reason, command, file))
            return
        unit = self._find_unit(chart, is_chart=True)
        is_unrendered = self._rendering is None or (unit is not None and not unit.outputs)
        if is_unrendered or charts.is_part(file, chart) or charts.list_helm_flags(chart) is None:
            self._skip_chart(chart)
        elif charts.is_values_file(file):
            # Only the default values were rendered.
            self._add(Unevaluated(reason, self._pipe(_format_helm(chart, f"--values={file}")), file))
        else:
            self._add(Unevaluated(reason, command, file))

    def _skip_chart(self, chart: str) -> None:
        flags = charts.list_helm_flags(chart)
        if flags is not None:
            entry = Unevaluated(Reason.CHART, self._pipe(_format_helm(chart, *flags)), chart)
            self._skip_unit(entry, self._find_unit(chart, is_chart=True))

    def _skip_kustomization(self, root: str) -> None:
        if self._kustomizations.is_component(root):
            self._add(Unevaluated(Reason.COMPONENT, "", root))
        else:
            entry = Unevaluated(Reason.KUSTOMIZE, self._pipe(self._kustomizations.format_build(root)), root)
            self._skip_unit(entry, self._find_unit(root, is_chart=False))

    def _skip_unit(self, entry: Unevaluated, unit: Unit | None) -> None:
        """Record a chart or kustomization, unless it was rendered."""
        if unit is None:
            self._add(replace(entry, is_renderable=self._rendering is None))
        elif unit.error:
            self._add(replace(entry, error=unit.error))

    def _add(self, entry: Unevaluated) -> None:
        self.unevaluated[entry] = None

    def _pipe(self, command: str) -> str:
        return f"{command} | {self._lab} -"

    def _is_in_input(self, file: str, path: str) -> bool:
        """Return whether a path, relative to the unknown root of a file's repository, is a directory of the input."""
        folders = (parent / path.lstrip("/") for parent in Path(file).absolute().parents)
        return any(os.path.isdir(folder) and folder.is_relative_to(root) for folder in folders for root in self._roots)


def _quote(path: str) -> str:
    return shlex.quote(format_argument(path))


def _format_helm(chart: str, *flags: str) -> str:
    return shlex.join(["helm", "template", *flags, format_argument(chart)])


def _is_manifest(file: str) -> bool:
    return file.lower().endswith(MANIFEST_SUFFIXES) or os.path.basename(file) in NAMES


def _is_plain_manifest(text: str) -> bool:
    return "apiVersion" in text and all(isinstance(item, Item) and "kind" in item.value for item in read(text, ""))


def _format_release_query(item: Item) -> str:
    """Return the command that prints what Flux or k3s has installed."""
    spec, name = get_mapping(item.value, "spec"), get_mapping(item.value, "metadata").get("name")
    namespace, target = spec.get("storageNamespace") or get_namespace(item.value), spec.get("targetNamespace")
    if item.value.get("kind") == "HelmRelease":
        name = spec.get("releaseName") or (f"{target}-{name}" if target else name)
    else:
        namespace = target or namespace
    return shlex.join(["helm", "get", "manifest", str(name), *(["-n", str(namespace)] if namespace else [])])


def _format_title(item: Item) -> str:
    parts = item.value.get("kind"), get_mapping(item.value, "metadata").get("name")
    title = " ".join(str(part) for part in parts if part)
    if missing := [key for key in ("apiVersion", "kind") if "spec" in item.value and key not in item.value]:
        return f"{title or 'an object'} has no `{missing[0]}`"
    return title
