"""Measure the CPU time of `sample = true` on a local node, for 2 and for 20 containers: `sampler.py FOLDER`.

Each container has a pod of its own, so the sampler reads twice as many cgroups. The experiment stays in FOLDER.
"""

import json
import subprocess
import sys
from pathlib import Path

from lab.parsers.lines import filter_by_kind, parse_records
from lab.results.store import Store

SIZES = (2, 20)
SECONDS = 30
CLAIM = """\
```yaml
id: sampled
stage: steps
title: The node is sampled
when: "True"
predict: len(steps['20 containers'].samples.available_mib) >= 25
falsify: len(steps['20 containers'].samples.available_mib) < 25
```
"""


def write_experiment(folder: Path) -> None:
    """Write two steps for each size: one adds the pods, and one waits."""
    pods = [f"pod-{number}" for number in range(max(SIZES))]
    lines = ["stages.steps.sample = true", *(f"cases.{pod} = {{}}" for pod in pods)]
    for running, size in zip((0, *SIZES), SIZES, strict=False):
        lines += [
            "[[steps]]",
            f'name = "start {size}"',
            f"apply = {json.dumps(pods[running:size])}",
            "deadline_s = 600",
        ]
        lines += ["[[steps]]", f'name = "{size} containers"', f'wait = "{SECONDS} s"']
    (folder / "manifests").mkdir(parents=True)
    (folder / "manifests/cases.toml").write_text("\n".join(lines) + "\n")
    (folder / "CLAIM.md").write_text(CLAIM)


def main(folder: Path) -> None:
    write_experiment(folder)
    subprocess.run(["lab", "run", folder, "--quick", "--versions=1.37", "--provider=local"], check=True)
    (attempt,) = Store(folder / "results/_smoke").attempts()
    raw = attempt.raw()
    for position, size in enumerate(SIZES):
        texts = [raw[f"{2 * position + number}-samples.jsonl"] for number in (1, 2)]
        before, during = (parse_records(text, "pod-samples") for text in texts)
        rounds = len(filter_by_kind(during, "node"))
        used_ms = 1000 * (during[-1]["own_s"] - before[-1]["own_s"]) / rounds
        print(f"{size} containers: {used_ms:.1f} ms of CPU time and {len(texts[1]) // rounds} bytes per sample")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
