"""Compare the time of `lab scan` and `lab why` on whole repositories with that of another checkout."""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tabulate import tabulate

CHECKOUT = Path(__file__).resolve().parent.parent
COMMANDS = ("scan", "why", "scan --render", "why --render")


def measure(checkout: Path, command: str, folder: Path, bytecode: str) -> float:
    """Return the wall seconds of one run. Bytecode is cached, as it is after an installation."""
    environment = {**os.environ, "PYTHONPATH": str(checkout), "PYTHONPYCACHEPREFIX": bytecode}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    arguments = [sys.executable, "-P", "-m", "lab", *command.split(), "."]
    start = time.perf_counter()
    result = subprocess.run(arguments, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - start
    if result.returncode not in (0, 1, 2) or not result.stdout:
        raise SystemExit(f"`lab {command}` of {checkout} gave no answer for {folder}:\n{result.stderr}")
    return seconds


def compare(baseline: Path, command: str, folder: Path, bytecode: str, rounds: int) -> float:
    """Return the median ratio of pairs of runs. A change in the machine's speed affects both runs of a pair."""
    for checkout in (baseline, CHECKOUT):
        measure(checkout, command, folder, bytecode)
    ratios = []
    for number in range(rounds):
        if number % 2:
            before = measure(baseline, command, folder, bytecode)
            after = measure(CHECKOUT, command, folder, bytecode)
        else:
            after = measure(CHECKOUT, command, folder, bytecode)
            before = measure(baseline, command, folder, bytecode)
        ratios.append(after / before)
    return statistics.median(ratios)


def main() -> None:
    """Print a ratio for each repository and subcommand."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", type=Path, help="another checkout; this one shows the noise of the machine")
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--rounds", type=int, default=10, help="pairs of runs")
    options = parser.parse_args()
    baseline = options.baseline.resolve()
    rows = []
    with tempfile.TemporaryDirectory() as bytecode:
        for folder in options.folders:
            ratios = [compare(baseline, command, folder, bytecode, options.rounds) for command in COMMANDS]
            rows.append([folder.name, *ratios])
            print(folder.name, *(f"{ratio:.2f}" for ratio in ratios), file=sys.stderr)
    print(tabulate(rows, headers=["repository", *COMMANDS], floatfmt=".2f", tablefmt="github"))


if __name__ == "__main__":
    main()
