"""Find emptyDir volumes whose ``sizeLimit`` cannot be reached, because a limit of the pod is lower.

* On disk, the kubelet evicts a pod whose volumes, logs and writable layers exceed the sum of its ephemeral-storage
  limits, even if only one container has one (``podEphemeralStorageLimitEviction``, ``eviction_manager.go``).
* With ``medium: Memory``, the tmpfs is no larger than the limit of the pod's cgroup (``calculateEmptyDirMemorySize``,
  ``empty_dir.go``), and the kernel charges each file to the container that writes it. It is not ephemeral storage.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from fractions import Fraction
from typing import Any, NamedTuple

from lab.core.model import ParseError
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.rules.cgroups import BURSTABLE
from lab.rules.defaults import PodResources, aggregate, parse_resource_list
from lab.rules.expected import iter_containers
from lab.rules.pods import compute_pod_limits
from lab.rules.quantities import parse_quantity
from labtools.admission.notation import Notation

_STORAGE = "ephemeral-storage"


class _Bound(NamedTuple):
    limit: Fraction
    title: str


def list_sized_volumes(spec: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the emptyDir volumes that have a ``sizeLimit``."""
    volumes = list_mappings(spec, "volumes")
    return [volume for volume in volumes if get_mapping(volume, "emptyDir").get("sizeLimit") is not None]


def find_oversized_volumes(spec: Mapping[str, Any], pod: PodResources, notation: Notation, minor: int) -> Iterator[str]:
    """Yield a warning for each volume that is larger than the limit that bounds it. ``pod`` must be defaulted."""
    for volume in list_sized_volumes(spec):
        name = str(volume.get("name"))
        written = str(volume["emptyDir"]["sizeLimit"]).strip()
        medium = volume["emptyDir"].get("medium")
        try:
            size = parse_quantity(written)
        except ParseError:
            yield f"the sizeLimit of emptyDir `{name}` is not a Kubernetes quantity: {written!r}"
            continue
        bound = ""
        if not medium:
            bound = _describe_storage_bound(spec, pod, notation, size)
        elif medium == "Memory":
            bound = _describe_memory_bound(spec, pod, notation, size, name, minor)
        if bound:
            yield f"emptyDir `{name}` has a sizeLimit of {written}, but {bound}"


def _describe_storage_bound(spec: Mapping[str, Any], pod: PodResources, notation: Notation, size: Fraction) -> str:
    limit = aggregate(pod, "limits").get(_STORAGE)
    if limit is None:
        return ""
    limit += parse_resource_list(spec, "overhead").get(_STORAGE, 0)
    if limit >= size:
        return ""
    return f"the pod is evicted above {notation.format(_STORAGE, limit)}, the total of its ephemeral-storage limits"


def _describe_memory_bound(
    spec: Mapping[str, Any], pod: PodResources, notation: Notation, size: Fraction, volume: str, minor: int
) -> str:
    if minor < 34:
        pod = replace(pod, block=None)
    bounds: list[_Bound] = []
    limits = {name: container.limits.get("memory", Fraction(0)) for name, _, container in iter_containers(spec, pod)}
    writers = _list_writers(spec, volume)
    if writers and all(limits[name] for name in writers):
        total = sum((limits[name] for name in writers), Fraction(0))
        noun = "limit" if len(writers) == 1 else "limits"
        names = ", ".join(f"`{name}`" for name in writers)
        bounds.append(_Bound(total, f"the memory {noun} of {names}"))
    overhead = parse_resource_list(spec, "overhead")
    shared = compute_pod_limits(pod, BURSTABLE, overhead, minor).get("memory")
    if shared:
        bounds.append(_Bound(shared, "the pod's memory limit"))
    if not bounds:
        return ""
    limit, title = min(bounds, key=lambda bound: bound.limit)
    if limit >= size:
        return ""
    return f"its files are in memory and count against {title} ({notation.format('memory', limit)})"


def _list_writers(spec: Mapping[str, Any], volume: str) -> list[str]:
    """Return the names of the containers that can write to a volume."""
    writers = []
    for container in list_containers(spec):
        mounts = list_mappings(container, "volumeMounts")
        writable = [mount for mount in mounts if not mount.get("readOnly")]
        if any(str(mount.get("name")) == volume for mount in writable):
            writers.append(str(container.get("name")))
    return writers
