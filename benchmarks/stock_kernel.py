"""Compare User-Mode Linux with Debian's kernel under emulated QEMU: `stock_kernel.py FOLDER [PROGRAM ...]`.

Each program runs on both, with enough memory and with too little. The exit code is 1 if an outcome differs, or a peak
by more than a tenth. Run it as root, with javac, Go, gcc and QEMU. The disk and the consoles stay in FOLDER.
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from guests import Run, build_disk, run_program
from tabulate import tabulate

from lab.nodes.local.image import NodeImage

LIMITS_MIB = {
    "valkey": (1024, 256),
    "postgresql": (1280, 256),
    "jvm": (1024, 256),
    "nodejs": (1024, 256),
    "python": (1024, 256),
    "go": (1024, 256),
    "stress-memory": (1024, 256),
    "stress-files": (1024, 128),
}
TOLERANCE = 0.1
NO_RESULT = "no result"


def describe_outcome(run: Run) -> str:
    if "oom_kill" not in run.results:
        return NO_RESULT
    if run.results["oom_kill"] != "0":
        return "OOM-killed"
    return f"exit code {run.results['exit_code']}"


def run_on_both(disk: NodeImage, program: str, limit_mib: int) -> tuple[Run, Run]:
    """Return the runs on User-Mode Linux and on the stock kernel."""
    with ThreadPoolExecutor() as pool:
        user_mode = pool.submit(run_program, disk, program, limit_mib, is_stock=False)
        stock = pool.submit(run_program, disk, program, limit_mib, is_stock=True)
    for name, future in {"user-mode": user_mode, "stock": stock}.items():
        (disk.folder / f"{program}-{limit_mib}-{name}.log").write_text(future.result().console)
    return user_mode.result(), stock.result()


def compare(user_mode: Run, stock: Run) -> tuple[list[str], bool]:
    """Return the cells of a row, and whether the runs agree."""
    outcomes = [describe_outcome(user_mode), describe_outcome(stock)]
    if NO_RESULT in outcomes:
        return [*outcomes, "-", "-"], False
    user_mode_peak, stock_peak = (int(run.results["peak_bytes"]) for run in (user_mode, stock))
    ratio = user_mode_peak / stock_peak
    agrees = outcomes[0] == outcomes[1] and abs(ratio - 1) <= TOLERANCE
    return [*outcomes, f"{stock_peak >> 20} MiB", f"{ratio:.2f}"], agrees


def main(folder: Path, programs: list[str]) -> int:
    disk = build_disk(folder)
    rows = []
    differing = []
    for program in programs:
        for limit_mib in LIMITS_MIB[program]:
            cells, agrees = compare(*run_on_both(disk, program, limit_mib))
            rows.append([program, f"{limit_mib}Mi", *cells])
            print(*rows[-1], sep=", ", file=sys.stderr)
            if not agrees:
                differing.append(f"{program} under {limit_mib}Mi")
    headers = ["Program", "Limit", "User-Mode Linux", "Stock kernel", "Stock peak", "Peak, relative"]
    print(tabulate(rows, headers, tablefmt="github", disable_numparse=True))
    print(f"\nDifferences: {', '.join(differing) or 'none'}")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).absolute(), sys.argv[2:] or list(LIMITS_MIB)))
