"""Samples of a node that is starved, or not, as the raw file load.jsonl has them."""

import json

from lab.parsers.starvation import LOAD_FILE


def format_load(records, *, asks_for_contention=False, **header):
    start = {"kind": "start", "asks_for_contention": asks_for_contention, **header}
    return "".join(json.dumps(record) + "\n" for record in [start, *records])


def sample_machine(start_s, end_s, is_busy=lambda time_s: True):
    """The node runs 0.2 s in each second. While the machine is busy, it waits 0.6 s and other work uses 1.8 cores."""
    records = []
    busy_s = 0
    for second, time_s in enumerate(range(int(start_s), int(end_s) + 1)):
        ran_s = 0.2 * second
        stat = f"cpu {20 * second + 180 * busy_s} 0 0 {180 * (second - busy_s)} 0 0 0 0"
        counters = {"ran_s": ran_s, "waited_s": 0.6 * busy_s, "own_s": ran_s}
        records.append({"kind": "machine", "t": time_s, "stat": stat, **counters})
        busy_s += is_busy(time_s)
    return records


def sample_confined(seconds, *, ran, other):
    """A node and other work use these shares of its core. Two more threads of the node always wait."""
    records = []
    for second in range(seconds + 1):
        ran_s = ran * second
        stat = f"cpu {round(100 * (ran + other) * second)} 0 0 0 0 0 0 0"
        counters = {"ran_s": ran_s, "waited_s": 2 * second, "own_s": ran_s, "core": {"stat": stat, "node_s": ran_s}}
        records.append({"kind": "machine", "t": second, "stat": stat, **counters})
    return records


def sample_idle_node(times):
    """Return samples of a node in which nothing waits."""
    counters = {"kind": "node", "cpus": 1, "services_usec": 0, "pods": {}}
    return [{**counters, "t": time_s, "stat": f"cpu 0 0 0 {round(100 * time_s)} 0 0 0 0"} for time_s in times]


def starve(raw, around_s, is_busy=lambda time_s: True):
    """Return raw output with the samples of this machine for ten minutes before and after a time."""
    return {**raw, LOAD_FILE: format_load(sample_machine(around_s - 600, around_s + 600, is_busy))}
