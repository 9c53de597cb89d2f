"""Compare the speed of `lab scan` with jq, kube-score and kube-linter on the same generated manifests.

The input is 10,000 Deployments, one in a hundred with an empty pod-level block: as a JSON List, a YAML stream and a
directory of files. Each round runs every program once. The table shows the medians of wall and CPU time, including
startup, and the peak memory. Neither linter checks a pod-level block, so they show what reading these manifests costs
a common tool; jq runs the article's query, extended to pod templates. A missing program is reported and skipped.
"""

import argparse
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from tabulate import tabulate

JQ = '[.items[] | select([.. | objects | select(has("containers")) | .resources] | any(. == {}))] | length'
GO_PROGRAMS = {
    "kube-score": ("github.com/zegl/kube-score", "./cmd/kube-score"),
    "kube-linter": ("golang.stackrox.io/kube-linter", "./cmd/kube-linter"),
}
BUILD_TIMEOUT_S = 1200


def manifest(number: int, rng: random.Random, affected: bool) -> dict[str, Any]:
    """Return a Deployment like those of Helm charts."""
    name = f"app-{number}"
    full = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "256Mi"}}
    container = {
        "name": "app",
        "image": f"registry.example/app:{number}",
        "ports": [{"containerPort": 8080, "name": "http"}],
        "env": [{"name": f"KEY_{key}", "value": f"value {key}"} for key in range(4)],
        "resources": full if affected else rng.choice([{}, full]),
        "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}, "periodSeconds": 10},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    spec: dict[str, Any] = {
        "serviceAccountName": "app",
        "containers": [container],
        "volumes": [{"name": "data", "emptyDir": {}}],
    }
    if affected:
        spec["resources"] = {}

    def labels() -> dict[str, str]:
        # The YAML dumper would write an alias for a shared mapping.
        return {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "bench"}

    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": f"ns-{number % 50}", "labels": labels()},
        "spec": {
            "replicas": 2,
            "selector": {"matchLabels": labels()},
            "template": {"metadata": {"labels": labels()}, "spec": spec},
        },
    }


def inputs_in(folder: Path) -> tuple[Path, Path, Path]:
    """Return the paths of the JSON List, the YAML stream and the directory."""
    return folder / "all.json", folder / "all.yaml", folder / "manifests"


def write_inputs(folder: Path, count: int) -> None:
    """Write the manifests as a JSON List, a YAML stream and a directory."""
    rng = random.Random(6)
    items = [manifest(number, rng, number % 100 == 7) for number in range(count)]
    documents = [yaml.dump(item, Dumper=yaml.CSafeDumper, sort_keys=False) for item in items]
    as_json, as_yaml, as_folder = inputs_in(folder)
    as_json.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=4))
    as_yaml.write_text("".join(f"---\n{text}" for text in documents))
    as_folder.mkdir()
    for number, text in enumerate(documents):
        (as_folder / f"{number:05d}.yaml").write_text(text)


def go_program(name: str, folder: Path) -> str | None:
    """Return the program on PATH, or build it from its Go module. Return None if it is unavailable."""
    path = shutil.which(name)
    if path or not shutil.which("go"):
        return path
    module, package = GO_PROGRAMS[name]
    environment = {**os.environ, "GOBIN": str(folder)}
    command = ["go", "install", f"{module}/{package.removeprefix('./')}@latest"]
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False
    )
    if done.returncode != 0:
        print(f"{name}: cannot be built: {done.stderr.strip().splitlines()[-1:]}", file=sys.stderr)
        return None
    return str(folder / name)


def programs(folder: Path, inputs: tuple[Path, Path, Path]) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the input, name and command line of every available program."""
    as_json, as_yaml, as_folder = inputs
    scan = [sys.executable, "-m", "lab", "scan", "-o", "json"]
    for label, path in (("JSON", as_json), ("YAML", as_yaml), ("directory", as_folder)):
        yield label, "lab scan", [*scan, str(path)]
    jq = shutil.which("jq")
    if jq:
        yield "JSON", "jq", [jq, JQ, str(as_json)]
    else:
        print("jq: not on PATH, left out", file=sys.stderr)
    score = go_program("kube-score", folder)
    if score:
        yield "YAML", "kube-score", [score, "score", "--output-format", "ci", str(as_yaml)]
    linter = go_program("kube-linter", folder)
    if linter:
        yield "YAML", "kube-linter", [linter, "lint", str(as_yaml)]
        yield "directory", "kube-linter", [linter, "lint", str(as_folder)]
    for name, path in (("kube-score", score), ("kube-linter", linter)):
        if path is None:
            print(f"{name}: not on PATH and not built, left out", file=sys.stderr)


def measure(command: list[str]) -> tuple[float, float, int]:
    """Return the wall seconds, CPU seconds and peak memory (KiB) of one run."""
    started = time.perf_counter()
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )  # fmt: skip
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode not in (0, 1):
        raise SystemExit(f"{command[:4]} ended with {process.returncode}")
    return time.perf_counter() - started, usage.ru_utime + usage.ru_stime, usage.ru_maxrss


def main() -> None:
    """Run every program in turn and print the table."""
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    options.add_argument("--count", type=int, default=10_000, help="manifests")
    options.add_argument("--rounds", type=int, default=5)
    options.add_argument("--write", type=Path, help=argparse.SUPPRESS)
    args = options.parse_args()
    if args.write:
        write_inputs(args.write, args.count)
        return
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        # Use a separate process, because a child inherits the peak memory of its parent.
        subprocess.run([sys.executable, __file__, "--write", name, "--count", str(args.count)], check=True)
        chosen = list(programs(folder, inputs_in(folder)))
        runs: dict[int, list[tuple[float, float, int]]] = {number: [] for number in range(len(chosen))}
        for _ in range(args.rounds):
            for number, (_, _, command) in enumerate(chosen):
                runs[number].append(measure(command))
    rows = [
        [label, program, *(f"{statistics.median(run[part] for run in runs[number]):.2f}" for part in (0, 1)),
         max(run[2] for run in runs[number]) >> 10]
        for number, (label, program, _) in enumerate(chosen)
    ]  # fmt: skip
    print(tabulate(sorted(rows), headers=["input", "program", "wall s", "CPU s", "MiB"]))


if __name__ == "__main__":
    main()
