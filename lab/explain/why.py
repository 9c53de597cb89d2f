"""Compute a pod's QoS class, the reason for it, and its cgroup settings on each version."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path
from typing import Any

from lab.core.version import parse_minor
from lab.explain import tree
from lab.explain.tree import Key, PodTree
from lab.manifest.read import format_path
from lab.manifest.workloads import Workload
from lab.rules.cgroups import LOG_QUADRATIC
from lab.rules.defaults import apply_defaults
from lab.rules.expected import NodeRules, compute_expected
from lab.rules.formulas import explain_container_values, explain_pod_values
from lab.rules.qos import Behaviour, select_behaviour
from lab.rules.reasons import Change, Reason, explain_class, find_resource_errors
from lab.rules.validation import find_validation_errors

RELEASES = Path(__file__).parent.parent / "kubernetes" / "releases.toml"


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


def explain_versions(workload: Workload, minors: Sequence[int], memory_bytes: int) -> list[Answer]:
    """Explain a pod on each version, merging adjacent equal answers. Raise ParseError for an invalid quantity."""
    answers: list[Answer] = []
    # Every rule that changed did so in the same release as the QoS rules.
    for behaviour, group in groupby(minors, key=lambda minor: select_behaviour(minor, {})):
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
    limit_ranges = workload.get_context("LimitRange")
    pod = apply_defaults(workload.spec, behaviour.defaults, limit_ranges)
    why = explain_class(workload.spec, behaviour, limit_ranges)
    formulas = {("", file): text for file, text in explain_pod_values(workload.spec, pod, why.qos, node).items()}
    for container, texts in explain_container_values(workload.spec, pod, why.qos, node).items():
        formulas |= {(container, file): text for file, text in texts.items()}
    return Answer(
        minors=(minor,),
        refused=(
            *find_validation_errors(workload.spec),
            *find_resource_errors(workload.spec, behaviour.defaults, limit_ranges),
        ),
        reason=why,
        tree=tree.build_computed(compute_expected(workload.spec, pod, why.qos, node)),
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


def _serialize_change(change: Change) -> dict[str, Any]:
    path = format_path(("spec", *change.path))
    return {"path": path, "resources": dict(change.whole) or None, "is_example": change.is_example}
