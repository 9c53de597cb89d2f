"""The file in which the node stores the samples of one step."""

import json


def sample_cgroup(
    uid,
    container="",
    *,
    instance="a",
    current=0,
    inactive=0,
    limit="max",
    high="max",
    quota="max",
    used_s=1,
    periods=0,
    throttled=0,
):
    """Return the line of a pod's cgroup, or of one of its containers."""
    return {
        "kind": "cgroup",
        "uid": uid,
        "container": container,
        "id": f"{uid}-{container}-{instance}" if container else None,
        "memory.current": str(current),
        "inactive_file": inactive,
        "memory.max": str(limit),
        "memory.high": str(high),
        "cpu.max": f"{quota} 100000",
        "usage_usec": round(used_s * 1e6),
        "nr_periods": periods,
        "nr_throttled": throttled,
    }


def format_samples(rounds):
    """Return the file for the lines of each time. The node has 2000 MiB available."""
    records = [{"kind": "start", "program": "pod-samples", "version": 1, "t": min(rounds)}]
    for time_s, cgroups in rounds.items():
        records += [{**record, "t": time_s} for record in ({"kind": "node", "available_kib": 2048000}, *cgroups)]
    records.append({"kind": "end", "t": max(rounds)})
    return "".join(json.dumps(record) + "\n" for record in records)
