"""Compute a pod's QoS class, the reason for it, and its cgroup settings on each version."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import groupby
from pathlib import Path
from typing import Any

from lab.core.model import ParseError
from lab.core.version import parse_minor
from lab.explain import tree
from lab.explain.tree import Key, PodTree
from lab.manifest.quantities import find_invalid_quantity
from lab.manifest.read import format_path
from lab.manifest.workloads import Workload, drop_nulls
from lab.rules.advice import Change
from lab.rules.cgroups import LOG_QUADRATIC
from lab.rules.defaults import aggregate, apply_defaults, parse_resource_list, read_limit_range_defaults, read_pod
from lab.rules.expected import NodeRules, compute_expected
from lab.rules.formulas import explain_container_values, explain_pod_values
from lab.rules.limit_ranges import read_constraints
from lab.rules.mistakes import find_blank_quantities, find_unit_mistakes
from lab.rules.notation import Notation, format_quantity, get_name
from lab.rules.overhead import apply_overhead, find_overhead_errors, find_runtime_class
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour, select_behaviour
from lab.rules.reasons import Reason, explain_class
from lab.rules.rejections import find_resource_errors, find_version_errors
from lab.rules.validation import find_validation_errors

RELEASES = Path(__file__).parent.parent / "kubernetes" / "releases.toml"
DEFAULT_NODE_MEMORY = 4 << 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The result for versions that agree. ``refused`` lists the reasons why their API servers reject the pod."""

    minors: tuple[int, ...]
    refused: tuple[str, ...]
    reason: Reason
    tree: PodTree
    formulas: Mapping[Key, str]

    @property
    def versions(self) -> str:
        """The versions, formatted for display."""
        return format_versions(self.minors)

    def as_json(self) -> dict[str, Any]:
        """Return the JSON representation."""
        if self.refused:
            return {"versions": [f"1.{minor}" for minor in self.minors], "refused": list(self.refused)}
        changes = [_serialize_change(change) for change in self.reason.changes]
        return {
            "versions": [f"1.{minor}" for minor in self.minors],
            "class": self.reason.qos,
            "because": list(self.reason.because),
            "higher": {"class": self.reason.higher, "write": changes} if self.reason.higher else None,
            "slice": self.tree.parent,
            "pod": dict(self.tree.files),
            "containers": [{"name": branch.name, "kind": branch.kind, **branch.files} for branch in self.tree.branches],
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """A pod's answers on a node with ``node_memory`` bytes, or the ``error`` that makes the pod unreadable."""

    answers: Sequence[Answer] = ()
    warnings: Sequence[str] = ()
    node_memory: int = DEFAULT_NODE_MEMORY
    error: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the JSON representation."""
        if self.error:
            return {"error": self.error}
        answers = [answer.as_json() for answer in self.answers]
        return {"answers": answers, "warnings": list(self.warnings), "node_memory": self.node_memory}


def format_versions(minors: Sequence[int]) -> str:
    """Format consecutive minor versions as ``1.34 to 1.36``, and others as a list."""
    if len(minors) > 1 and minors[-1] - minors[0] == len(minors) - 1:
        return f"1.{minors[0]} to 1.{minors[-1]}"
    return ", ".join(f"1.{minor}" for minor in minors)


def list_known_minors() -> tuple[int, ...]:
    """Return the minor versions of the pinned releases."""
    return parse_minors(",".join(tomllib.loads(RELEASES.read_text(encoding="utf-8"))["upstream"]))


def parse_minors(text: str) -> tuple[int, ...]:
    """Parse a list such as ``1.36,v1.37.1`` into sorted minor versions."""
    return tuple(sorted({parse_minor(version) for version in text.replace(",", " ").split()}))


def explain_workload(workload: Workload, minors: Sequence[int], node_memory: int | None = None) -> Explanation:
    """Explain a pod on each version. Without ``node_memory``, assume a node that fits the pod."""
    limit_ranges = workload.get_context("LimitRange")
    try:
        spec = apply_overhead(workload.spec, workload.get_context("RuntimeClass"))
        pod = apply_defaults(spec, Behaviour.FIXED.defaults, limit_ranges)
        request = compute_pod_request(pod, "memory", parse_resource_list(spec, "overhead"))
        limits = {**aggregate(pod, "limits"), **(pod.block.limits if pod.block else {})}
        memory = node_memory or _fit_node_memory(request, limits.get("memory", request))
        answers = explain_versions(workload, minors, memory)
        warnings = list(find_unit_mistakes(spec, pod, Notation(spec, limit_ranges)))
    except ParseError as error:
        return Explanation(error=_locate_error(workload) or str(error))
    if warnings:
        # Advice would copy the wrong unit from a request to a limit.
        answers = [replace(answer, reason=replace(answer.reason, changes=(), budget=None)) for answer in answers]
    if request >= memory:
        warnings.append(f"the pod's memory request does not fit on a node with {format_memory(memory)}")
    return Explanation(answers=answers, warnings=[*warnings, *_find_omissions(workload, minors)], node_memory=memory)


def format_memory(size: int) -> str:
    """Format a size in bytes as a quantity."""
    return format_quantity("memory", Fraction(size))


def explain_versions(workload: Workload, minors: Sequence[int], memory_bytes: int) -> list[Answer]:
    """Explain a pod on each version, merging adjacent equal answers. Raise ParseError for an invalid quantity."""
    answers: list[Answer] = []

    def select_rules(minor: int) -> tuple[Behaviour, bool, list[str]]:
        """Return everything that depends on the version, so that equal versions are computed once."""
        errors = list(find_version_errors(workload.spec, minor))
        return select_behaviour(minor, {}), assume_node(minor, memory_bytes).protects_sidecars, errors

    for (behaviour, _, _), group in groupby(minors, key=select_rules):
        members = tuple(group)
        answer = replace(
            explain(workload, members[0], behaviour, assume_node(members[0], memory_bytes)), minors=members
        )
        last = answers[-1] if answers else None
        is_same = last is not None and (last.reason, last.tree) == (answer.reason, answer.tree)
        if last is not None and last.refused == answer.refused and (answer.refused or is_same):
            answers[-1] = replace(answer, minors=(*last.minors, *members))
        else:
            answers.append(answer)
    return answers


def explain(workload: Workload, minor: int, behaviour: Behaviour, node: NodeRules) -> Answer:
    """Explain a pod on one version and node."""
    limit_ranges, runtime_classes = workload.get_context("LimitRange"), workload.get_context("RuntimeClass")
    spec = apply_overhead(drop_nulls(workload.spec), runtime_classes)
    pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
    why = explain_class(spec, behaviour, limit_ranges)
    formulas = {("", file): text for file, text in explain_pod_values(spec, pod, why.qos, node).items()}
    for container, texts in explain_container_values(spec, pod, why.qos, node).items():
        formulas |= {(container, file): text for file, text in texts.items()}
    return Answer(
        minors=(minor,),
        refused=(
            *find_validation_errors(spec),
            *find_version_errors(spec, minor),
            *find_overhead_errors(workload.spec, runtime_classes, is_template=not workload.is_pod),
            *find_resource_errors(spec, pod, limit_ranges),
        ),
        reason=why,
        tree=tree.build_computed(compute_expected(spec, pod, why.qos, node)),
        formulas=formulas,
    )


def has_limit_range_defaults(workload: Workload) -> bool:
    """Return whether a LimitRange adds requests or limits to the pod."""
    bare = apply_defaults(workload.spec, Behaviour.FIXED.defaults)
    return apply_defaults(workload.spec, Behaviour.FIXED.defaults, workload.get_context("LimitRange")) != bare


def explain_stored(spec: Mapping[str, Any], qos: str) -> str:
    """Explain why a defaulted pod has class ``qos``; return an empty string if no known version assigns it."""
    for behaviour in (Behaviour.FIXED, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.BEFORE_1_34):
        candidate = explain_class(spec, behaviour)
        if candidate.qos == qos:
            return ", ".join(candidate.because)
    return ""


def assume_node(minor: int, memory_bytes: int) -> NodeRules:
    """Return the rules of a node with runc 1.3.2 or later and default feature gates."""
    return NodeRules(kubelet_minor=minor, formula=LOG_QUADRATIC, memory_bytes=memory_bytes, pod_level=minor >= 34)


def _fit_node_memory(request: Fraction, limit: Fraction) -> int:
    """Double the default until it covers the limit and exceeds the request, as a node reserves some memory."""
    memory = DEFAULT_NODE_MEMORY
    while memory <= request or memory < limit:
        memory *= 2
    return memory


def _find_omissions(workload: Workload, minors: Sequence[int]) -> Iterator[str]:
    """Yield a warning for each part of the pod that the answers leave out."""
    spec = workload.spec
    yield from find_blank_quantities(spec)
    name = spec.get("runtimeClassName")
    if name and not spec.get("overhead") and not find_runtime_class(spec, workload.get_context("RuntimeClass")):
        yield (
            f"the overhead of RuntimeClass {name} is unknown and not included in the pod's cgroup; "
            "add the RuntimeClass to the input"
        )
    if (dropping := [minor for minor in minors if minor in (32, 33)]) and read_pod(spec).filled_block:
        yield (
            f"on {format_versions(dropping)} the API server drops `resources` next to `containers`, "
            "because the PodLevelResources feature gate is disabled by default"
        )


def _locate_error(workload: Workload) -> str:
    """Name the quantity, LimitRange or RuntimeClass that cannot be parsed; empty if the cause is elsewhere."""
    if invalid := find_invalid_quantity(dict(workload.spec)):
        return f"{format_path(invalid[0])} is no Kubernetes quantity: {invalid[1]!r}"
    for obj in workload.get_context("LimitRange", "RuntimeClass"):
        try:
            if obj["kind"] == "LimitRange":
                read_limit_range_defaults(obj)
                read_constraints([obj])
            elif find_runtime_class(workload.spec, [obj]):
                parse_resource_list(apply_overhead(workload.spec, [obj]), "overhead")
        except ParseError as error:
            return f"{obj['kind']} {get_name(obj)}: {error}"
    return ""


def _serialize_change(change: Change) -> dict[str, Any]:
    path = format_path(("spec", *change.path))
    return {"path": path, "resources": dict(change.whole) or None, "is_example": change.is_example}
