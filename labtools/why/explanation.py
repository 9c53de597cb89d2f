"""The records that explain a pod's QoS class and cgroup settings on each version."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from lab.manifest.read import format_path
from lab.rules.expected import Key, PodTree
from labtools.why.advice import ResourceChange, describe_limits
from labtools.why.limit_ranger import AddedDefault
from labtools.why.reasons import Reason

DEFAULT_NODE_MEMORY = 4 << 30
_NO_TREE = PodTree(qos=None, parent=None, files={}, branches=())


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionAnswer:
    """The result for versions that agree. ``refused`` lists the reasons why their API servers reject the pod."""

    minors: tuple[int, ...]
    refused: tuple[str, ...] = ()
    reason: Reason
    tree: PodTree = field(default_factory=lambda: _NO_TREE)
    derive: Callable[[], Mapping[Key, str]] = field(default=dict, compare=False)

    @property
    def formulas(self) -> Mapping[Key, str]:
        """How each value is computed."""
        return self.derive()

    @property
    def versions(self) -> str:
        return format_versions(self.minors)

    def as_json(self) -> dict[str, Any]:
        versions = [f"1.{minor}" for minor in self.minors]
        if self.refused:
            return {"versions": versions, "refused": list(self.refused)}
        changes = [_serialize_change(change) for change in self.reason.changes]
        return {
            "versions": versions,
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

    answers: Sequence[VersionAnswer] = ()
    warnings: Sequence[str] = ()
    node_memory: int = DEFAULT_NODE_MEMORY
    error: str = ""
    defaults: Sequence[str] = ()
    """The LimitRanges that add requests or limits, with their locations."""
    added_defaults: Sequence[AddedDefault] = ()
    """What LimitRanges added to a stored pod when it was created."""
    has_placeholders: bool = False
    is_stored: bool = False
    recreated: Mapping[str, Sequence[int]] = field(default_factory=dict)

    def as_json(self) -> dict[str, Any]:
        if self.error:
            return {"error": self.error}
        recreated = {}
        for qos, minors in self.recreated.items():
            for minor in minors:
                recreated[f"1.{minor}"] = qos
        return {
            "answers": [answer.as_json() for answer in self.answers],
            "warnings": list(self.warnings),
            "defaults": list(self.defaults),
            "node_memory": self.node_memory,
            "stored": self.is_stored,
            "recreated": recreated,
        }


def format_versions(minors: Sequence[int]) -> str:
    """Format consecutive minor versions as ``1.34 to 1.36``, and others as a list."""
    if len(minors) > 1 and minors[-1] - minors[0] == len(minors) - 1:
        return f"1.{minors[0]} to 1.{minors[-1]}"
    return ", ".join(f"1.{minor}" for minor in minors)


def drop_advice(answer: VersionAnswer) -> VersionAnswer:
    """Return the answer without the changes that raise the class."""
    reason = replace(answer.reason, changes=(), budget=None)
    return replace(answer, reason=reason)


def _serialize_change(change: ResourceChange) -> dict[str, Any]:
    return {
        "path": format_path(("spec", *change.path)),
        "resources": dict(change.whole) or None,
        "is_example": change.is_example,
        "consequence": describe_limits([change]) or None,
    }
