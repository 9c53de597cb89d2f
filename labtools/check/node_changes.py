"""The changes between Kubernetes versions that harm a running pod, and that no dry run shows.

An experiment in ``experiments/`` has measured each of them on nodes, with the default feature gates.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.manifest.workloads import Object, get_limits, get_mapping, list_containers, list_mappings
from labtools.check.results import PartResult
from labtools.reader.parts import ObjectPart

MEASURED_MINORS = range(34, 39)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeChange:
    """What the kubelets from 1.``first_minor`` on do to the pods whose spec ``applies``."""

    experiment: str
    first_minor: int
    last_minor: int | None = None
    applies: Callable[[Object], bool]
    text: str
    pull_request: int

    @property
    def url(self) -> str:
        return f"https://github.com/kubernetes/kubernetes/pull/{self.pull_request}"

    def is_in(self, cell: Cell) -> bool:
        return self.first_minor <= cell.minor and (self.last_minor is None or cell.minor <= self.last_minor)


def _restarts_with_both_probes(spec: Object) -> bool:
    for container in list_containers(spec):
        policy = container.get("restartPolicy", spec.get("restartPolicy"))
        can_restart = policy != "Never" or "restartPolicyRules" in container
        if can_restart and "startupProbe" in container and "livenessProbe" in container:
            return True
    return False


def _has_startup_probe(spec: Object) -> bool:
    return any("startupProbe" in container for container in list_containers(spec))


def _limits_storage_of_sidecar(spec: Object) -> bool:
    """The kubelet takes a limit of 0 for none."""
    sidecars = [entry for entry in list_mappings(spec, "initContainers") if entry.get("restartPolicy") == "Always"]
    return any(get_limits(sidecar).get("ephemeral-storage", "0") != "0" for sidecar in sidecars)


NODE_CHANGES = (
    NodeChange(
        experiment="startup-probe",
        first_minor=35,
        last_minor=37,
        applies=_restarts_with_both_probes,
        text="After a liveness probe has killed a container, it does not wait for the startup probe of the new "
        "container, and can kill that one too.",
        pull_request=134746,
    ),
    NodeChange(
        experiment="kubelet-restart",
        first_minor=35,
        applies=_has_startup_probe,
        text="If the kubelet restarts before a startup probe has passed, the container counts as started. "
        "Its liveness probe can then kill it, and without a readiness probe it gets traffic.",
        pull_request=134746,
    ),
    NodeChange(
        experiment="ephemeral-storage",
        first_minor=37,
        applies=_limits_storage_of_sidecar,
        text="If a sidecar exceeds its own ephemeral-storage limit, the kubelet evicts the pod.",
        pull_request=138462,
    ),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class AffectedWorkload:
    """The first rendering of a workload that a change applies to, and how many more overlays or values give one."""

    part: ObjectPart
    further_renderings: int


def match_node_changes(
    results: Sequence[PartResult], before: Cell, now: Cell
) -> dict[NodeChange, list[AffectedWorkload]]:
    """Return what is new in an upgrade, if it applies to a pod as the later API server would store that."""
    pods = [result for result in results if now in result.answers and result.answers[now].qos]
    matches = {}
    for change in NODE_CHANGES:
        if change.is_in(before) or not change.is_in(now):
            continue
        parts = [pod.part for pod in pods if change.applies(get_mapping(pod.answers[now].stored, "spec"))]
        if by_workload := group_pairs(((part.item.file, part.line, part.title), part) for part in parts):
            matches[change] = [
                AffectedWorkload(part=first, further_renderings=len(others)) for first, *others in by_workload.values()
            ]
    return matches
