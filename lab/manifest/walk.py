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
from typing import NamedTuple

from lab.core.model import UsageError
from lab.core.texts import UnreadableText, format_file_name, is_binary, read_text
from lab.manifest import fragments
from lab.manifest.fields import find_unknown_fields
from lab.manifest.kustomize import NAMES, Kustomizations
from lab.manifest.podspecs import search
from lab.manifest.read import (
    MANIFEST_SUFFIXES,
    SUFFIXES,
    Item,
    Problem,
    find_files,
    identify_file,
    is_special_file,
    read,
)
from lab.manifest.scope import Located, Placement, Scopes
from lab.manifest.unevaluated import Reason, Unevaluated
from lab.manifest.workloads import NAMESPACED_KINDS, Workload, get_mapping, get_namespace, is_built_in
from lab.rules.validation import find_structure_error

_ARCHIVES = (".tgz", ".tar", ".zip", ".gz", ".bz2", ".xz", ".zst")
_CHART_PART = re.compile(r"^(?:templates|charts|files)/|\.md(?:\.gotmpl)?$")
_VERSION_CONTROL = (".git", ".hg", ".svn", ".jj")
_CACHE_MARKERS = ("CACHEDIR.TAG", "pyvenv.cfg")


class Source(NamedTuple):
    """The text of a file. Errors in it are harmless unless the user ``named`` it or it is about Kubernetes."""

    text: str
    file: str
    named: bool = True


class Walker:
    """The input of a subcommand, restricted to a namespace if one is given. ``extra_kinds`` are kept as context."""

    def __init__(
        self, paths: Sequence[str] = (), subcommand: str = "why", namespace: str | None = None,
        extra_kinds: Iterable[str] = (), *, render: bool = False, minor: int | None = None,
    ) -> None:  # fmt: skip
        self.problems: list[Problem] = []
        self.unevaluated: dict[Unevaluated, None] = {}
        self._lab, self._live = f"lab {subcommand}", f"lab {'scan' if subcommand == 'scan' else 'why'} --live"
        self._dry_run = shlex.join(["lab", "try", *paths, "--live"])
        self._roots = [Path(path).absolute() for path in paths if os.path.isdir(path)]
        self._unentered: list[str] = []
        self._files = self._list_files(paths)
        self._kustomizations = Kustomizations(path for path, _ in self._files.values())
        self.scopes = Scopes(self._kustomizations, namespace, extra_kinds)
        self.find_chart = functools.cache(_find_chart)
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
        """Yield the text files, and record the rest."""
        for path, named in self._files.values():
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
                if os.path.basename(file) == "Chart.yaml":
                    self._skip_file(file, Reason.CHART, self._live)
                yield Source(text, file, named)
        for folder in self._unentered:
            if self._has_unread_pods(folder):
                folder = format_file_name(os.path.normpath(folder))
                self._add(Unevaluated(Reason.UNNAMED, f"{self._lab} {shlex.quote(folder)}", folder))
        for root in list(self._kustomizations.incomplete):
            self._skip_kustomization(root)

    def _has_unread_pods(self, folder: str) -> bool:
        if os.path.basename(folder) in _VERSION_CONTROL or any(Path(folder, name).exists() for name in _CACHE_MARKERS):
            return False
        for file in find_files(folder, lambda error: None, ("",)):
            if identify_file(file) not in self._files and os.path.isfile(file) and not is_binary(file):
                with suppress(UnreadableText):
                    if os.path.basename(file) in NAMES or fragments.CREATES_PODS.search(read_text(file)):
                        return True
        return False

    def skip_text(self, text: str, file: str) -> None:
        """Record text that is not parsed, if it may create pods."""
        if not fragments.CREATES_PODS.search(text):
            return
        if file.endswith(".jsonnet"):
            self._skip_file(file, Reason.UNRENDERED, self._pipe(f"jsonnet {shlex.quote(file)}"))
        elif not file.lower().endswith(SUFFIXES) and _is_plain_manifest(text):
            self._skip_file(file, Reason.UNNAMED, f"{self._lab} {shlex.quote(file)}")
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
        """Return whether Helm renders a file."""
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

        if folder := self._kustomizations.find_owner(item.file):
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
            if "apiVersion" not in obj and self.find_chart(os.path.dirname(item.file)):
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
        for placement in placements:
            self._reached.update(map(id, placement.context))
            self._has_pod_without_namespace |= placement.namespace is None
        return placements

    def skip_context(self, unapplied: Iterable[str] = (), command: str = "") -> None:
        """After :meth:`place`, record the objects whose pods are unclear, and those of kinds that are not applied."""
        for obj in self.scopes.objects:
            if id(obj) in self._reached:
                if obj["kind"] in unapplied:
                    self._skip_located(obj, Reason.ADMISSION, command)
            elif obj["kind"] in NAMESPACED_KINDS and self.scopes.is_selected(obj.file, get_namespace(obj)):
                inclusions = self._kustomizations.find_inclusions(obj.file)
                has_namespace = get_namespace(obj) or all(inclusion.namespace for inclusion in inclusions)
                if self._has_pod_without_namespace or not has_namespace:
                    self._skip_located(obj, Reason.SCOPE, self._live)

    def skip_field(self, item: Item, line: int | None, message: str) -> None:
        """Record an unknown field."""
        command = f"kubectl apply --dry-run=server -f {shlex.quote(item.file) if os.path.isfile(item.file) else '-'}"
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
        if chart is None or not (
            _is_manifest(file) or _CHART_PART.search(Path(os.path.relpath(file, chart)).as_posix())
        ):
            self._add(Unevaluated(reason, command, file))
        elif (flags := _list_helm_flags(chart)) is not None:
            self._add(Unevaluated(Reason.CHART, self._pipe(shlex.join(["helm", "template", *flags, chart])), chart))

    def _skip_kustomization(self, root: str) -> None:
        self._add(Unevaluated(Reason.KUSTOMIZE, self._pipe(self._kustomizations.format_build(root)), root))

    def _add(self, entry: Unevaluated) -> None:
        self.unevaluated[entry] = None

    def _pipe(self, command: str) -> str:
        return f"{command} | {self._lab} -"

    def _is_in_input(self, file: str, path: str) -> bool:
        """Return whether a path, relative to the unknown root of a file's repository, is a directory of the input."""
        folders = (parent / path.lstrip("/") for parent in Path(file).absolute().parents)
        return any(os.path.isdir(folder) and folder.is_relative_to(root) for folder in folders for root in self._roots)


def _is_manifest(file: str) -> bool:
    return file.lower().endswith(MANIFEST_SUFFIXES) or os.path.basename(file) in NAMES


def _is_plain_manifest(text: str) -> bool:
    return "apiVersion" in text and all(isinstance(item, Item) and "kind" in item.value for item in read(text, ""))


def _find_chart(folder: str) -> str | None:
    """Return the chart that a directory is in. A subchart belongs to its parent."""
    for path in (Path(folder), *Path(folder).parents, *Path(folder).absolute().parents):
        if os.path.isfile(path / "Chart.yaml"):
            is_subchart = path.parent.name == "charts" and os.path.isfile(path.parent.parent / "Chart.yaml")
            return _find_chart(str(path.parent)) if is_subchart else str(path)
    return None


def _list_helm_flags(chart: str) -> list[str] | None:
    """Return the flags that ``helm template`` needs; None for a library chart, which creates nothing."""
    with suppress(UnreadableText):
        for item in read(read_text(os.path.join(chart, "Chart.yaml")), chart):
            if isinstance(item, Item) and item.value.get("type") == "library":
                return None
            if isinstance(item, Item) and item.value.get("dependencies"):
                return ["--dependency-update"]
    return []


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
