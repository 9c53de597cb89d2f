"""Compare the CPU stage on two one-CPU nodes in parallel and in sequence: `parallel_cpu.py FOLDER`.

Needs two cores and an idle machine. Fill the cache first (`lab fetch`). Results stay in FOLDER, which must be new.
"""

import subprocess
import sys
import time
from pathlib import Path

from lab.claims import history
from lab.results.reading import read_all
from lab.results.store import Store

CASES = """\
[node]
cpus = 1

[stages.cpu]
neighbour = "busy"
compare = ["control", "empty"]

[cases.busy]
requests = { cpu = "500m" }

[cases.control]
requests = { cpu = "250m" }

[cases.empty]
pod_resources = {}
requests = { cpu = "250m" }
"""
CLAIM = """\
```yaml
id: valid
stage: cpu
title: Every window is valid
when: "True"
predict: ratio > 0
falsify: ratio <= 0
```
"""


def time_run(folder: Path, parallel: int) -> float:
    results = folder / f"parallel-{parallel}"
    flags = ["--versions", "v1.34.12,v1.37.1", "--provider", "local", "--parallel", str(parallel), "--quiet"]
    started = time.monotonic()
    argv = [sys.executable, "-m", "lab", "run", str(folder), *flags, "--results", str(results)]
    subprocess.run(argv, stdout=subprocess.DEVNULL, check=True)
    seconds = time.monotonic() - started
    repeated = len(list(results.glob("*/cpu/*/raw/window-*-[2-9].jsonl")))
    print(f"--parallel {parallel}: {seconds:.0f} s, {repeated} repeated windows")
    for reading in read_all(Store(results).attempts(), history.read(folder / "CLAIM.md")):
        assert reading.view is not None
        control, *_, empty = (pod["all"] for pod in reading.view["pods"].values())
        ratios = sorted(a / b for a, b in zip(empty, control, strict=True))
        print(f"  {reading.cell.label}: {reading.view['ratio']:.3f} ({ratios[0]:.3f} to {ratios[-1]:.3f})", flush=True)
    return seconds


if __name__ == "__main__":
    experiment = Path(sys.argv[1]).absolute()
    (experiment / "manifests").mkdir(parents=True)
    (experiment / "manifests/cases.toml").write_text(CASES)
    (experiment / "CLAIM.md").write_text(CLAIM)
    git = ["git", "-C", str(experiment), "-c", "user.name=benchmark", "-c", "user.email=benchmark@example.com"]
    for arguments in (["init", "-q"], ["add", "."], ["commit", "-qm", "Add the claim"]):
        subprocess.run([*git, *arguments], check=True)
    print(f"ratio: {time_run(experiment, 2) / time_run(experiment, 1):.2f}")
