"""Versions as a path: the steps of an upgrade with the pods alive, and the table of what it did."""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from lab.core.markdown import escape, table
from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment import Experiment
from lab.stages.contract import Labels
from lab.stages.steps.observation import PodAfter, StepsSeen

COMPONENTS = {"apiserver": "API server", "kubelet": "kubelet"}


def upgrade_steps(experiment: Experiment, path: Sequence[str]) -> Experiment:
    """The experiment whose pods live through versions (or ``GATE=true``, ``GATE=false``); new ones after each half.

    On the way up the API server changes first, on the way down the kubelet, as the version skew policy has it.
    """
    own = [name for name in experiment.pods if not experiment.cases[name]["static"]]
    cases = dict(experiment.cases)
    steps: list[dict[str, Any]] = [{"name": "start", "apply": list(experiment.pods)}]
    for number, (old, new) in enumerate(itertools.pairwise(path), start=1):
        order = ("apiserver", "kubelet") if _is_up(old, new) else ("kubelet", "apiserver")
        for component in order:
            fresh = [f"{name}-{number}-{component}" for name in own]
            cases |= {copy: {**cases[name], "name": copy} for copy, name in zip(fresh, own, strict=True)}
            steps.append({"name": f"{number} {component}", "upgrade": {component: new}})
            steps.append({"name": f"{number} {component}, new pods", "apply": fresh})
    return replace(experiment, cases=cases, steps=steps)


def _is_up(old: str, new: str) -> bool:
    if "=" in new:
        return new.endswith("=true")
    return Version.parse(new) > Version.parse(old)


def upgrade_targets(experiment: Experiment, cell: Cell) -> list[Cell]:
    """The cells that the steps lead to: their programs must be on the node from the start."""
    changes = [change for step in experiment.steps for change in step.get("upgrade", {}).values()]
    return list(dict.fromkeys(cell.with_change(change) for change in changes))


def upgrade_table(seen: StepsSeen | None, labels: Labels) -> str:
    """An upgrade as Markdown: each half step, the pods from the start, and those created right then.

    Empty for steps without an upgrade, or without one named start.
    """
    steps = seen.steps if seen else {}
    halves = [name for name, step in steps.items() if step.upgrade]
    if "start" not in steps or not halves:
        return ""

    def pods_after(name: str) -> Mapping[str, PodAfter]:
        look = steps[name].look
        return look.pods if look and not steps[name].problem else {}

    old = {name: pod.life for name, pod in pods_after("start").items()}
    header = ["after", *(labels.get(name, name) for name in old), "created then"]
    rows = []
    replaced: dict[str, list[str]] = {}
    for name in ["start", *halves]:
        # Of the two looks after a half step the later one: a static pod has started again by then.
        later = f"{name}, new pods"
        pods = pods_after(later if later in steps else name)
        suffix = f"-{name.replace(' ', '-')}"
        new = [f"{pod.removesuffix(suffix)}: {after.state}" for pod, after in pods.items() if pod.endswith(suffix)]
        title = _title(steps[name].upgrade) or name
        for pod in [name for name in old if name in pods]:
            if pods[pod].life != old[pod]:
                replaced.setdefault(labels.get(pod, pod), []).append(title)
            old[pod] = pods[pod].life
        states = [pods[pod].state if pod in pods else "not known" for pod in old]
        rows.append([title, *states, "; ".join(new) or "-"])
    restarts = "; ".join(f"{pod} after {', '.join(titles)}" for pod, titles in replaced.items())
    programs = dict.fromkeys(program for step in steps.values() if step.look for program in step.look.programs)
    notes = [f"Started anew: {restarts or 'none of the pods'}.", f"Programs (sha256): {', '.join(programs)}."]
    return "\n".join([table(header, rows), "", *map(escape, notes), ""])


def _title(upgrade: Mapping[str, str]) -> str:
    return ", ".join(f"{COMPONENTS[component]} {version}" for component, version in upgrade.items())
