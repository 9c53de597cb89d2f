"""Compare the CPU time and memory of `lab why` and `lab scan` on a generated list of running pods."""

import argparse
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import yaml
from scan import inputs_in, manifest, measure
from tabulate import tabulate


def make_pod(number: int, replicas: int) -> dict[str, Any]:
    """Return a running pod. Each Deployment has its own memory limit, and one in a hundred has the wrong class."""
    index = number // replicas
    is_affected = index % 100 == 7
    template = manifest(index, random.Random(index), is_affected)["spec"]["template"]
    [container] = template["spec"]["containers"]
    container["resources"] = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": f"{256 + index}Mi"}}
    time = "2026-01-01T00:00:00Z"
    owner = f"app-{index}-5d8f7"
    conditions = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
    status = {key: container[key] for key in ("name", "image", "resources", "volumeMounts")}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"{owner}-{number}",
            "namespace": f"ns-{index % 50}",
            "uid": f"{number:032x}",
            "labels": {**template["metadata"]["labels"], "pod-template-hash": "5d8f7"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner, "controller": True}],
        },
        "spec": {**template["spec"], "nodeName": f"node-{number % 500}"},
        "status": {
            "phase": "Running",
            "qosClass": "BestEffort" if is_affected else "Burstable",
            "conditions": [{"type": name, "status": "True", "lastTransitionTime": time} for name in conditions],
            "containerStatuses": [{**status, "ready": True, "state": {"running": {"startedAt": time}}}],
        },
    }


def write_pods(path: Path, count: int, replicas: int) -> None:
    """Write one pod at a time, because Linux counts this process's memory toward its children."""
    is_json = path.suffix == ".json"
    with path.open("w") as file:
        file.write('{"kind": "List", "items": [\n' if is_json else "kind: List\nitems:\n")
        for number in range(count):
            text = json.dumps(make_pod(number, replicas), indent=4)
            if not is_json:
                text = yaml.dump([json.loads(text)], Dumper=yaml.CSafeDumper)
            elif number:
                file.write(",")
            file.write(text)
        if is_json:
            file.write("]}\n")


def main() -> None:
    """Run the commands alternately and print the lowest CPU times, which other load affects least, and ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=5000, help="pods")
    parser.add_argument("--replicas", type=int, default=10, help="pods per Deployment")
    parser.add_argument("--format", choices=("json", "yaml", "directory"), default="json")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    commands = ["scan", "why", "why --json"]
    runs: list[list[tuple[float, float, int]]] = [[] for _ in commands]
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, f"pods.{options.format}")
        if options.format == "directory":
            script = Path(__file__).with_name("scan.py")
            subprocess.run([sys.executable, script, "--write", folder, f"--count={options.count}"], check=True)
            path = inputs_in(Path(folder))[2]
        else:
            write_pods(path, options.count, options.replicas)
        for _ in range(options.rounds):
            for command, results in zip(commands, runs, strict=True):
                results.append(measure([sys.executable, "-m", "lab", *command.split(), str(path)]))
    costs = [(min(run[1] for run in results), max(run[2] for run in results)) for results in runs]
    rows = [
        [command, cpu, cpu / costs[0][0], memory >> 10, memory / costs[0][1]]
        for command, (cpu, memory) in zip(commands, costs, strict=True)
    ]
    print(tabulate(rows, headers=["command", "CPU s", "ratio", "MiB", "ratio"], floatfmt=".2f"))


if __name__ == "__main__":
    main()
