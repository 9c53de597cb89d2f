"""What API server and kubelet are told, and whether they took it: gates and the kubelet's configuration. Pure."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from lab.core.model import GATED, Cell, Gate, NodeError, UsageError
from lab.kubernetes.contract import KUBELET
from lab.kubernetes.kubectl import as_object
from lab.kubernetes.node_facts import feature_gates

DEPENDENT_GATES = {
    "PodLevelResources": (
        ("InPlacePodLevelResourcesVerticalScaling", 35),
        ("PodLevelResourceManagers", 36),
        ("PodLevelResourcesFixKubeletQOSClass", 37),
        ("PodLevelResourcesFixDefaulting", 37),
    )
}
"""Gates that cannot stay on when another is off, with the minor that brought them (pkg/features/kube_features.go)."""

BETA_APIS = {"MutatingAdmissionPolicy": "admissionregistration.k8s.io/v1beta1"}
"""Gates whose feature is an API that is off as long as it is a beta: switched on, they need it."""

RELEVANT_GATE = re.compile(r"PodLevel|InPlacePod|QoS|Quota|CPUManager|MemoryManager|Swap|Cgroup|Evict|Limit|DRANode")


def with_dependents(cell: Cell) -> Cell:
    """The cell with every gate also off that depends on one that is off; gates the user named stay as named."""
    named = {(gate.name, component) for gate in cell.gates for component in _components(gate)}
    implied = [
        Gate(name=name, enabled=False, component=component)
        for gate in cell.gates
        if not gate.enabled
        for name, since in DEPENDENT_GATES.get(gate.name, ())
        if cell.minor >= since
        for component in _components(gate)
        if (name, component) not in named
    ]
    return replace(cell, gates=(*cell.gates, *implied))


def _components(gate: Gate) -> Iterable[str]:
    return GATED if gate.component is None else (gate.component,)


def gates_of(cell: Cell, component: str) -> dict[str, bool]:
    """The gates that a component is told."""
    return {gate.name: gate.enabled for gate in with_dependents(cell).gates if component in _components(gate)}


def gates_flag(cell: Cell, component: str) -> list[str]:
    """``--feature-gates=…`` for one component, or nothing; for the API server also the APIs that its gates need."""
    gates = gates_of(cell, component)
    text = ",".join(f"{name}={str(enabled).lower()}" for name, enabled in gates.items())
    apis = [f"{api}=true" for gate, api in BETA_APIS.items() if component == "apiserver" and gates.get(gate)]
    return [f"--feature-gates={text}"] * bool(text) + [f"--runtime-config={','.join(apis)}"] * bool(apis)


def check_known(cell: Cell, component: str, help_text: str) -> None:
    """UsageError with the nearest right name for a gate that the help of a component does not list."""
    known = re.findall(r"([A-Za-z0-9]+)=true\|false", help_text)
    for name in gates_of(cell, component):
        if name not in known:
            near = difflib.get_close_matches(name, known, n=1)
            advice = f"; did you mean {near[0]}?" if near else ""
            raise UsageError(f"the {component} of {cell.version} has no gate {name}{advice}")


def kubelet_config(cell: Cell, *settings: Mapping[str, Any]) -> dict[str, Any]:
    """KubeletConfiguration: what every node is told, then ``settings``, later ones over earlier ones."""
    config = dict(KUBELET)
    for more in settings:
        config |= more
    if gates := gates_of(cell, "kubelet"):
        config["featureGates"] = gates
    return config


def check_taken(node: str, told: Mapping[str, Any], configz: str) -> None:
    """NodeError with every setting that the kubelet runs without: it ignores names that it does not know."""
    found = as_object(configz)["kubeletconfig"]
    told = {name: value for name, value in told.items() if name not in ("apiVersion", "kind")}
    wrong = [
        f"{name} is {found.get(name)!r}, not {value!r}"
        for name, value in told.items()
        if not _holds(found.get(name), value)
    ]
    if wrong:
        raise NodeError(f"{node}: the kubelet runs with other settings than it was told (/configz): {'; '.join(wrong)}")


def _holds(found: Any, told: Any) -> bool:
    """Whether what was told is part of what is there; Go writes a duration of ``5m`` as ``5m0s``."""
    if isinstance(told, dict):
        return isinstance(found, dict) and all(_holds(found.get(name), value) for name, value in told.items())
    if isinstance(told, str) and isinstance(found, str):
        return found in (told, f"{told}0s", f"{told}0m0s")
    return bool(found == told)


def check_gates_took(cell: Cell, component: str, metrics: str) -> None:
    """NodeError when ``kubernetes_feature_enabled`` of a component differs from what it was told."""
    seen = feature_gates(metrics)
    for name, enabled in gates_of(cell, component).items():
        if seen.get(name) is not enabled:
            raise NodeError(f"the {component} was told {name}={enabled}, but its metrics say {seen.get(name)}")


def gate_lines(metrics: str, cell: Cell) -> str:
    """The gates, as the component's metrics show them, that touch resources or that the user set."""
    named = {gate.name for gate in with_dependents(cell).gates}
    lines = []
    for line in metrics.splitlines():
        match = re.match(r'kubernetes_feature_enabled\{name="([^"]+)"', line)
        if match and (match[1] in named or RELEVANT_GATE.search(match[1])):
            lines.append(line)
    return "\n".join(lines) + "\n"
