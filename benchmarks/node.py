"""Compare the cost of a node in two clones of the lab: `node.py try|kernel BASELINE CANDIDATE`.

`try` times `lab try` of one pod, alternating between the clones. Fill the cache first, and keep the machine idle.
`kernel` builds both kernels at the same time, so that other load affects both, and compares their CPU time.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

REPETITIONS = 5
POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}"
BUILD_KERNEL = """\
import pathlib, sys
from lab.nodes.local import kernel
kernel.ensure(pathlib.Path(sys.argv[1]), None, lambda text: None)
"""


def time_try(clone: Path) -> float:
    argv = [sys.executable, "-m", "lab", "try", "-", "--versions", "v1.37.1"]
    started = time.monotonic()
    subprocess.run(argv, cwd=clone, input=POD, text=True, capture_output=True, check=True)
    return time.monotonic() - started


def compare_try(baseline: Path, candidate: Path) -> None:
    seconds: dict[Path, list[float]] = {baseline: [], candidate: []}
    for _ in range(REPETITIONS):
        for clone, samples in seconds.items():
            samples.append(time_try(clone))
    for clone, samples in seconds.items():
        print(f"{clone}: {', '.join(f'{sample:.1f}' for sample in samples)} s")
    print(f"ratio of the medians: {statistics.median(seconds[candidate]) / statistics.median(seconds[baseline]):.2f}")


def compare_kernels(baseline: Path, candidate: Path) -> None:
    cache = tempfile.mkdtemp(prefix="lab-kernels-")
    argv = [sys.executable, "-c", BUILD_KERNEL, cache]
    builds = {clone: subprocess.Popen(argv, cwd=clone) for clone in (baseline, candidate)}
    cpu_s = {}
    for clone, build in builds.items():
        _, status, usage = os.wait4(build.pid, 0)
        if status:
            sys.exit(f"the build in {clone} failed; its log is in {cache}")
        cpu_s[clone] = usage.ru_utime + usage.ru_stime
        print(f"{clone}: {cpu_s[clone]:.0f} s of CPU time")
    print(f"ratio: {cpu_s[candidate] / cpu_s[baseline]:.2f}; the kernels are in {cache}")


if __name__ == "__main__":
    compare = {"try": compare_try, "kernel": compare_kernels}[sys.argv[1]]
    compare(Path(sys.argv[2]), Path(sys.argv[3]))
