"""Compare the CPU time of reading results in this checkout and in another one, such as that of an earlier release.

    python benchmarks/results.py OTHER_CHECKOUT [--rounds N]

Both read copies of the other checkout's results, and take turns. Each command is a process of its own.
"""

import argparse
import compileall
import os
import resource
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from tabulate import tabulate

from lab.results.store import Store

ROOT = Path(__file__).resolve().parent.parent


def copy_results(checkout, folder):
    for name in ("manifests", "results", "experiments"):
        shutil.copytree(checkout / name, folder / name)
    shutil.copy(checkout / "CLAIM.md", folder)


def list_commands(checkout):
    """Return the arguments of the commands in each row."""
    folders = sorted(
        path.parents[1].relative_to(checkout) for path in checkout.glob("experiments/*/results/summary.md")
    )
    return {
        f"`lab summary` of {len(folders)} experiments": [["summary", str(folder)] for folder in folders],
        "`lab summary` of the bundled experiment": [["summary"]],
        "`lab diff 1.36 1.37`": [["diff", "1.36", "1.37"]],
    }


def measure_cpu_s(checkout, arguments, folder):
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    environment = {**os.environ, "PYTHONPATH": str(checkout)}
    subprocess.run(
        [sys.executable, "-m", "lab", *arguments], cwd=folder, env=environment, capture_output=True, check=True
    )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def measure_growth(folder):
    """Return how much longer a summary takes with ten copies of each attempt than with one."""
    store = Store(folder / "copies")
    times_s = []
    for number in range(1, 11):
        for attempt in Store(folder / "results").attempts():
            store.adopt(replace(attempt, is_reference=False, started=f"2027-01-{number:02}T00:00:00+00:00"), "copy")
        if number in (1, 10):
            times_s.append(min(measure_cpu_s(ROOT, ["summary", "--results", "copies"], folder) for _ in range(2)))
    return times_s[1] / times_s[0]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path)
    parser.add_argument("--rounds", type=int, default=1, help="count the lowest time of so many runs")
    options = parser.parse_args()
    other = options.other.resolve()
    rows = []
    with tempfile.TemporaryDirectory() as scratch:
        copies = {ROOT: Path(scratch, "this"), other: Path(scratch, "other")}
        for checkout, folder in copies.items():
            compileall.compile_dir(checkout / "lab", quiet=1)
            copy_results(other, folder)
            # A release draws the charts of another one again, but only once.
            for chart in folder.glob("**/results/cpu.svg"):
                measure_cpu_s(checkout, ["summary", str(chart.parents[1])], folder)
        for title, commands in list_commands(other).items():
            totals = dict.fromkeys(copies, 0.0)
            for arguments in commands:
                for checkout, folder in copies.items():
                    totals[checkout] += min(measure_cpu_s(checkout, arguments, folder) for _ in range(options.rounds))
            rows.append([title, totals[ROOT], totals[other], totals[ROOT] / totals[other]])
        print(f"With ten times the attempts: {measure_growth(copies[ROOT]):.1f} times as long")
    print(tabulate(rows, ["Command", "This checkout, s", "The other, s", "Ratio"], "github", floatfmt=".2f"))


if __name__ == "__main__":
    main()
