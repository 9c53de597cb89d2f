"""Generate the steps of an upgrade path with running pods."""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from msgspec import structs

from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment.model import Experiment


def add_upgrade_steps(experiment: Experiment, path: Sequence[str]) -> Experiment:
    """Add steps that follow a path of versions or gate values, and create new pods after every component change.

    Following the version skew policy, the API server is upgraded first and downgraded last.
    """
    originals = [name for name in experiment.pods if not experiment.cases[name].static]
    cases = dict(experiment.cases)
    copied: dict[str, str] = {}
    steps: list[dict[str, Any]] = [{"name": "start", "apply": list(experiment.pods)}]
    for number, (old, new) in enumerate(itertools.pairwise(path), start=1):
        order = ("apiserver", "kubelet") if _is_upgrade(old, new) else ("kubelet", "apiserver")
        for component in order:
            copies = {f"{name}-{number}-{component}": name for name in originals}
            copied |= copies
            for name, original in copies.items():
                cases[name] = structs.replace(cases[original], name=name)
            steps.append({"name": f"{number} {component}", "upgrade": {component: new}})
            steps.append({"name": f"{number} {component}, new pods", "apply": list(copies)})
    return replace(experiment, cases=cases, originals=copied, step_tables=steps)


def recover_path(steps: Sequence[Mapping[str, Any]], cell: Cell) -> list[str]:
    """Return the path from which :func:`add_upgrade_steps` generated these steps; empty if it did not."""
    upgrades = steps[1::2]
    components = []
    for step in upgrades:
        components += step.get("upgrade", ())
    expected_names = ["start"]
    for index, component in enumerate(components):
        name = f"{index // 2 + 1} {component}"
        expected_names += [name, f"{name}, new pods"]
    if [step["name"] for step in steps] != expected_names:
        return []
    stops: list[str] = []
    # Both components get the same change, so every second upgrade has them all.
    for step in upgrades[::2]:
        stops += step["upgrade"].values()
    if not stops:
        return []
    for gate in cell.gates:
        if stops[0].startswith(f"{gate.name}="):
            return [str(gate), *stops]
    return [cell.version, *stops]


def _is_upgrade(old: str, new: str) -> bool:
    if "=" in new:
        return new.endswith("=true")
    return Version.parse(new) > Version.parse(old)


def list_targets(experiment: Experiment, cell: Cell) -> list[Cell]:
    """Return the cells that the steps upgrade to; their binaries must be available before the node starts."""
    targets = []
    for step in experiment.steps:
        changes = step.upgrade or {}
        for change in changes.values():
            target = cell.with_change(change)
            if target not in targets:
                targets.append(target)
    return targets
