"""Count the replicas that a HorizontalPodAutoscaler keeps at least."""

from collections.abc import Iterable

from lab.manifest.numbers import read_integer
from lab.manifest.workloads import Object, Workload, get_mapping

AUTOSCALER = "HorizontalPodAutoscaler"


def list_minimums(kind: str | None, name: str, objects: Iterable[Object]) -> list[int]:
    """Return the ``minReplicas`` of each autoscaler of a workload. ``objects`` are those of its namespace."""
    minimums = []
    for obj in objects:
        spec = get_mapping(obj, "spec")
        target = get_mapping(spec, "scaleTargetRef")
        if obj.get("kind") == AUTOSCALER and (target.get("kind"), target.get("name")) == (kind, name):
            minimums.append(read_integer(spec.get("minReplicas")) or 1)
    return minimums


def count_replicas(written: int, kind: str | None, name: str, objects: Iterable[Object]) -> int:
    """Return the replicas of a workload once its autoscalers have acted. They leave a workload with none alone."""
    return max([written, *list_minimums(kind, name, objects)]) if written else 0


def count_pods(workload: Workload) -> int:
    """Return how many pods of a workload exist at once, with the autoscalers of its context."""
    return count_replicas(workload.parallel_pods, workload.kind, workload.name, workload.context)
