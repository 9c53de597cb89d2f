"""Time `lab try` on a folder of manifests, and compare it with another checkout, such as that of an earlier release.

    python benchmarks/gate.py FOLDER OTHER_CHECKOUT [--versions A,B]

It also submits the folder's objects, without its CustomResourceDefinitions, once and ten times to one API server.
Keep the machine idle, and fill the cache first.
"""

import argparse
import os
import subprocess
import sys
import time
from pathlib import Path

from lab.cli.setup import get_cache_folder, open_releases
from lab.core.model import Cell
from lab.kubernetes import api_server
from lab.tools.tryout.objects.preparing import build_request, is_definition
from lab.tools.tryout.objects.reading import ObjectWalker
from lab.tools.tryout.objects.submitting import Submission, submit

ROOT = Path(__file__).resolve().parent.parent


def time_command(checkout, folder, versions):
    """Return the seconds until the first line of the answer, and until the end."""
    argv = [sys.executable, "-m", "lab", "try", str(folder), "--versions", versions]
    environment = {**os.environ, "PYTHONPATH": str(checkout)}
    started = time.monotonic()
    with subprocess.Popen(argv, cwd=checkout, env=environment, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        first_s = time.monotonic() - started
        process.stdout.read()
    if process.returncode:
        sys.exit(f"`lab try` of {checkout} exited with {process.returncode}")
    return first_s, time.monotonic() - started


def time_submissions(folder, version):
    """Return the number of objects, and the lowest time of three for them and for ten times as many."""
    walker = ObjectWalker([str(folder)], None)
    list(walker.stream())
    objects = [obj for obj in walker.list_objects() if not is_definition(obj.value)]
    times = {1: [], 10: []}
    with api_server.start(get_cache_folder(), open_releases(), Cell(distro="upstream", version=version)) as server:
        server.wait_ready()
        for copies in [*times] * 3:
            started = time.monotonic()
            numbered = enumerate(objects * copies)
            submit(
                server.kubectl, [Submission(str(key), build_request(obj.value), obj.namespace) for key, obj in numbered]
            )
            times[copies].append(time.monotonic() - started)
    return len(objects), min(times[1]), min(times[10])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("other", type=Path)
    parser.add_argument("--versions", default="v1.35.12,v1.37.1")
    options = parser.parse_args()
    folder = options.folder.resolve()
    verdict_s, total_s = time_command(ROOT, folder, options.versions)
    _, other_s = time_command(options.other.resolve(), folder, options.versions)
    objects, once_s, tenfold_s = time_submissions(folder, options.versions.split(",")[-1])
    print(f"The verdict of the API servers: {verdict_s:.1f} s, {verdict_s / total_s:.2f} of the command's time")
    print(f"The whole command: {total_s:.1f} s, {total_s / other_s:.2f} of the other checkout's time")
    print(f"Ten times {objects} objects: {tenfold_s:.1f} s, {tenfold_s / once_s:.1f} times as long as {objects}")


if __name__ == "__main__":
    main()
