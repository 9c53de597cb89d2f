"""Measure how other work on this machine moves the CPU ratio: `cpu_threshold.py FOLDER [REPETITIONS]`.

Runs the cpu stage's own windows with the bundled pods, and discards none. Needs an otherwise idle machine with two
cores, a filled cache, and 16 minutes for each repetition. With an existing FOLDER, it only prints the table.
"""

import json
import os
import random
import statistics
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from tabulate import tabulate

from lab.cli.options.providers import NodeFlags
from lab.cli.options.run import Flags
from lab.cli.run.planning import make_plan
from lab.results.store import Store
from lab.runner.run import run_plan
from lab.stages.cpu import stage as cpu
from lab.stages.cpu.window import parse_window

VERSIONS = "v1.34.12,v1.37.1"
PODS = ("cpu-ctl", "cpu-emp")
IDLE = (0, "idle")
LOADS = [(cores, pattern) for cores in (0.15, 0.3, 0.5) for pattern in ("steady", "bursts")]
CONDITIONS = [IDLE, IDLE, IDLE, *LOADS, (1, "steady")]
"""A whole core has no bursts. The idle machine comes three times, for its spread."""


@contextmanager
def other_work(cores, pattern):
    if not cores:
        yield
        return
    argv = [sys.executable, str(Path(__file__).with_name("other_work.py")), str(cores), pattern]
    # In a session of its own, as a browser is: the scheduler may share the CPUs by session.
    with subprocess.Popen(argv, start_new_session=True) as process:
        try:
            yield
        finally:
            process.terminate()


def collect(ctx):
    """Keep each pod running for all conditions, which saves all warm-ups but the first."""
    ctx.ensure_critical(wait=False)
    neighbour = cpu._start_neighbour(ctx)
    ctx.ensure_critical()
    ctx.script("pod_signal.py", "STOP", neighbour.uid)
    ctx.save("params.json", json.dumps(ctx.params))
    warm = replace(ctx, params={**ctx.params, "warmup_s": 1})
    for repetition in range(ctx.params["pairs"]):
        for pod in PODS:
            target = ctx.add_pod(pod, busy=1)
            order = random.Random(f"{repetition}/{pod}").sample(range(len(CONDITIONS)), len(CONDITIONS))
            for index in order:
                with other_work(*CONDITIONS[index]):
                    cpu._run_window(
                        ctx if index == order[0] else warm, f"{repetition}-{pod}-{index}", target, neighbour
                    )
            ctx.delete_pods([pod])


def measure(folder, repetitions):
    cpu.MAX_OTHER_CORES = 99
    flags = Flags(versions=[VERSIONS], stages=["cpu"], reps=repetitions, parallel=1, results=folder)
    if artifacts := os.environ.get("LAB_ARTIFACTS"):
        flags = replace(flags, artifacts=Path(artifacts))
    plan, lab = make_plan(replace(flags, nodes=NodeFlags(provider="local", given={})))
    run_plan(replace(plan, stages=(replace(cpu.STAGE, collect=collect),)), lab, print)


def read_pairs(raw):
    """Return the usages of both pods by condition."""
    params = json.loads(raw["params.json"])
    pairs = {}
    for repetition in range(params["pairs"]):
        for index, condition in enumerate(CONDITIONS):
            labels = [f"{repetition}-{pod}-{index}" for pod in PODS]
            windows = [
                parse_window(raw[f"window-{name}.jsonl"], raw[f"controller-{name}.json"], params) for name in labels
            ]
            pairs.setdefault(condition, []).append([usage for usage, _ in windows])
    return pairs


def report(folder):
    for attempt in Store(folder).attempts():
        rows = []
        for (cores, pattern), pairs in read_pairs(attempt.raw()).items():
            ratios = [empty.cores["target-container"] / plain.cores["target-container"] for plain, empty in pairs]
            others = [usage.machine_load.other_cores for pair in pairs for usage in pair]
            received = statistics.median(plain.cores["target-container"] for plain, _ in pairs)
            spread = f"{min(ratios):.3f} to {max(ratios):.3f}"
            seen = f"{min(others):.2f} to {max(others):.2f}"
            rows.append([f"{cores} {pattern}", seen, statistics.median(ratios), spread, received])
        headers = [attempt.cell.version, "Other cores", "Ratio", "Range", "Cores of the first pod"]
        print(tabulate(rows, headers, tablefmt="github", floatfmt=".3f"), end="\n\n")


if __name__ == "__main__":
    results = Path(sys.argv[1]).absolute()
    if not results.exists():
        measure(results, int(sys.argv[2]) if len(sys.argv) > 2 else 2)
    report(results)
