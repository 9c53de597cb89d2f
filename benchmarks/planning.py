"""Compare the CPU time of `lab plan` for 400 Deployments with that for 40.

    python benchmarks/planning.py [--rounds N]

Each Deployment has a Service, a ConfigMap and a ServiceAccount. Each plan is a process of its own.
The exit code is 1 if a ratio exceeds twelve.
"""

import argparse
import compileall
import itertools
import os
import resource
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import yaml
from tabulate import tabulate

ROOT = Path(__file__).resolve().parent.parent
SIZES = (1, 40, 400)
"""The first shows what any plan costs."""
HIGHEST_RATIO = 12
CLAIM = """\
```yaml
id: burstable
stage: class
title: The first pod is Burstable
when: "True"
predict: pods['app-0'].status_class == 'Burstable'
falsify: pods['app-0'].status_class != 'Burstable'
```
"""
POLICY = """\
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: few-replicas}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}]
  validations: [{expression: object.spec.replicas <= 5}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: few-replicas}
spec:
  policyName: few-replicas
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: team-1}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: defaults, namespace: team-1}
spec:
  limits: [{type: Container, default: {memory: 64Mi}}]
"""


@dataclass(frozen=True)
class Layout:
    """``namespaces`` are those that the Deployments name in turn, where None stands for none."""

    namespaces: tuple[str | None, ...]
    settings: str = ""
    policy: str = ""
    has_steps: bool = False


TEAMS = tuple(f"team-{number}" for number in range(1, 10))
MIXED = (*TEAMS, None)
NAMESPACE = 'namespace = "shop"\n'
LAYOUTS = {
    "No namespace": Layout((None,)),
    "One namespace": Layout(TEAMS[:1]),
    "Nine namespaces, and some without": Layout(MIXED),
    "The same with a policy, a LimitRange and `namespace`": Layout(MIXED, NAMESPACE, POLICY),
    "The same with a step that applies all Deployments": Layout(MIXED, NAMESPACE, POLICY, has_steps=True),
}


def build_application(name: str, namespace: str | None) -> list[dict]:
    container = {
        "name": "app",
        "image": "example.invalid/app:1",
        "envFrom": [{"configMapRef": {"name": name}}],
        "resources": {"requests": {"cpu": "1m", "memory": "4Mi"}},
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": {"serviceAccountName": name, "containers": [container]}}
    deployment = {"selector": {"matchLabels": {"app": name}}, "template": template}
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    service = {"selector": {"app": name}, "ports": [{"port": 80}]}
    return [
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": deployment},
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"MODE": "test"}},
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata},
    ]


def write_experiment(folder: Path, layout: Layout, size: int) -> None:
    manifests = folder / "manifests"
    manifests.mkdir(parents=True)
    (folder / "CLAIM.md").write_text(CLAIM)
    names = [f"app-{number}" for number in range(size)]
    steps = f'steps = [{{ name = "start", apply = {names} }}]\nstages.steps = {{}}\nstages.class = {{}}\n'
    (manifests / "cases.toml").write_text(layout.settings + (steps if layout.has_steps else ""))
    if layout.policy:
        (manifests / "policy.yaml").write_text(layout.policy)
    for name, namespace in zip(names, itertools.cycle(layout.namespaces)):
        (manifests / f"{name}.yaml").write_text(yaml.safe_dump_all(build_application(name, namespace)))


def measure_cpu_s(folder: Path) -> float:
    command = [sys.executable, "-m", "lab", "plan", str(folder), "--versions", "v1.37.1", "--quick"]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, cwd=folder, env={**os.environ, "PYTHONPATH": str(ROOT)}, stdout=subprocess.PIPE, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def measure_sizes(layout: Layout, rounds: int) -> list[float]:
    """Return the lowest time for each size. The sizes take turns."""
    with tempfile.TemporaryDirectory() as scratch:
        folders = [Path(scratch, str(size)) for size in SIZES]
        for folder, size in zip(folders, SIZES, strict=True):
            write_experiment(folder, layout, size)
        times_s = [[measure_cpu_s(folder) for folder in folders] for _ in range(rounds)]
    return [min(of_size) for of_size in zip(*times_s, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=1, help="count the lowest time of so many runs")
    rounds = parser.parse_args().rounds
    compileall.compile_dir(ROOT / "lab", quiet=1)
    rows = []
    for title, layout in LAYOUTS.items():
        one_s, few_s, many_s = measure_sizes(layout, rounds)
        rows.append([title, one_s, few_s, many_s, many_s / few_s])
    print(tabulate(rows, ["Manifests", *(f"{size}, s" for size in SIZES), "Ratio"], "github", floatfmt=".2f"))
    sys.exit(any(ratio > HIGHEST_RATIO for *_, ratio in rows))


if __name__ == "__main__":
    main()
