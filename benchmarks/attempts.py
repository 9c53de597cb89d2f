"""Time `lab summary` on 12 and on 120 attempts of one stage and version, all of which count.

    python benchmarks/attempts.py [EXPERIMENT]

The attempts repeat the raw output of the experiment's newest attempt of `steps`, each with a start time of its own.
The table has the least CPU time of three runs.
"""

import argparse
import resource
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

from tabulate import tabulate

from lab.results.store import Store

SIZES = (12, 120)
RUNS = 3


def write_experiment(source, target, size):
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("results"))
    original = max(Store(source / "results").attempts(stage="steps"), key=lambda attempt: attempt.started)
    store = Store(target / "results")
    for number in range(size):
        started = datetime.fromisoformat(original.started) - timedelta(minutes=number)
        store.adopt(replace(original, started=started.isoformat(), is_reference=False), f"run-{number}")


def time_summary(folder, size):
    """Return the CPU seconds of one `lab summary`, which must have counted every attempt."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([Path(sys.executable).with_name("lab"), "summary", folder], check=True, capture_output=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if f"held in {size} of {size}" not in (folder / "results/summary.md").read_text():
        sys.exit(f"no claim held in all {size} attempts: choose an experiment whose results are current")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "experiment", nargs="?", type=Path, default=Path(__file__).parents[1] / "experiments/oom-victim"
    )
    source = parser.parse_args().experiment
    seconds = {}
    with tempfile.TemporaryDirectory() as scratch:
        for size in SIZES:
            folder = Path(scratch, str(size))
            write_experiment(source, folder, size)
            seconds[size] = min(time_summary(folder, size) for _ in range(RUNS))
    rows = [[size, cpu_s, cpu_s / seconds[SIZES[0]]] for size, cpu_s in seconds.items()]
    print(tabulate(rows, ["Attempts", "Seconds", "Growth"], tablefmt="github", floatfmt=".1f"))


if __name__ == "__main__":
    main()
