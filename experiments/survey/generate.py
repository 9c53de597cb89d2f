"""Write the survey's manifests. In the root of the clone, run `python -m experiments.survey.generate`.

A pod of the grid is named after its container's resources, its pod-level resources and its addition, if it has one.
"""

from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import yaml

from lab.manifest.workloads import drop_nulls
from tests.helpers.pod_samples import RUNTIME_CLASSES, sample_pod_level_spec, sample_spec

FOLDER = Path(__file__).parent
HEADER = "# Written by {}generate.py. Do not edit.\n"
SAMPLES = {"resources": (sample_spec, 50), "pod-resources": (sample_pod_level_spec, 50)}
"""The generators of pods on both sides of the rules for resources, and how many pods each gives."""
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


def build_grid() -> list[dict[str, Any]]:
    """Return every combination of the two levels, and every addition with and without a pod-level block."""
    combinations: list[tuple[str, ...]] = [*product(CONTAINER_LEVEL, POD_LEVEL)]
    combinations += product(["requests"], ["absent", "limits"], ADDITIONS)
    # The API server rejects a container's limit that exceeds the pod's.
    combinations.remove(("range", "equal"))
    return [build_pod(*combination) for combination in combinations]


def build_dry_runs() -> list[dict[str, Any]]:
    """Return the pods of fields.yaml, and the first pods of each generator."""
    specs = {}
    for name, fields in yaml.safe_load((FOLDER / "fields.yaml").read_text(encoding="utf-8")).items():
        container = {"name": "app", "image": "app", **fields.pop("container", {})}
        specs[name] = {"containers": [container], **fields}
    for prefix, (sample, number) in SAMPLES.items():
        random = Random(0)
        specs |= {f"{prefix}-{index:02}": drop_nulls(sample(random)) for index in range(1, number + 1)}
    pods = []
    for name, spec in specs.items():
        # The volume of the token would be half of every response.
        spec = {"automountServiceAccountToken": False, **spec}
        pods.append({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
    return pods


def render() -> dict[str, str]:
    """Return the text of each generated file, by its path in the experiment."""
    files = {
        "manifests/pods.yaml": build_grid(),
        "manifests/runtime-classes.yaml": RUNTIME_CLASSES,
        "dry-runs.yaml": build_dry_runs(),
    }
    texts = {}
    for name, objects in files.items():
        header = HEADER.format("../" * name.count("/"))
        texts[name] = header + yaml.dump_all(objects, Dumper=_Dumper, sort_keys=False, default_flow_style=None)
    return texts


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


if __name__ == "__main__":
    for path, text in render().items():
        (FOLDER / path).write_text(text, encoding="utf-8")
