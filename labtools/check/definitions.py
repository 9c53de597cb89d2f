"""Choose the CustomResourceDefinitions that judge a custom resource."""

import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from lab.core.formatting import group_pairs
from lab.core.model import JSON
from lab.manifest.workloads import Object, get_mapping, list_mappings
from labtools.check.preparing import is_export
from labtools.reader.parts import ObjectPart, Part, Role

GROUP_KIND = ("apiextensions.k8s.io", "CustomResourceDefinition")


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Definition:
    """A CustomResourceDefinition, and the parts that are equal copies of it.

    A server can have only one definition of a name. So a further one that differs is created in a group of its own,
    such as ``copy-2.example.com``, and its custom resources are sent there.
    """

    group: str
    kind: str
    plural: str
    is_namespaced: bool
    versions: tuple[str, ...]
    """Those that it serves."""
    spec: Object = field(repr=False)
    """Without its conversion webhook, which the server would call."""
    prefix: str = ""
    copies: list[ObjectPart] = field(default_factory=list, repr=False)

    @property
    def name(self) -> str:
        """Its name on the lab's server."""
        return f"{self.plural}.{self.prefix}{self.group}"

    def serves(self, resource: Object) -> bool:
        return resource["apiVersion"].rpartition("/")[2] in self.versions

    def build(self) -> JSON:
        written = self.copies[0].value
        annotations = get_mapping(get_mapping(written, "metadata"), "annotations")
        metadata = {"name": self.name, "annotations": annotations}
        return {**written, "metadata": metadata, "spec": {**self.spec, "group": f"{self.prefix}{self.group}"}}


def list_definitions(parts: Iterable[Part]) -> list[Definition]:
    by_name: dict[tuple[str, str], list[Definition]] = {}
    for part in parts:
        if isinstance(part, ObjectPart) and part.gap is None and part.group_kind == GROUP_KIND:
            _add_copy(part, by_name)
    return [definition for definitions in by_name.values() for definition in definitions]


def _add_copy(part: ObjectPart, by_name: dict[tuple[str, str], list[Definition]]) -> None:
    spec = {key: value for key, value in get_mapping(part.value, "spec").items() if key != "conversion"}
    names = get_mapping(spec, "names")
    if not (spec.get("group") and names.get("kind") and names.get("plural")):
        return
    others = by_name.setdefault((str(spec["group"]), str(names["plural"])), [])
    definition = next((other for other in others if _select_deciding(other.spec) == _select_deciding(spec)), None)
    if definition is None:
        served = [version for version in list_mappings(spec, "versions") if version.get("served")]
        definition = Definition(
            group=str(spec["group"]),
            kind=str(names["kind"]),
            plural=str(names["plural"]),
            is_namespaced=spec.get("scope") != "Cluster",
            versions=tuple(str(version.get("name")) for version in served),
            spec=spec,
            prefix=f"copy-{len(others) + 1}." if others else "",
        )
        others.append(definition)
    definition.copies.append(part)


def _select_deciding(spec: Object) -> list[object]:
    """Return what decides about a custom resource. In an export, the rest has the defaults of the API server."""
    return [get_mapping(spec, "names").get("kind"), spec.get("scope"), spec.get("versions")]


class Definitions:
    """The definitions of an input, by the kind that they define."""

    def __init__(self, parts: Iterable[Part]) -> None:
        self._by_kind = group_pairs(((entry.group, entry.kind), entry) for entry in list_definitions(parts))

    def choose(self, resource: ObjectPart) -> tuple[Definition, ...]:
        """Return the definitions of a resource's kind that are nearest to it, by :func:`rank_nearness`.

        An *export* was read from a cluster. Any other definition is *written*, and replaces the export when it is
        deployed. So the nearest written one always counts. For example, for a resource in ``prod/``::

            written in      export in   chosen
            prod/, dev/                 the one in prod/
            prod/           dump/       the written one
            crds/           prod/       both, because the export is nearer
            crds/           dump/       the written one, or both if it does not serve the resource's API version
        """
        candidates = self._by_kind.get(resource.group_kind, [])
        if len(candidates) < 2:
            return tuple(candidates)
        written = [entry for entry in candidates if not all(is_export(copy.value) for copy in entry.copies)]
        nearest = _select_nearest(candidates, resource)
        nearest_written = _select_nearest(written, resource)
        is_replaced = any(entry in nearest and entry.serves(resource.value) for entry in nearest_written)
        return tuple(nearest_written if is_replaced else dict.fromkeys([*nearest_written, *nearest]))


def _select_nearest(definitions: Sequence[Definition], resource: ObjectPart) -> list[Definition]:
    ranks = {entry: max(rank_nearness(copy, resource) for copy in entry.copies) for entry in definitions}
    return [entry for entry in definitions if ranks[entry] == max(ranks.values())]


def rank_nearness(part: ObjectPart, other: ObjectPart) -> tuple[bool, int, bool, bool, bool]:
    """Return a key by which the part that is most likely deployed with another one is the greatest."""
    folders = [os.path.abspath(unit.folder) for unit in (part.unit, other.unit)]
    shared = len(os.path.commonpath(folders).rstrip(os.sep).split(os.sep))
    return part.unit == other.unit, shared, folders[0] == folders[1], part.role is Role.DEPLOYED, not part.unit.values
