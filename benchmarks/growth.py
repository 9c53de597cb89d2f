"""Time the four commands on a generated repository, and on one of ten times that size.

    python benchmarks/growth.py [--against OTHER_LAB] [scan why check try]

Each service has a manifest, an overlay with its base, and a chart with a values file beside it. The table has the least
CPU time of a few runs, including the processes that a command waits for. `--against` names the `lab` of another
installation, which runs in turn with this one. Keep the machine idle, and fill the cache first.
"""

import argparse
import resource
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tabulate import tabulate


@dataclass(frozen=True)
class Command:
    flags: tuple[str, ...]
    services: int
    runs: int


COMMANDS = {
    "scan": Command(("--render",), services=4, runs=3),
    "why": Command(("--render",), services=4, runs=3),
    "check": Command(("--versions", "1.36,1.37"), services=4, runs=1),
    "try": Command(("--render", "--versions", "1.37", "--provider", "local"), services=1, runs=1),
}
DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: NAME
spec:
  selector:
    matchLabels: {app: NAME}
  template:
    metadata:
      labels: {app: NAME}
    spec:
      containers:
        - name: app
          image: IMAGE
          resources:
            requests: {cpu: 10m, memory: 16Mi}
"""


def format_deployment(name, image="registry.example/app:1"):
    return DEPLOYMENT.replace("NAME", name).replace("IMAGE", image)


def write_service(root, name):
    files = {
        f"manifests/{name}.yaml": format_deployment(f"{name}-api"),
        f"kustomize/{name}/base/deployment.yaml": format_deployment(f"{name}-worker"),
        f"kustomize/{name}/base/kustomization.yaml": "resources: [deployment.yaml]\n",
        f"kustomize/{name}/prod/kustomization.yaml": "resources: [../base]\nnamePrefix: prod-\n",
        f"charts/{name}/Chart.yaml": f"apiVersion: v2\nname: {name}\nversion: 1.0.0\n",
        f"charts/{name}/values.yaml": "image: registry.example/web:1\n",
        f"charts/{name}/templates/deployment.yaml": format_deployment(f"{name}-web", '"{{ .Values.image }}"'),
        f"charts/values-{name}.yaml": "image: registry.example/web:2\n",
    }
    for place, text in files.items():
        (root / place).parent.mkdir(parents=True, exist_ok=True)
        (root / place).write_text(text)


def read_children_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(programs, name, services):
    """Return the CPU seconds of each program."""
    command = COMMANDS[name]
    times = {program: [] for program in programs}
    with tempfile.TemporaryDirectory() as folder:
        for number in range(services):
            write_service(Path(folder), f"service-{number:03}")
        for program in programs * command.runs:
            before_s = read_children_s()
            result = subprocess.run([program, name, ".", *command.flags], cwd=folder, capture_output=True, text=True)
            if result.returncode:
                sys.exit(f"{result.stdout}{result.stderr}{program} {name} exited with {result.returncode}")
            times[program].append(read_children_s() - before_s)
    return [min(seconds) for seconds in times.values()]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commands", nargs="*", choices=COMMANDS)
    parser.add_argument("--against", type=Path)
    options = parser.parse_args()
    programs = [Path(sys.executable).with_name("lab")]
    if options.against:
        programs.append(options.against.absolute())
    rows = []
    for name in options.commands or COMMANDS:
        services = COMMANDS[name].services
        small = measure(programs, name, services)
        large = measure(programs, name, 10 * services)
        against = [times[0] / times[1] for times in (small, large) if options.against]
        rows.append([name, services, small[0], large[0], large[0] / small[0], *against])
    headers = ["Command", "Services", "CPU seconds", "Ten times", "Growth", "Of the other", "Of the other, ten times"]
    print(tabulate(rows, headers[: len(rows[0])], tablefmt="github", floatfmt=".2f"))


if __name__ == "__main__":
    main()
