"""What has happened to a pod by the end of a step, as far as that tells whether a substitution mattered."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from lab.core.model import JSON
from lab.experiment.schema import NODE

DEFAULT_GRACE_PERIOD_S = 30
NODE_LABELS = {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "kubernetes.io/hostname": NODE}
"""The labels that a pod can rely on before the node exists."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodState:
    """The defaults describe a pod that runs without trouble."""

    spec: JSON = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)
    node_labels: Mapping[str, str] = field(default_factory=NODE_LABELS.copy)
    is_on_node: bool = True
    """Whether the scheduler has placed it, and the kubelet has admitted it."""
    has_ended: bool = False
    """Whether it is finished or gone, so that it no longer counts against the node or a quota."""
    has_failed: bool = False
    """Whether a container has ever crashed, or is not ready. An OOM kill, an eviction or a deletion is no failure."""
    fails_only_probes: bool = False
    """Whether each failed container has a probe that definitely failed, for example with status 404."""
    has_failed_command: bool = False
    """Whether the ``exec`` of this step has ended with an error, or has written one."""
    was_unready: bool = False
    """Whether it was not ready at any time during this step."""
    exited: frozenset[str] = frozenset()
    """The containers that have exited or were OOM-killed, although nobody had stopped the pod."""
    exited_earlier: frozenset[str] = frozenset()
    """Those of them that had done so before this step."""
    killed: frozenset[str] = frozenset()
    """The containers that were OOM-killed in this step at their own limit."""
    has_reached_pod_limit: bool = False
    """Whether the kernel has killed a process at the limit that its containers share."""
    was_displaced: bool = False
    """Whether it was evicted or OOM-killed because the node was short of a resource."""
    is_preempted: bool = False
    is_stopping: bool = False
    """Whether it is being deleted, or would still be with the default grace period."""
    may_linger: bool = False
    """Whether it is stopping, and no step has waited until it was gone."""
    is_recreated: bool = False
    """Whether an earlier pod of this name has run, whose data a persistent volume would have kept."""
    phase: str | None = None
    """That of its last status; None before it was measured."""
    is_failing: bool = False
    """Whether that phase is Failed, or is about to be after an eviction or the end of its containers."""
    restarts: int = 0
    created_s: float = 0.0
    """When it was created, on the node's clock."""
    ended_s: float | None = None
    """When its last container ended, if its phase is Succeeded or Failed."""

    @property
    def takes_node_room(self) -> bool:
        """Whether its requests count against the node."""
        return self.is_on_node and not self.has_ended
