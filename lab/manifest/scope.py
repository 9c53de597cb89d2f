"""Decide which LimitRanges, quotas and other objects of an input reach a pod.

A *unit* is what is applied together: an outermost kustomization, or else one file. An object with a namespace reaches
the pods of that namespace; one without reaches only its own unit.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Any, NamedTuple

from lab.manifest.kustomize import Inclusion, Kustomizations
from lab.manifest.read import Item
from lab.manifest.workloads import (
    CLUSTER_KINDS,
    NAMESPACED_KINDS,
    PROGRAM_KINDS,
    SERVICE,
    Object,
    get_group,
    get_mapping,
    get_namespace,
)

POD_SECURITY = "pod-security.kubernetes.io/"


class Located(dict[str, Any]):
    """An object that knows where it was read."""

    def __init__(self, item: Item, kind: str) -> None:
        super().__init__(item.value, kind=kind)
        self.file, self.line = item.file, item.first_line
        self.name = str(get_mapping(self, "metadata").get("name") or "")
        self.title = f"{kind} {self.name}".strip()


def cite(obj: Object) -> str:
    """Return an object's kind and name, and its location in a file, such as ``LimitRange small (limits.yaml:1)``."""
    title = f"{obj['kind']} {get_mapping(obj, 'metadata').get('name') or ''}".strip()
    return f"{title} ({obj.file}:{obj.line})" if isinstance(obj, Located) and obj.line else title


class Placement(NamedTuple):
    """A namespace that a pod is deployed to, the objects that reach it there, and what the answer assumes."""

    namespace: str | None
    context: tuple[Located, ...] = ()
    warnings: tuple[str, ...] = ()


class _Member(NamedTuple):
    obj: Located
    unit: str
    namespace: str | None


class Scopes:
    """Collects objects, then places pods. Pods without a namespace go to ``default``."""

    def __init__(self, kustomizations: Kustomizations, default: str | None, extra_kinds: Iterable[str] = ()) -> None:
        self._kustomizations, self._default = kustomizations, default
        self._kinds = {*NAMESPACED_KINDS, *CLUSTER_KINDS, *extra_kinds}
        self.objects: list[Located] = []
        self._by_unit: dict[str, list[_Member]] = defaultdict(list)
        self._by_namespace: dict[str | None, list[_Member]] = defaultdict(list)
        self._by_name: list[_Member] = []
        """The objects that pods refer to by name."""
        self._namespaces: dict[str, set[str]] = defaultdict(set)
        """The namespaces that each unit names."""

    def add(self, item: Item, kind: str | None) -> bool:
        """Record an object's namespace, and keep the object if it can reach pods. Return whether it was kept."""
        own = str(get_mapping(item.value, "metadata").get("name")) if kind == "Namespace" else get_namespace(item.value)
        is_kept = self._should_keep(item.value, kind)
        if is_kept:
            self.objects.append(Located(item, str(kind)))
        for inclusion in self._kustomizations.find_inclusions(item.file):
            if namespace := inclusion.namespace or own:
                self._namespaces[inclusion.root].add(namespace)
            if is_kept:
                member = _Member(self.objects[-1], inclusion.root, namespace)
                if kind in (*CLUSTER_KINDS, *PROGRAM_KINDS):
                    self._by_name.append(member)
                else:
                    self._by_unit[member.unit].append(member)
                    self._by_namespace[namespace].append(member)
        return is_kept

    def _should_keep(self, obj: Object, kind: str | None) -> bool:
        if kind == "Namespace":
            return bool(select_security_labels(obj))
        if kind == SERVICE:
            # Knative has a kind of the same name, and every cluster has the Service of its own API.
            is_api = (get_mapping(obj, "metadata").get("name"), get_namespace(obj)) == ("kubernetes", "default")
            return kind in self._kinds and not get_group(obj) and not is_api
        return kind in self._kinds

    def is_selected(self, file: str, namespace: str | None) -> bool:
        """Return whether an object may end up in the default namespace, if there is one."""
        return self._default is None or any(
            (inclusion.namespace or namespace) in (None, self._default)
            for inclusion in self._kustomizations.find_inclusions(file)
        )

    def place(self, file: str, namespace: str | None, kind: str | None = None, name: str = "") -> list[Placement]:
        """Return the distinct placements of a workload; several if kustomizations share it."""
        inclusions = self._kustomizations.find_inclusions(file)
        if not self.objects and inclusions == [Inclusion(file)]:
            return [Placement(namespace or self._default)] if self.is_selected(file, namespace) else []
        placements: dict[object, Placement] = {}
        for inclusion in inclusions:
            actual = inclusion.namespace or namespace or self._default
            if self._default not in (None, actual):
                continue
            rivals = {other.root for other in inclusions} - {inclusion.root}
            context, warnings = self._find_context(file, inclusion.root, actual, rivals)
            targets = [(kind, name), *((obj["kind"], obj.name) for obj in context if obj["kind"] not in PROGRAM_KINDS)]
            if any(patch.matches(*target) for patch in inclusion.patches for target in targets):
                warnings.append(f"`{self._kustomizations.format_build(inclusion.root)}` may change this answer")
            key = (actual, *map(id, context))
            earlier = placements[key].warnings if key in placements else ()
            placements[key] = Placement(actual, context, tuple(dict.fromkeys([*earlier, *warnings])))
        return list(placements.values())

    def _find_context(
        self, file: str, unit: str, namespace: str | None, rivals: set[str]
    ) -> tuple[tuple[Located, ...], list[str]]:
        """``rivals`` are other overlays of the same file. They are alternatives, even if they share a namespace."""
        names = self._namespaces.get(unit, set())
        assumed = next(iter(names)) if namespace is None and len(names) == 1 else namespace
        own = [member for member in self._by_unit.get(unit, ()) if member.namespace in (None, assumed)]
        warnings = []
        if namespace is None and any(member.namespace for member in own):
            warnings.append(f"it has no namespace; {assumed} is assumed, as {unit} names no other (set one with -n)")
        shared = self._by_namespace.get(namespace, ()) if namespace else ()
        context = {id(member.obj): member.obj for member in own}
        for member in shared:
            if member.unit not in rivals and id(member.obj) not in context:
                context[id(member.obj)] = member.obj
                if member.obj["kind"] == "LimitRange" and (unit != file or member.unit != member.obj.file):
                    warnings.append(f"{cite(member.obj)} is deployed separately; it is assumed to be in this cluster")
        return (*context.values(), *self._select_named(unit, assumed, rivals)), warnings

    def _select_named(self, unit: str, namespace: str | None, rivals: set[str]) -> list[Located]:
        """Return one object of each kind and name, preferably from the pod's unit."""
        names = {member.namespace for member in self._by_name if member.obj["kind"] in PROGRAM_KINDS} - {None}
        namespace = names.pop() if namespace is None and len(names) == 1 else namespace
        selected: dict[str, Located] = {}
        for obj, other, actual in self._by_name:
            is_visible = other not in rivals and (obj["kind"] in CLUSTER_KINDS or actual in (None, namespace))
            if is_visible and (other == unit or obj.title not in selected):
                selected[obj.title] = obj
        return list(selected.values())


def select_security_labels(namespace: Object) -> dict[str, Any]:
    """Return the labels of a Namespace that configure Pod Security admission."""
    labels = get_mapping(get_mapping(namespace, "metadata"), "labels")
    return {key: value for key, value in labels.items() if key.startswith(POD_SECURITY)}
