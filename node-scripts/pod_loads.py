"""Tell whether containers are still filling their memory or their page cache.

The argument is a JSON list of containers: the ``uid`` of the pod, the container's ``id``, and how many ``busy`` loops
it runs. A load is ``over`` if nothing but those loops is awake, or if the kernel has begun to throttle it at
``memory.high``. The load of a container without processes is not over: only its status can say how it has ended.
"""

from __future__ import annotations

import json
import os
import sys
import time
from contextlib import suppress
from typing import Any

from labnode import container_cgroups, emit, keyed, pod_cgroup, processes, read

ASLEEP = "S"
"""A process that waits for a child, a pipe or a timer. One that waits for the CPU, a disk or memory is R or D."""
CONFIRM_S = 0.1


def list_resting(folder: str, busy: int) -> list[int]:
    """Return the processes of a container if its shell is asleep and at most ``busy`` others are awake, or else []."""
    pids = processes(folder)
    awake = 0
    for pid in pids:
        stat = read(f"/proc/{pid}/stat")
        if not stat:
            return []
        state, parent, *_ = stat.rpartition(")")[2].split()
        if state == ASLEEP:
            continue
        if int(parent) not in pids:
            return []
        awake += 1
    return pids if awake <= busy else []


def is_resting(folder: str, busy: int) -> bool:
    """Look twice, because the shell also seems to rest for a moment between two commands."""
    pids = list_resting(folder, busy)
    time.sleep(CONFIRM_S)
    return bool(pids) and pids == list_resting(folder, busy)


def has_reached_high(folder: str) -> bool:
    return bool(keyed(read(f"{folder}/memory.events.local"), "high"))


def is_over(container: dict[str, Any]) -> bool:
    pod = pod_cgroup(container["uid"])
    with suppress(FileNotFoundError):
        for folder in container_cgroups(pod) if pod else []:
            if container["id"] in folder:
                is_throttled = has_reached_high(folder) or has_reached_high(os.path.dirname(folder))
                return is_throttled or is_resting(folder, container["busy"])
    return False


def main() -> int:
    """Read all containers. Any of them may end meanwhile."""
    emit("start", program="pod-loads", version=1)
    for container in json.loads(sys.argv[1]):
        emit("load", id=container["id"], over=is_over(container))
    emit("end")
    return 0


if __name__ == "__main__":
    sys.exit(main())
