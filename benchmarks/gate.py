"""Time `lab check` on a folder of rendered manifests, against `lab try --strict` and against plain kubectl.

    python benchmarks/gate.py FOLDER [--versions A,B]

Keep the machine idle, and fill the cache first.
"""

import argparse
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from lab.cli.setup import get_cache_folder, open_releases
from lab.core.model import Cell
from lab.kubernetes.upstream import api_server

REPETITIONS = 3


def run_lab(*arguments):
    """Return the seconds of a command."""
    started = time.monotonic()
    result = subprocess.run([sys.executable, "-m", "lab", *map(str, arguments)], capture_output=True, text=True)
    if result.returncode:
        sys.exit(f"{result.stdout}{result.stderr}lab {arguments[0]} exited with {result.returncode}")
    return time.monotonic() - started


def time_kubectl(folder, versions):
    """Return the seconds to start both servers and to run kubectl's dry run on each, side by side."""

    def apply(server):
        server.wait_ready()
        server.kubectl.call("apply", "--server-side", "--dry-run=server", "-Rf", str(folder), check=False)

    cells = [Cell(distro="upstream", version=version) for version in versions.split(",")]
    started = time.monotonic()
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        servers = [stack.enter_context(api_server.start(get_cache_folder(), open_releases(), cell)) for cell in cells]
        list(pool.map(apply, servers))
    return time.monotonic() - started


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--versions", default="v1.36.5,v1.37.1")
    options = parser.parse_args()
    folder = options.folder.resolve()
    check_times = []
    kubectl_times = []
    for _ in range(REPETITIONS):
        check_times.append(run_lab("check", folder, "--versions", options.versions))
        kubectl_times.append(time_kubectl(folder, options.versions))
    check_s = min(check_times)
    print(f"lab check on {os.cpu_count()} cores: {check_s:.1f} s, {check_s / min(kubectl_times):.2f} of kubectl's time")
    try_s = run_lab("try", folder, "--versions", options.versions, "--strict")
    print(f"lab try --strict: {try_s:.1f} s, of which lab check takes {check_s / try_s:.2f}")


if __name__ == "__main__":
    main()
