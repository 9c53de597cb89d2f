"""Decide which LimitRanges, quotas and other objects of an input reach a pod.

A *unit* is what is applied together: an outermost kustomization, a rendered chart, or else one file. An object with a
namespace reaches the pods of that namespace; one without reaches only its own unit. If it is not in a kustomization
either, it is *loose*, and ``-n`` gives it its namespace. Without ``-n``, a LimitRange near a pod is a *candidate*: it
is named, but not applied.
"""

import os
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice, product
from typing import Any, NamedTuple

from lab.manifest.podspecs import list_workloads
from lab.manifest.read import Item
from lab.manifest.workloads import (
    ACCOUNT,
    CLUSTER_KINDS,
    NAMESPACED_KINDS,
    PROGRAM_KINDS,
    SERVICE,
    ContextObject,
    Object,
    ObjectKeys,
    ScopeWarning,
    get_group,
    get_mapping,
    get_namespace,
    is_built_in,
)
from labtools.kustomize.kustomizations import Inclusion, Kustomizations
from labtools.pods.origins import FileGroup, Origins, is_helm_output

POD_SECURITY = "pod-security.kubernetes.io/"
_POD_FIELDS = frozenset(("containers", "template", "jobTemplate"))


def cite(obj: Object) -> str:
    """Return an object's kind and name, and its location in a file, such as ``LimitRange small (limits.yaml:1)``."""
    name = get_mapping(obj, "metadata").get("name") or ""
    title = f"{obj['kind']} {name}".strip()
    if isinstance(obj, ContextObject) and obj.line:
        return f"{title} ({obj.file}:{obj.line})"
    return title


class Placement(NamedTuple):
    """A namespace that a pod is deployed to, the objects that reach it there, and what the answer assumes."""

    namespace: str | None
    context: tuple[ContextObject, ...] = ()
    warnings: tuple[ScopeWarning, ...] = ()


class Member(NamedTuple):
    """An object as a ``unit`` deploys it, and the namespace that it has there."""

    obj: ContextObject
    unit: str
    namespace: str | None


Candidates = dict[str, Member]
"""The candidates of one group of files, by the keys of their objects. All pods near them share it."""


class _Definitions:
    """The loose objects of one kind and name. A namespace can hold only one of them."""

    def __init__(self, first: Member) -> None:
        self.have_conflict = False
        self._last = first
        self._by_folder: dict[str, Member] = {}

    def add(self, member: Member) -> None:
        if member.obj.get("spec") != self._last.obj.get("spec"):
            self.have_conflict = True
        self._last = member
        self._by_folder[os.path.dirname(member.unit)] = member

    def select(self, folder: str) -> Member:
        """Return the last one in a directory, or else the last of all, which kubectl would leave in place."""
        return self._by_folder.get(folder, self._last)


class Scopes:
    """Collects objects, then places pods. Pods and loose objects without a namespace go to ``default``.

    ``paths`` are the arguments of the command. Only objects of ``candidate_kinds`` can be candidates.
    """

    def __init__(
        self,
        kustomizations: Kustomizations,
        default: str | None,
        extra_kinds: Iterable[str] = (),
        paths: Sequence[str] = (),
        candidate_kinds: Collection[str] = ("LimitRange",),
    ) -> None:
        self._kustomizations = kustomizations
        self._default = default
        self._kinds = {*NAMESPACED_KINDS, *CLUSTER_KINDS, *extra_kinds}
        self._candidate_kinds = candidate_kinds
        self.origins = Origins(paths)
        self._keys = ObjectKeys()
        self.objects: list[ContextObject] = []
        self._by_unit: dict[str, list[Member]] = defaultdict(list)
        self._by_namespace: dict[str | None, list[Member]] = defaultdict(list)
        self._by_name: list[Member] = []
        """The objects that pods refer to by name."""
        self._loose: dict[tuple[str, bool], _Definitions] = {}
        """The loose objects in the default namespace, by kind and name and by whether a chart has them."""
        self._candidates: dict[tuple[FileGroup, str], Candidates] = defaultdict(dict)
        """By group, and by whether they are ``loose``, ``namespaced``, or namespaced and ``kustomized``."""
        self._namespaces: dict[str, set[str]] = defaultdict(set)
        """The namespaces that each unit names."""
        self._pod_namespaces: dict[str, dict[str | None, None]] = defaultdict(dict)
        """The namespaces of the pods of each unit, in input order."""
        self._charts: set[str] = set()
        self._workload_files: dict[str, frozenset[str]] = {}

    def add_unit(self, name: str, workload_files: frozenset[str], *, is_chart: bool) -> None:
        """Record a chart or a kustomization. Two with a common file of workloads are alternatives."""
        self._workload_files[name] = self._workload_files.get(name, frozenset()) | workload_files
        if is_chart:
            self._charts.add(name)

    def add(self, item: Item, kind: str | None) -> bool:
        """Record an object's namespace, and keep the object if it can reach pods. Return whether it was kept."""
        if kind == "Namespace":
            written_namespace: str | None = str(get_mapping(item.value, "metadata").get("name"))
        else:
            written_namespace = get_namespace(item.value)
        is_kept = self._should_keep(item.value, kind)
        if is_kept:
            self.objects.append(ContextObject(item, str(kind), self._keys))
        is_workload = has_pods(item)
        for inclusion in self._kustomizations.find_inclusions(item.file):
            if namespace := inclusion.namespace or written_namespace:
                self._namespaces[inclusion.root].add(namespace)
            if is_workload:
                self._pod_namespaces[inclusion.root][namespace] = None
            if is_kept:
                self._add_member(Member(self.objects[-1], inclusion.root, namespace or None))
        return is_kept

    def _add_member(self, member: Member) -> None:
        obj = member.obj
        if obj["kind"] in (*CLUSTER_KINDS, *PROGRAM_KINDS, ACCOUNT):
            self._by_name.append(member)
            return
        self._by_unit[member.unit].append(member)
        self._by_namespace[member.namespace].append(member)
        if self._default is None:
            self._add_candidate(member)
        elif member.namespace is None and not _is_kustomized(member):
            key = _identify(obj), is_helm_output(member.unit)
            self._loose.setdefault(key, _Definitions(member)).add(member)

    def _add_candidate(self, member: Member) -> None:
        """Record a policy that ``-n`` can bring together with pods of other units."""
        group = self.origins.find_group(member.obj.file)
        if group is None or member.obj["kind"] not in self._candidate_kinds:
            return
        if member.namespace:
            sort = "kustomized" if _is_kustomized(member) else "namespaced"
        elif not _is_kustomized(member):
            sort = "loose"
        else:
            return
        self._candidates[group, sort][member.obj.key] = member

    def _should_keep(self, obj: Object, kind: str | None) -> bool:
        if kind == "Namespace":
            return kind in self._kinds or bool(select_security_labels(obj))
        if kind == SERVICE:
            # Knative has a kind of the same name, and every cluster has the Service of its own API.
            name = get_mapping(obj, "metadata").get("name")
            is_api = name == "kubernetes" and get_namespace(obj) == "default"
            return kind in self._kinds and not get_group(obj) and not is_api
        return kind in self._kinds

    def is_selected(self, file: str, namespace: str | None) -> bool:
        """Return whether an object may end up in the default namespace, if there is one."""
        if self._default is None:
            return True
        for inclusion in self._kustomizations.find_inclusions(file):
            actual = inclusion.namespace or namespace
            if actual in (None, self._default):
                return True
        return False

    def place(self, file: str, namespace: str | None, kind: str | None = None, name: str = "") -> list[Placement]:
        """Return the distinct placements of a workload; several if kustomizations share it.

        If the overlays ``dev`` and ``prod`` include one Deployment and only ``prod`` has a LimitRange, there are two
        placements, and the LimitRange never reaches the one of ``dev``.
        """
        inclusions = self._kustomizations.find_inclusions(file)
        if not self.objects and inclusions == [Inclusion(file)]:
            if not self.is_selected(file, namespace):
                return []
            return [Placement(namespace or self._default)]
        placements: dict[object, Placement] = {}
        for inclusion in inclusions:
            actual = inclusion.namespace or namespace or self._default
            if self._default not in (None, actual):
                continue
            rivals = {other.root for other in inclusions} - {inclusion.root}
            context, warnings = self._find_context(file, inclusion.root, actual, rivals)
            warnings += self.describe_spread(file, actual, context)
            warnings += self._describe_candidates(file, actual, context)
            if _may_be_patched(inclusion, kind, name, context):
                build = self._kustomizations.format_build(inclusion.root)
                warnings.append(ScopeWarning(f"`{build}` may change this answer"))
            key = (actual, *(obj.key for obj in context))
            earlier = placements[key].warnings if key in placements else ()
            distinct = dict.fromkeys([*earlier, *warnings])
            placements[key] = Placement(actual, context, tuple(distinct))
        return [self._restrict(file, placement) for placement in placements.values()]

    def _restrict(self, file: str, placement: Placement) -> Placement:
        """Return a placement without the objects that share its namespace, but are not deployed with a file."""
        separate = {obj.key for obj in placement.context if self._workload_files and self._is_separate(obj, file)}
        context = tuple(obj for obj in placement.context if obj.key not in separate)
        warnings = tuple(warning for warning in placement.warnings if warning.key not in separate)
        return Placement(placement.namespace, context, warnings)

    def _is_separate(self, obj: ContextObject, file: str) -> bool:
        file_roots, other = (
            {entry.root for entry in self._kustomizations.find_inclusions(name)} for name in (file, obj.file)
        )
        # Without -n, `default` only stands for the unknown namespace of a release.
        is_anywhere = other <= self._charts and self._default is None and get_namespace(obj) == "default"
        files = [
            {path for root in roots for path in self._workload_files.get(root, ())} for roots in (file_roots, other)
        ]
        return file_roots.isdisjoint(other) and (is_anywhere or not files[0].isdisjoint(files[1]))

    def _find_context(
        self, file: str, unit: str, namespace: str | None, rivals: set[str]
    ) -> tuple[tuple[ContextObject, ...], list[ScopeWarning]]:
        """Return the objects that reach a pod, and warnings. No ``rivals``, the other overlays of its file, count."""
        assumed = _assume_namespace(namespace, self._namespaces.get(unit, set()))
        unit_members = [member for member in self._by_unit.get(unit, ()) if member.namespace in (None, assumed)]
        warnings = []
        if namespace is None and any(member.namespace for member in unit_members):
            text = f"it has no namespace; {assumed} is assumed, as {unit} names no other (set one with -n)"
            warnings.append(ScopeWarning(text))
        context = {member.obj.key: member for member in unit_members}
        own_count = len(context)
        if namespace:
            for member in self._by_namespace.get(namespace, ()):
                if member.unit not in rivals and not self._is_alternative(member, unit):
                    context.setdefault(member.obj.key, member)
        members = list(context.values())
        if self._loose:
            members += self._select_loose(file, unit, members, warnings)
        for member in members[own_count:]:
            if member.obj["kind"] == "LimitRange" and (unit != file or _is_kustomized(member)):
                text = f"{cite(member.obj)} is deployed separately; it is assumed to be in this cluster"
                warnings.append(ScopeWarning.about(member.obj, text))
        objects = [member.obj for member in members]
        return (*objects, *self._select_named(unit, assumed, rivals)), warnings

    def _select_loose(
        self, file: str, unit: str, members: Sequence[Member], warnings: list[ScopeWarning]
    ) -> list[Member]:
        """Return one loose object of each kind and name that ``members`` lack. Warn if the choice matters."""
        taken = {_identify(member.obj): member for member in members}
        folder = os.path.dirname(file)
        sees_charts = not is_helm_output(unit)
        selected = []
        for (key, is_chart), definitions in self._loose.items():
            if is_chart and not sees_charts:
                continue
            nearest = definitions.select(folder)
            if key not in taken:
                taken[key] = nearest
                selected.append(nearest)
            obj = taken[key].obj
            differs = obj is not nearest.obj and obj.get("spec") != nearest.obj.get("spec")
            if definitions.have_conflict or differs:
                text = f"{cite(obj)} is assumed; the input has a different one of the same name"
                warnings.append(ScopeWarning.about(obj, text))
        return selected

    def _is_alternative(self, member: Member, unit: str) -> bool:
        """Return whether an object is of another chart of ``--helm`` that may be a variant of the pod's own.

        A chart without pods is no such variant, so its objects reach the namespace that they name.
        """
        if not (is_helm_output(member.unit) and is_helm_output(unit)):
            return False
        return member.namespace is None or member.unit in self._pod_namespaces

    def describe_spread(self, file: str, namespace: str | None, context: Sequence[ContextObject]) -> list[ScopeWarning]:
        """Return a warning for each LimitRange without a namespace that reaches pods in several namespaces."""
        if self._default is not None or not context:
            return []
        reached = {obj.key for obj in context}
        warnings = []
        for inclusion in self._kustomizations.find_inclusions(file):
            if (inclusion.namespace or namespace) != namespace:
                continue
            for member in self._by_unit.get(inclusion.root, ()):
                if member.namespace is not None or member.obj["kind"] != "LimitRange":
                    continue
                if member.obj.key in reached:
                    namespaces = self._pod_namespaces.get(inclusion.root, {})
                    warnings += _describe_spread(member.obj, namespaces)
        return warnings

    def find_candidates(self, file: str, namespace: str | None) -> dict[tuple[FileGroup, str], Candidates]:
        """Return the candidates for a pod that is placed in ``namespace``. Some of them may reach it already."""
        if not self._candidates:
            return {}
        sorts = ["loose"]
        if namespace is None:
            sorts.append("namespaced")
            # For a pod in a kustomization, they may be of another overlay.
            if self._kustomizations.find_inclusions(file) == [Inclusion(file)]:
                sorts.append("kustomized")
        keys = product(self.origins.list_neighbours(file), sorts)
        return {key: self._candidates[key] for key in keys if key in self._candidates}

    def _describe_candidates(
        self, file: str, namespace: str | None, context: Sequence[ContextObject]
    ) -> list[ScopeWarning]:
        """Return one warning for all candidates that do not reach a pod."""
        groups = self.find_candidates(file, namespace).values()
        reached = {obj.key for obj in context}
        total = 0
        for group in groups:
            total += len(group) - len(group.keys() & reached)
        if not total:
            return []
        first = next(_iter_unreached(groups, reached))
        text = describe_unapplied(cite(first.obj), total, "this pod", namespace or first.namespace)
        return [ScopeWarning.about(first.obj, text)]

    def _select_named(self, unit: str, namespace: str | None, rivals: set[str]) -> list[ContextObject]:
        """Return one object of each kind and name, preferably from the pod's unit."""
        named = {member.namespace for member in self._by_name if member.obj["kind"] in PROGRAM_KINDS}
        namespace = _assume_namespace(namespace, named - {None})
        selected: dict[str, ContextObject] = {}
        for obj, other, actual in self._by_name:
            if other in rivals:
                continue
            is_visible = obj["kind"] in CLUSTER_KINDS or actual in (None, namespace)
            if is_visible and (other == unit or obj.title not in selected):
                selected[obj.title] = obj
        return list(selected.values())


def describe_unapplied(first: str, total: int, pods: str, namespace: str | None) -> str:
    """Return the warning about ``total`` candidates, which names the ``first`` and the flag that applies it."""
    subject = f"{first} and {total - 1} more" if total > 1 else first
    return f"{subject} would apply if deployed with {pods}; pass {format_flag(namespace)} for that answer"


def format_flag(namespace: str | None) -> str:
    """Return the flag that places pods and loose objects in a namespace, which the user may have to choose."""
    return f"`-n {shlex.quote(namespace or 'NAMESPACE')}`"


def _assume_namespace(namespace: str | None, named: Collection[str | None]) -> str | None:
    """Return a pod's namespace. Without one, assume the only one that is named near it."""
    if namespace is None and len(named) == 1:
        return next(iter(named))
    return namespace


def _may_be_patched(inclusion: Inclusion, kind: str | None, name: str, context: Sequence[ContextObject]) -> bool:
    """Return whether a patch may apply to a workload, or to an object that decides its resources."""
    deciding = [obj for obj in context if obj["kind"] not in (*PROGRAM_KINDS, ACCOUNT)]
    for patch in inclusion.patches:
        if patch.matches(kind, name):
            return True
        if any(patch.matches(obj["kind"], obj.name) for obj in deciding):
            return True
    return False


def _iter_unreached(groups: Iterable[Candidates], reached: set[str]) -> Iterator[Member]:
    for group in groups:
        for key, candidate in group.items():
            if key not in reached:
                yield candidate


def _describe_spread(limit_range: ContextObject, namespaces: Iterable[str | None]) -> list[ScopeWarning]:
    named = (namespace for namespace in namespaces if namespace)
    names = list(islice(named, 3))
    if len(names) < 2:
        return []
    listed = f"{names[0]} and {names[1]}" if len(names) == 2 else f"{names[0]}, {names[1]} and others"
    cause = f"{cite(limit_range)} has no namespace and is assumed in {listed}"
    return [ScopeWarning.about(limit_range, f"{cause}, but kubectl creates it in only one (choose it with -n)")]


def _identify(obj: ContextObject) -> str:
    return obj.title if obj.name else obj.key


def _is_kustomized(member: Member) -> bool:
    return member.unit != member.obj.file


def has_pods(item: Item) -> bool:
    """Return whether an object has a pod spec. Only a custom resource needs a search."""
    spec = get_mapping(item.value, "spec")
    if not _POD_FIELDS.isdisjoint(spec):
        return True
    if not spec or is_built_in(item.value) or item.value.get("kind") == "CustomResourceDefinition":
        return False
    return bool(list_workloads(item))


def select_security_labels(namespace: Object) -> dict[str, Any]:
    labels = get_mapping(get_mapping(namespace, "metadata"), "labels")
    return {key: value for key, value in labels.items() if key.startswith(POD_SECURITY)}
