"""Recognize the OOM kill of a JVM that may not have seen its limit, because of the node's kernel."""

import json
import re
from collections.abc import Iterable

from lab.manifest.workloads import Object, get_limits, list_containers
from lab.parsers.engine import Engine
from lab.workload_stages.pod_history.timeline import Event

LIST_CONTROLLERS = "cgroup_v1_proc=true"
"""The kernel parameter that lists the memory controller in /proc/cgroups, as all kernels before 6.12 do."""
_FIXED_HEAP = re.compile(r"-Xmx[\d$]|-XX:(MaxHeapSize|MaxRAM)=")


def explain_jvm_kills(engine: Engine, spec: Object, events: Iterable[Event]) -> list[str]:
    """Return a sentence for each container whose OOM-killed JVM may not have seen its limit."""
    if not engine.hides_controllers:
        return []
    killed = {event.container for event in events if event.process == "java"}
    sentences = []
    for container in list_containers(spec):
        is_limited = "memory" in get_limits(container) or "memory" in get_limits(spec)
        if container["name"] in killed and is_limited and not _FIXED_HEAP.search(json.dumps(container)):
            sentences.append(
                f"the OOM kill of the JVM in container {container['name']} can depend on the node's kernel. "
                "On this one, Java before 25 without the fix JDK-8349988 does not see its limit, and without "
                "-Xmx sizes its heap from the node's memory. It does see the limit on kernels before 6.12: "
                f"for that case, add --kernel-parameter {LIST_CONTROLLERS}, "
                "or kernel_parameters under [node] in an experiment"
            )
    return sentences
