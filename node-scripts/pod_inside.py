"""Read what containers see, without starting a process in them.

The argument is a JSON list of pods: ``name``, ``uid``, the names of memory ``volumes``, and ``containers`` with their
``name``, ``id`` and the names of ``variables``. Nothing is printed for a volume or container that does not exist.
"""

from __future__ import annotations

import json
import os
import sys
from contextlib import suppress
from typing import Any

from labnode import container_cgroups, emit, pod_cgroup, processes, read


def read_volume(pod: dict[str, Any], name: str) -> None:
    """Read the kubelet's mount, which exists even while no container runs."""
    for line in (read("/proc/mounts") or "").splitlines():
        path = line.split()[1]
        if path.endswith(f"/{pod['uid']}/volumes/kubernetes.io~empty-dir/{name}"):
            stats = os.statvfs(path)
            size, free = stats.f_blocks * stats.f_frsize, stats.f_bfree * stats.f_frsize
            # After a concurrent unmount, these would be the values of the node's disk.
            if os.path.ismount(path):
                emit("volume", pod=pod["name"], name=name, size=size, used=size - free)
            return


def read_container(pod: dict[str, Any], container: dict[str, Any]) -> None:
    """Read the requested variables and the termination log, in which a load reports its write."""
    parent = pod_cgroup(pod["uid"])
    folders = [folder for folder in container_cgroups(parent) if container["id"] in folder] if parent else []
    for pid in sorted(pid for folder in folders for pid in processes(folder)):
        if environ := read(f"/proc/{pid}/environ"):
            variables = dict(entry.split("=", 1) for entry in environ.split("\0") if "=" in entry)
            env = {name: variables.get(name) for name in container["variables"]}
            report = read(f"/proc/{pid}/root/dev/termination-log")
            emit("container", pod=pod["name"], name=container["name"], env=env, report=report)
            return


def main() -> int:
    """Read all pods. Any of them may terminate meanwhile."""
    emit("start", program="pod-inside", version=1)
    for pod in json.loads(sys.argv[1]):
        for name in pod["volumes"]:
            with suppress(FileNotFoundError):
                read_volume(pod, name)
        for container in pod["containers"]:
            with suppress(FileNotFoundError):
                read_container(pod, container)
    emit("end")
    return 0


if __name__ == "__main__":
    sys.exit(main())
