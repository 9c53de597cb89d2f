"""Measure the CPU time and memory of `lab export` and `lab diff` on 12 and on 120 attempts with samples.

    python benchmarks/export_and_diff.py [EXPERIMENT]

The attempts are shared between the experiment's last two versions. They repeat its stored attempts of `steps` in turn,
each with a start time of its own. The table has the CPU time and the peak resident memory of one run of each.
"""

import argparse
import csv
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import cycle, islice
from pathlib import Path

from tabulate import tabulate

from lab.results.choice import get_sort_key
from lab.results.store import Store

SIZES = (12, 120)


def write_experiment(source, target, size):
    """Copy an experiment with this many attempts, and return its two versions."""
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("results"))
    originals = Store(source / "results").attempts(stage="steps")
    cells = sorted({attempt.cell for attempt in originals}, key=get_sort_key)[-2:]
    store = Store(target / "results")
    for cell in cells:
        repeated = cycle(attempt for attempt in originals if attempt.cell == cell)
        for number, original in enumerate(islice(repeated, size // len(cells))):
            started = datetime.fromisoformat(original.started) - timedelta(days=number)
            store.adopt(replace(original, started=started.isoformat(), is_reference=False), f"run-{number}")
    return [cell.version for cell in cells]


def measure(arguments, folder):
    """Return the CPU seconds and the peak resident memory in MiB of one command."""
    command = [Path(sys.executable).with_name("lab"), *arguments]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"lab {' '.join(arguments)} failed")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def count_sampled_attempts(export):
    with export.open() as file:
        return len({(row["cell"], row["attempt"]) for row in csv.DictReader(file) if row.get("time_s")})


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    default = Path(__file__).parents[1] / "experiments/shrink-cache"
    parser.add_argument("experiment", nargs="?", type=Path, default=default)
    source = parser.parse_args().experiment
    rows = []
    with tempfile.TemporaryDirectory() as scratch:
        for size in SIZES:
            folder = Path(scratch, str(size))
            versions = write_experiment(source, folder, size)
            for arguments in (["export", "values.csv"], ["diff", *versions]):
                seconds, mib = measure(arguments, folder)
                rows.append([f"`lab {arguments[0]}`", size, seconds, round(mib)])
            if count_sampled_attempts(folder / "values.csv") != size:
                sys.exit("the export lacks the samples of some attempts: choose an experiment with sample = true")
    print(tabulate(sorted(rows), ["Command", "Attempts", "CPU seconds", "MiB"], tablefmt="github", floatfmt=".1f"))


if __name__ == "__main__":
    main()
