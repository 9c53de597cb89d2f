"""Find the emptyDir volumes on disk that are above their ``sizeLimit``. The kubelet looks only about once a minute."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping

from lab.core.model import JSON
from lab.manifest.workloads import Object, get_mapping, list_mappings
from lab.nodes.host import Command, Host
from lab.rules.quantities import parse_memory_bytes
from lab.workloads.watch.observation import FullVolume

FILE = "volumes-1.json"
"""The bytes in each of these volumes, by the name of its pod and its own."""
_PATH = "/var/lib/kubelet/pods/{uid}/volumes/kubernetes.io~empty-dir/{name}"
_KIB = 1024


def measure(host: Host, pods: Iterable[JSON]) -> str:
    """Return the content of :data:`FILE`. The volumes of a pod that has ended are gone."""
    owners = {}
    for pod in pods:
        for name in _list_limits(pod["spec"]):
            owners[_PATH.format(uid=pod["metadata"]["uid"], name=name)] = (pod["metadata"]["name"], name)
    sizes: dict[str, dict[str, int]] = {}
    if owners:
        # du also fails if a file disappears while it counts.
        output = host.run(Command(argv=("du", "-skx", *owners), timeout_s=120, check=False)).stdout
        for line in output.splitlines():
            size_kib, _, path = line.partition("\t")
            pod_name, name = owners[path]
            sizes.setdefault(pod_name, {})[name] = int(size_kib) * _KIB
    return json.dumps(sizes) + "\n"


def list_full(spec: Object, sizes: Mapping[str, int]) -> list[FullVolume]:
    """Return the volumes of a pod that hold more than their limit."""
    full = []
    for name, limit in _list_limits(spec).items():
        if name in sizes and sizes[name] > parse_memory_bytes(limit):
            full.append(FullVolume(name=name, used_bytes=sizes[name], limit=limit))
    return full


def _list_limits(spec: Object) -> dict[str, str]:
    """A limit of 0 is none, and the kernel enforces that of a volume in memory."""
    limits = {}
    for volume in list_mappings(spec, "volumes"):
        settings = get_mapping(volume, "emptyDir")
        if not settings.get("medium") and parse_memory_bytes(settings.get("sizeLimit", "0")):
            limits[volume["name"]] = settings["sizeLimit"]
    return limits
