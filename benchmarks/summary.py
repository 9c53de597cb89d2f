"""Compare the time of `lab summary` with another checkout: `summary.py BASELINE`.

The inputs are the bundled results, and 100 cells that are copies of them under other patch versions. Each is read with
its chart in place, and without it, as after a run of the cpu stage.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from tabulate import tabulate

from lab.claims import history
from lab.results.store import Store

ROOT = Path(__file__).resolve().parent.parent
CELLS = 100


def copy_experiment(folder: Path) -> Path:
    shutil.copytree(ROOT / "manifests", folder / "manifests")
    shutil.copy(ROOT / "CLAIM.md", folder)
    return folder


def multiply_cells(folder: Path) -> None:
    """Store the newest attempts of the bundled cells under new patch versions. They are not measurements."""
    claims = history.read(ROOT / "CLAIM.md")
    newest = {(attempt.cell, attempt.stage): attempt for attempt in Store(ROOT / "results").attempts()}
    copies = CELLS // len({cell for cell, _ in newest})
    for attempt in newest.values():
        raw = attempt.raw()
        for patch in range(100, 100 + copies):
            cell = replace(attempt.cell, version=f"v1.{attempt.cell.minor}.{patch}")
            writer = Store(folder / "results").begin(
                cell=cell,
                stage=attempt.stage,
                stamp=attempt.stamp,
                environment=attempt.environment,
                run_id="copy",
                quick=False,
                claim_digests=claims.select_digests(attempt.stage, cell),
                extra=attempt.extra,
            )
            for name, text in raw.items():
                writer.save(name, text.replace(attempt.cell.version, cell.version))
            writer.seal()


def time_summary(checkout: Path, folder: Path) -> float:
    env = {**os.environ, "PYTHONPATH": str(checkout)}
    started = time.monotonic()
    subprocess.run([sys.executable, "-m", "lab", "summary"], cwd=folder, env=env, capture_output=True, check=True)
    return time.monotonic() - started


def compare(baseline: Path, folder: Path, rounds: int) -> list[str]:
    """Return the lowest time of the baseline, and the ratios with and without an existing chart."""
    old = []
    without_chart = []
    with_chart = []
    for _ in range(rounds):
        old.append(time_summary(baseline, folder))
        (folder / "results/cpu.svg").unlink(missing_ok=True)
        without_chart.append(time_summary(ROOT, folder))
        with_chart.append(time_summary(ROOT, folder))
    return [f"{min(old):.1f} s", f"{min(with_chart) / min(old):.2f}", f"{min(without_chart) / min(old):.2f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", type=Path)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    baseline = options.baseline.absolute()
    if not (baseline / "lab/__main__.py").exists():
        # Python would fall back to the installed lab.
        parser.error(f"{baseline} is not a checkout of the lab")
    with tempfile.TemporaryDirectory() as name:
        bundled = copy_experiment(Path(name, "bundled"))
        shutil.copytree(ROOT / "results", bundled / "results")
        large = copy_experiment(Path(name, "large"))
        multiply_cells(large)
        rows = [
            ["Bundled results", *compare(baseline, bundled, options.rounds)],
            [f"{CELLS} cells", *compare(baseline, large, options.rounds)],
        ]
    print(tabulate(rows, ["Input", "Baseline", "Ratio", "Ratio if the chart is drawn"], tablefmt="pipe"))


if __name__ == "__main__":
    main()
