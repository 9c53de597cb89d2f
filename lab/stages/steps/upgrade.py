"""Generate the steps of an upgrade path with running pods, and tabulate the results."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from msgspec import structs

from lab.core.markdown import escape, table
from lab.core.model import Cell
from lab.core.version import Version
from lab.experiment import Experiment
from lab.stages import Observation
from lab.stages.common.contract import Labels
from lab.stages.steps.observation import PodSnapshot, StepResult, StepResults

COMPONENT_TITLES = {"apiserver": "API server", "kubelet": "kubelet"}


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
            copies = {f"{name}-{number}-{component}": cases[name] for name in originals}
            for name, case in copies.items():
                cases[name] = structs.replace(case, name=name)
            steps.append({"name": f"{number} {component}", "upgrade": {component: new}})
            steps.append({"name": f"{number} {component}, new pods", "apply": list(copies)})
    return replace(experiment, cases=cases, step_tables=steps)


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


def format_upgrade_table(observation: Observation | None, labels: Labels) -> str:
    """Return a Markdown table of the pods after every upgrade step; empty without those or a step named start."""
    steps = observation.steps if isinstance(observation, StepResults) else {}
    upgrades = [name for name, step in steps.items() if step.upgrade]
    if "start" not in steps or not upgrades:
        return ""

    incarnations = {name: pod.incarnation for name, pod in _get_pods(steps["start"]).items()}
    originals = list(incarnations)
    rows = []
    replaced: dict[str, list[str]] = {}
    for name in ["start", *upgrades]:
        # Prefer the later snapshot, by which time a static pod has restarted.
        pods = _get_pods(steps.get(f"{name}, new pods", steps[name]))
        title = _format_title(steps[name].upgrade) or name
        states = []
        for original in originals:
            pod = pods.get(original)
            states.append(pod.state if pod else "unknown")
            if pod and pod.incarnation != incarnations[original]:
                incarnations[original] = pod.incarnation
                replaced.setdefault(labels.get(original, original), []).append(title)
        rows.append([title, *states, _describe_new_pods(name, pods)])

    pod_labels = [labels.get(name, name) for name in originals]
    header = ["after", *pod_labels, "new pods"]
    restarts = escape(f"Restarted or recreated: {_describe_replaced(replaced)}.")
    binaries = escape(f"Binaries (sha256): {_describe_binaries(steps.values())}.")
    return f"{table(header, rows)}\n\n{restarts}\n{binaries}\n"


def _get_pods(step: StepResult) -> Mapping[str, PodSnapshot]:
    return step.state.pods if step.state else {}


def _describe_new_pods(step: str, pods: Mapping[str, PodSnapshot]) -> str:
    """Return the states of the copies that were created after a step."""
    suffix = "-" + step.replace(" ", "-")
    states = []
    for name, pod in pods.items():
        if name.endswith(suffix):
            states.append(f"{name.removesuffix(suffix)}: {pod.state}")
    return "; ".join(states) or "-"


def _describe_replaced(replaced: Mapping[str, Sequence[str]]) -> str:
    texts = [f"{pod} after {', '.join(titles)}" for pod, titles in replaced.items()]
    return "; ".join(texts) or "none"


def _describe_binaries(steps: Collection[StepResult]) -> str:
    binaries: list[str] = []
    for step in steps:
        if step.snapshot:
            binaries += [binary for binary in step.snapshot.binaries if binary not in binaries]
    return ", ".join(binaries)


def _format_title(upgrade: Mapping[str, str]) -> str:
    return ", ".join(f"{COMPONENT_TITLES[component]} {version}" for component, version in upgrade.items())
