"""Time the full run with two installations of the lab: `full_run.py BASELINE/bin/lab CANDIDATE/bin/lab FOLDER`.

Fill the cache first (`lab fetch`) and keep the machine idle. Results and logs stay in FOLDER, which must be new.
"""

import subprocess
import sys
import time
from pathlib import Path


def time_run(lab: Path, folder: Path) -> float:
    folder.mkdir(parents=True)
    argv = [str(lab.absolute()), "run", "--versions", "v1.34.12,v1.37.1", "--provider", "local"]
    started = time.monotonic()
    with (folder / "log").open("w") as log:
        code = subprocess.run(argv, cwd=folder, stdout=log, stderr=log, check=False).returncode
    seconds = time.monotonic() - started
    repeated = len(list(folder.glob("results/*/cpu/*/raw/window-*-[2-9].jsonl")))
    print(f"{folder.name}: {seconds:.0f} s, exit code {code}, {repeated} repeated CPU windows", flush=True)
    return seconds


if __name__ == "__main__":
    baseline, candidate, output = map(Path, sys.argv[1:])
    print(f"ratio: {time_run(candidate, output / 'candidate') / time_run(baseline, output / 'baseline'):.2f}")
