"""The raw files and measurements of a simulated CPU window."""

import json
from dataclasses import replace
from typing import Any

from lab.stages.cpu.window import WindowUsage, parse_window

PARAMS = {"window_s": 4, "interval_s": 1, "warmup_s": 1}
POD = "/sys/fs/cgroup/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-podaa.slice"
MICRO = 1_000_000


def make_files(samples: int = 5, **changed: Any) -> tuple[str, str]:
    """Return a window of one-second samples (0.5 cores for the target, 1.5 for the neighbour), and the snapshots."""
    weights = {"target-pod": "20"}
    lines: list[dict[str, Any]] = [
        {"kind": "start", "program": "cpu-window", "version": 2, "options": {"target": "aa"}, "t": 100.0},
        {"kind": "before", "paths": {"target-pod": POD}, "weights": weights, "pods": {"p": 1}, "t": 100.5},
    ]
    for step in range(samples):
        used = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0, "idle": 0.0}
        lines.append(
            {
                "kind": "sample",
                "t": 102.0 + step,
                "mono": 7.0 + step,
                "usage_usec": {name: round(cores * step * MICRO) for name, cores in used.items()},
                "running": {"target": 1, "neighbour": 2},
                "stat": f"cpu  {190 * step} 0 {10 * step} 0 0 0 0 0 0 0",
                "pressure": f"some avg10=1.00 avg60=1.00 avg300=1.00 total={step * MICRO // 2}",
                "own_s": 0.01 * step,
            }
        )
    lines += [
        {"kind": "after", "weights": weights, "pods": {"p": 1}, "t": 107.0},
        {"kind": "end", "ok": True, "t": 107.0},
    ]
    for index, record in changed.pop("records", {}).items():
        lines[index] |= record
    assert not changed
    snapshots = [
        {
            "wall": 1000.0 + wall,
            "control_plane_s": {"etcd": 0.1 * wall},
            "node_s": 1.5 * wall,
            "stat": f"cpu  {165 * wall} 0 0 0 0 0 0 0 0 0",
        }
        for wall in range(9)
    ]

    text = "".join(json.dumps(line) + "\n" for line in lines)
    return text, json.dumps({"snapshots": snapshots})


def measured(**changed: Any) -> WindowUsage:
    """Parse a window with some records changed."""
    window, _ = parse_window(*make_files(**changed), PARAMS)
    assert window is not None
    return window


def usage(**changed: Any) -> WindowUsage:
    """Return the measurements of a valid window, with some values changed."""
    return replace(VALID, **changed)


VALID = measured()
