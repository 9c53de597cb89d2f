"""Find the LimitRanges, Pod Security labels and classes under which an object is admitted."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from lab.core.formatting import group_pairs
from lab.core.model import JSON, sha256_text
from lab.manifest.workloads import Object, get_mapping, list_mappings
from labtools.check.definitions import rank_nearness
from labtools.pods.scope import POD_SECURITY, Candidates, Scopes, has_pods, select_security_labels
from labtools.reader.kept import InputParts
from labtools.reader.parts import ObjectPart, Role

_POLICY_KINDS = ("LimitRange", "Namespace")
"""The kinds for which ``-n`` can change the answer. The check applies no ResourceQuota."""


@dataclass(frozen=True, kw_only=True)
class Scope:
    """What admission looks up for an object."""

    labels: JSON
    limit_ranges: Sequence[Object] = ()
    classes: Sequence[Object] = ()
    """The PriorityClasses and RuntimeClasses."""
    quotas: Sequence[str] = ()
    """The names of the ResourceQuotas. They need their controller, so the check does not apply them."""

    @cached_property
    def namespace(self) -> str:
        """The namespace of the lab that has its labels and LimitRanges."""
        specs = [limit_range.get("spec") for limit_range in self.limit_ranges]
        return f"lab-check-{sha256_text(json.dumps([self.labels, specs], default=str))[:12]}"


@dataclass(frozen=True, kw_only=True)
class UnmatchedPolicy:
    """A LimitRange, or a Namespace with Pod Security labels, that reaches no pod."""

    part: ObjectPart
    namespace: str | None
    """The value of ``-n`` with which it would reach one. None stands for any value."""


class ScopeIndex:
    """Applies the rule of `lab why` and `lab try`, which :mod:`labtools.pods.scope` describes, to parts."""

    def __init__(self, source: InputParts, parts: Sequence[ObjectPart]) -> None:
        objects = [part for part in parts if part.gap is None]
        rendered = {_name_output(part): part.unit.name for part in objects if part.unit.is_rendered}
        source.kustomizations.replace_roots((), rendered)
        selection = source.selection
        self._scopes = Scopes(source.kustomizations, selection.namespace, (), selection.listing.paths, _POLICY_KINDS)
        self._parts = {part.key: part for part in objects}
        self._found: dict[tuple[str, str | None], Scope] = {}
        for part in objects:
            _, kind = part.group_kind
            self._scopes.add(replace(part.item, file=_name_output(part)), kind)
        for unit in {part.unit for part in objects if part.unit.is_rendered}:
            self._scopes.add_unit(unit.name, unit.workload_sources, is_chart=unit.is_chart)

    def find(self, part: ObjectPart) -> Scope:
        key = (_name_output(part), part.namespace)
        if key not in self._found:
            self._found[key] = _build_scope(self._list_reaching(part), part)
        return self._found[key]

    def list_unmatched(self, parts: Sequence[ObjectPart]) -> list[UnmatchedPolicy]:
        """Return the policies that reach no pod, but may be deployed with a pod that has no namespace."""
        pods = [part for part in parts if part.group_kind == ("", "Pod") and part.gap is None]
        files = [_name_output(pod) for pod in pods if pod.namespace is None and not _is_base(pod)]
        groups: dict[object, Candidates] = {}
        for file in dict.fromkeys(files):
            groups.update(self._scopes.find_candidates(file, None).items())
        if not groups:
            return []
        reached = self._find_reached()
        unmatched = []
        for group in groups.values():
            for candidate in group.values():
                policy = self._parts[candidate.obj.part_key]
                if policy.key not in reached and not _is_base(policy) and _acts_on_pods(policy.value):
                    unmatched.append(UnmatchedPolicy(part=policy, namespace=candidate.namespace))
        return unmatched

    def _find_reached(self) -> set[str]:
        """Return the keys of the objects that reach a pod spec, including one in a custom resource."""
        workloads = [part for part in self._parts.values() if has_pods(part.item)]
        distinct = {(_name_output(part), part.namespace): part for part in workloads}
        return {other.key for part in distinct.values() for other in self._list_reaching(part)}

    def _list_reaching(self, part: ObjectPart) -> list[ObjectPart]:
        placements = self._scopes.place(_name_output(part), part.namespace)
        reaching = [self._parts[obj.part_key] for placement in placements[:1] for obj in placement.context]
        return [other for other in reaching if other.unit == part.unit or not _is_base(other)]


def _acts_on_pods(policy: Object) -> bool:
    """Return whether a LimitRange or a Namespace can change or reject a pod."""
    if policy["kind"] == "Namespace":
        return select_security_labels(policy).get(f"{POD_SECURITY}enforce") not in (None, "privileged")
    limits = list_mappings(get_mapping(policy, "spec"), "limits")
    return any(limit.get("type") in ("Container", "Pod") for limit in limits)


def _is_base(part: ObjectPart) -> bool:
    """Return whether the overlays or other values of an object stand for it in the scopes of other units."""
    return part.role is Role.BASE and (part.unit.is_rendered or bool(part.original))


def _name_output(part: ObjectPart) -> str:
    """Return a file name for the scopes. The renderings of a chart have the same files, but are different units."""
    unit = part.unit
    return f"{unit.name}/output" if unit.is_rendered else part.item.file


def _build_scope(reaching: Sequence[ObjectPart], part: ObjectPart) -> Scope:
    """Return the scope of a part. Of several objects with one kind and name, it has the nearest."""
    labels: JSON = {}
    limit_ranges = []
    classes = []
    quotas = []
    for copies in group_pairs((other.title, other) for other in reaching).values():
        obj = max(copies, key=lambda other: rank_nearness(other, part)).value
        if obj["kind"] == "Namespace":
            labels |= select_security_labels(obj)
        elif obj["kind"] == "LimitRange":
            limit_ranges.append(obj)
        elif obj["kind"] == "ResourceQuota":
            quotas.append(str(get_mapping(obj, "metadata").get("name")))
        else:
            classes.append(obj)
    return Scope(labels=labels, limit_ranges=limit_ranges, classes=classes, quotas=quotas)
