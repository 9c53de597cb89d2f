"""Generate the steps of an upgrade path with running pods, and tabulate the results."""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from msgspec import structs

from lab.core.markdown import escape, table
from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment import Experiment
from lab.stages import Observation
from lab.stages.common.contract import Labels
from lab.stages.steps.observation import PodSnapshot, StepResults

COMPONENTS = {"apiserver": "API server", "kubelet": "kubelet"}


def add_upgrade_steps(experiment: Experiment, path: Sequence[str]) -> Experiment:
    """Add steps that follow a path of versions or gate values, and create new pods after every component change.

    Following the version skew policy, the API server is upgraded first and downgraded last.
    """
    originals = [name for name in experiment.pods if not experiment.cases[name].static]
    cases = dict(experiment.cases)
    steps: list[dict[str, Any]] = [{"name": "start", "apply": list(experiment.pods)}]
    for number, (old, new) in enumerate(itertools.pairwise(path), start=1):
        order = ("apiserver", "kubelet") if _is_upgrade(old, new) else ("kubelet", "apiserver")
        for component in order:
            copies = [f"{name}-{number}-{component}" for name in originals]
            cases |= {
                copy: structs.replace(cases[name], name=copy) for copy, name in zip(copies, originals, strict=True)
            }
            steps.append({"name": f"{number} {component}", "upgrade": {component: new}})
            steps.append({"name": f"{number} {component}, new pods", "apply": copies})
    return replace(experiment, cases=cases, step_tables=steps)


def recover_path(steps: Sequence[Mapping[str, Any]], cell: Cell) -> list[str]:
    """Return the path from which :func:`add_upgrade_steps` generated these steps; empty if it did not."""
    upgrades = steps[1::2]
    components = [component for step in upgrades for component in step.get("upgrade", ())]
    names = [f"{index // 2 + 1} {component}" for index, component in enumerate(components)]
    if [step["name"] for step in steps] != ["start", *(text for name in names for text in (name, f"{name}, new pods"))]:
        return []
    stops = [target for step in upgrades[::2] for target in step["upgrade"].values()]
    gates = [str(gate) for gate in cell.gates if stops and stops[0].startswith(f"{gate.name}=")]
    return [gates[0] if gates else cell.version, *stops] if stops else []


def _is_upgrade(old: str, new: str) -> bool:
    if "=" in new:
        return new.endswith("=true")
    return Version.parse(new) > Version.parse(old)


def list_targets(experiment: Experiment, cell: Cell) -> list[Cell]:
    """Return the cells that the steps upgrade to; their binaries must be available before the node starts."""
    changes = [change for step in experiment.steps for change in (step.upgrade or {}).values()]
    return list(dict.fromkeys(cell.with_change(change) for change in changes))


def format_upgrade_table(observation: Observation | None, labels: Labels) -> str:
    """Return a Markdown table of the pods after every upgrade step; empty without those or a step named start."""
    steps = observation.steps if isinstance(observation, StepResults) else {}
    upgrades = [name for name, step in steps.items() if step.upgrade]
    if "start" not in steps or not upgrades:
        return ""

    def get_pods(name: str) -> Mapping[str, PodSnapshot]:
        snapshot = steps[name].snapshot
        return snapshot.pods if snapshot and not steps[name].problem else {}

    old = {name: pod.incarnation for name, pod in get_pods("start").items()}
    header = ["after", *(labels.get(name, name) for name in old), "new pods"]
    rows = []
    replaced: dict[str, list[str]] = {}
    for name in ["start", *upgrades]:
        # Prefer the later snapshot, by which time a static pod has restarted.
        later = f"{name}, new pods"
        pods = get_pods(later if later in steps else name)
        suffix = f"-{name.replace(' ', '-')}"
        new = [f"{pod.removesuffix(suffix)}: {after.state}" for pod, after in pods.items() if pod.endswith(suffix)]
        title = _format_title(steps[name].upgrade) or name
        for pod in [name for name in old if name in pods]:
            if pods[pod].incarnation != old[pod]:
                replaced.setdefault(labels.get(pod, pod), []).append(title)
            old[pod] = pods[pod].incarnation
        states = [pods[pod].state if pod in pods else "unknown" for pod in old]
        rows.append([title, *states, "; ".join(new) or "-"])
    restarts = "; ".join(f"{pod} after {', '.join(titles)}" for pod, titles in replaced.items())
    binaries = dict.fromkeys(binary for step in steps.values() if step.snapshot for binary in step.snapshot.binaries)
    notes = [f"Restarted or recreated: {restarts or 'none'}.", f"Binaries (sha256): {', '.join(binaries)}."]
    return "\n".join([table(header, rows), "", *map(escape, notes), ""])


def _format_title(upgrade: Mapping[str, str]) -> str:
    return ", ".join(f"{COMPONENTS[component]} {version}" for component, version in upgrade.items())
