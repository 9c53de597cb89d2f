"""Find the LimitRanges, Pod Security labels and classes under which an object is admitted."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from lab.core.formatting import group_pairs
from lab.core.model import JSON
from lab.manifest.workloads import Object
from lab.tools.check.definitions import rank_nearness
from lab.tools.check.parts import Part, Role, Unit
from lab.tools.check.reading import Input
from lab.tools.inputs.scope import Scopes, select_security_labels


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """What admission looks up for an object."""

    labels: JSON
    limit_ranges: Sequence[Object] = ()
    classes: Sequence[Object] = ()
    """The PriorityClasses and RuntimeClasses."""


class ScopeIndex:
    """Applies the rule of `lab why` and `lab try`, which :mod:`lab.tools.inputs.scope` describes, to parts."""

    def __init__(self, source: Input, parts: Sequence[Part]) -> None:
        objects = [part for part in parts if part.is_object and part.gap is None]
        rendered = {_name_output(part): part.unit.name for part in objects if part.unit and part.unit.is_rendered}
        source.kustomizations.replace_roots((), rendered)
        self._namespace = source.selection.namespace
        self._scopes = Scopes(source.kustomizations, self._namespace, (), source.selection.listing.paths)
        self._parts: dict[int, Part] = {}
        self._found: dict[tuple[str, str | None], Scope] = {}
        for part in objects:
            assert part.item is not None
            _, kind = part.group_kind
            if self._scopes.add(replace(part.item, file=_name_output(part)), kind):
                self._parts[id(self._scopes.objects[-1])] = part

    def find(self, part: Part) -> Scope:
        """Return the scope of an object or a pod."""
        key = (_name_output(part), part.namespace)
        if key not in self._found:
            placements = self._scopes.place(*key)
            reaching = [self._parts[id(obj)] for placement in placements[:1] for obj in placement.context]
            self._found[key] = _build_scope([other for other in reaching if not self._is_separate(other, part)], part)
        return self._found[key]

    def _is_separate(self, other: Part, part: Part) -> bool:
        """Return whether an object shares the namespace of a part, but is not deployed with it."""
        unit = _get_unit(other)
        own = _get_unit(part)
        if unit == own or not unit.is_rendered:
            return False
        # Without -n, `default` only stands for the unknown namespace of a release.
        is_anywhere = unit.is_chart and self._namespace is None and other.namespace == "default"
        is_alternative = not unit.workload_sources.isdisjoint(own.workload_sources)
        return is_anywhere or is_alternative or other.role is Role.BASE


def _get_unit(part: Part) -> Unit:
    assert part.unit is not None
    return part.unit


def _name_output(part: Part) -> str:
    """Return a file name for the scopes. The renderings of a chart have the same files, but are different units."""
    unit = _get_unit(part)
    return f"{unit.name}/output" if unit.is_rendered else part.file


def _build_scope(reaching: Sequence[Part], part: Part) -> Scope:
    """A namespace has one object of each kind and name. Of several, take the nearest."""
    labels: JSON = {}
    limit_ranges = []
    classes = []
    for copies in group_pairs((other.title, other) for other in reaching).values():
        obj = max(copies, key=lambda other: rank_nearness(other, part)).value
        if obj["kind"] == "Namespace":
            labels |= select_security_labels(obj)
        elif obj["kind"] == "LimitRange":
            limit_ranges.append(obj)
        elif obj["kind"] != "ResourceQuota":
            classes.append(obj)
    return Scope(labels=labels, limit_ranges=limit_ranges, classes=classes)
