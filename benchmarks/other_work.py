"""Use a share of one core until terminated: `other_work.py CORES [steady|bursts]`.

Steady work is spread over periods of 0.1 s. Bursts use the same CPU time at full speed, once in 10 s.
"""

import sys
import time

PERIODS_S = {"steady": 0.1, "bursts": 10.0}


def work(cores: float, period_s: float) -> None:
    """Count CPU time and not wall time, so that the load stays the same beside a busy node."""
    while True:
        end_s = time.monotonic() + period_s
        target_s = time.process_time() + cores * period_s
        while time.process_time() < target_s:
            sum(range(2000))
        time.sleep(max(0.0, end_s - time.monotonic()))


if __name__ == "__main__":
    pattern = sys.argv[2] if len(sys.argv) > 2 else "steady"
    work(float(sys.argv[1]), PERIODS_S[pattern])
