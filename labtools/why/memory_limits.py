"""Find the memory limits that bound the containers of a pod."""

from fractions import Fraction
from typing import NamedTuple

from lab.manifest.workloads import Workload, drop_nulls
from lab.rules.cgroups import BURSTABLE
from lab.rules.defaults import PodResources, aggregate, apply_defaults, parse_resource_list, read_pod
from lab.rules.expected import iter_containers
from lab.rules.pods import compute_pod_limits
from lab.rules.qos import Behaviour
from labtools.admission.notation import Notation
from labtools.why.running import apply_status


class MemoryLimit(NamedTuple):
    """The memory limit of a container or, if ``level`` is ``pod``, of the cgroup that its containers share."""

    level: str
    size: Fraction
    text: str
    is_default: bool = False
    """Whether a LimitRange in the input adds it."""
    pending: str = ""
    """The limit of a resize that has not taken effect."""


def find_memory_limits(workload: Workload, container: str, minor: int) -> list[MemoryLimit]:
    """Return the limits that a container can reach, its own first. Raise ParseError for a malformed pod."""
    desired = drop_nulls(workload.spec)
    spec, _ = apply_status(desired, workload.status)
    limit_ranges = () if workload.is_stored else workload.get_context("LimitRange")
    written = read_pod(spec)
    pod = apply_defaults(spec, Behaviour.FIXED.defaults, limit_ranges)
    resized = apply_defaults(desired, Behaviour.FIXED.defaults, limit_ranges)
    notation = Notation(spec, limit_ranges)

    def build_limit(level: str, size: Fraction, wanted: Fraction | None, *, is_default: bool = False) -> MemoryLimit:
        pending = ""
        if wanted and wanted != size:
            pending = Notation(desired).format("memory", wanted)
        return MemoryLimit(level, size, notation.format("memory", size), is_default, pending)

    def get_size(resources: PodResources) -> Fraction | None:
        sizes = {name: entry.limits.get("memory") for name, _, entry in iter_containers(spec, resources)}
        return sizes.get(container)

    limits = []
    if container_limit := get_size(pod):
        limits.append(build_limit("container", container_limit, get_size(resized), is_default=not get_size(written)))
    qos = workload.status.get("qosClass") or BURSTABLE
    overhead = parse_resource_list(spec, "overhead")
    shared = compute_pod_limits(pod, qos, overhead, minor).get("memory")
    if shared and (not container_limit or _is_overcommitted(pod, shared)):
        wanted = compute_pod_limits(resized, qos, overhead, minor).get("memory")
        limits.append(build_limit("pod", shared, wanted))
    return limits


def _is_overcommitted(pod: PodResources, shared: Fraction) -> bool:
    """Return whether the pod's limit can be reached while every container is below its own."""
    if not all(container.limits.get("memory") for container in pod.all_containers):
        return True
    return aggregate(pod, "limits")["memory"] > shared
