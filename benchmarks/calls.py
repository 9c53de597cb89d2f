"""Compare the cost of a system call and of reading the clock with that on this machine: `calls.py FOLDER`.

It uses the disk of stock_kernel.py in FOLDER, and needs the same tools. Keep the machine idle.
"""

import subprocess
import sys
from pathlib import Path

from guests import build_disk, parse_results, run_program

if __name__ == "__main__":
    folder = Path(sys.argv[1]).absolute()
    guest = run_program(build_disk(folder), "calls", 256, is_stock=False).results
    output = subprocess.check_output([folder / "root/programs/calls"], text=True)
    for name, host_ns in parse_results(output).items():
        ratio = int(guest[name]) / int(host_ns)
        print(f"{name}: {guest[name]} under User-Mode Linux, {host_ns} on this machine; ratio {ratio:.0f}")
