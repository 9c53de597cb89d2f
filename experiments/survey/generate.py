"""Write manifests/pods.yaml: `python experiments/survey/generate.py`.

A pod is named after its container's resources, its pod-level resources and its addition, if it has one.
"""

from itertools import product
from pathlib import Path
from typing import Any

import yaml

HEADER = "# Written by ../generate.py. Do not edit.\n"
SMALL = {"cpu": "60m", "memory": "32Mi"}
MEDIUM = {"cpu": "120m", "memory": "64Mi"}
LARGE = {"cpu": "500m", "memory": "128Mi"}
HELPER = {"requests": {"cpu": "10m", "memory": "16Mi"}}

CONTAINER_LEVEL = {
    "none": {},
    "requests": {"requests": SMALL},
    "range": {"requests": SMALL, "limits": LARGE},
    "equal": {"requests": MEDIUM, "limits": MEDIUM},
}
POD_LEVEL = {
    "absent": {},
    "empty": {"resources": {}},
    "requests": {"resources": {"requests": MEDIUM}},
    "limits": {"resources": {"limits": LARGE}},
    "equal": {"resources": {"requests": MEDIUM, "limits": MEDIUM}},
}
ADDITIONS = {
    "sidecar": {"initContainers": [{"name": "sidecar", "restartPolicy": "Always", "resources": HELPER}]},
    "init": {"initContainers": [{"name": "init", "resources": HELPER}]},
    "critical": {"priorityClassName": "system-node-critical"},
    "volume": {"volumes": [{"name": "memory", "emptyDir": {"medium": "Memory"}}]},
}


def build_pod(container_level: str, pod_level: str, addition: str = "") -> dict[str, Any]:
    """Return one pod of the grid. Its container mounts every volume."""
    spec = {**POD_LEVEL[pod_level], **ADDITIONS.get(addition, {})}
    container = {"name": "app", "resources": CONTAINER_LEVEL[container_level]}
    if "volumes" in spec:
        container["volumeMounts"] = [{"name": "memory", "mountPath": "/memory"}]
    name = f"{container_level}-pod-{pod_level}-{addition}".removesuffix("-")
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {**spec, "containers": [container]}}


def render() -> str:
    """Return every combination of the two levels, and every addition with and without a pod-level block."""
    combinations: list[tuple[str, ...]] = [*product(CONTAINER_LEVEL, POD_LEVEL)]
    combinations += product(["requests"], ["absent", "limits"], ADDITIONS)
    # The API server rejects a container's limit that exceeds the pod's.
    combinations.remove(("range", "equal"))
    pods = [build_pod(*combination) for combination in combinations]
    return HEADER + yaml.dump_all(pods, Dumper=_Dumper, sort_keys=False, default_flow_style=None)


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


if __name__ == "__main__":
    Path(__file__).with_name("manifests").joinpath("pods.yaml").write_text(render(), encoding="utf-8")
