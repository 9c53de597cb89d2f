"""Decides which feature gates each component gets, and verifies that it applied them."""

import difflib
import re
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from lab.core.model import GATED_COMPONENTS, Cell, Gate, NodeError, UsageError
from lab.kubernetes.features.locked_gates import explain_lock, find_locked_value
from lab.kubernetes.node_facts import parse_feature_gates
from lab.nodes.host import Command, LocalHost

DEPENDENT_GATES = {
    "PodLevelResources": (
        ("InPlacePodLevelResourcesVerticalScaling", 35),
        ("PodLevelResourceManagers", 36),
        ("PodLevelResourcesFixKubeletQOSClass", 37),
        ("PodLevelResourcesFixDefaulting", 37),
        ("PodLevelResourcesFixInitContainerLimits", 38),
        ("PerPodPIDLimit", 38),
    )
}
"""Dependent feature gates, with the minor version that added them (pkg/features/kube_features.go)."""

BETA_APIS = {"MutatingAdmissionPolicy": "admissionregistration.k8s.io/v1beta1"}
"""Feature gates that also require a beta API, which is off by default."""

RELEVANT_GATE = re.compile(r"PodLevel|InPlacePod|QoS|Quota|CPUManager|MemoryManager|Swap|Cgroup|Evict|Limit|DRANode")

ListKnown = Callable[[str], Collection[str]]
"""Returns the names of the feature gates that a component knows."""


def resolve_gates(cell: Cell, component: str) -> dict[str, bool]:
    """Return the gates that are meant for a component. Dependents of a disabled gate are disabled unless set."""
    gates = cell.select_gates(component)
    disabled = [name for name, enabled in gates.items() if not enabled]
    for name in disabled:
        for dependent, since in DEPENDENT_GATES.get(name, ()):
            if cell.minor >= since:
                gates.setdefault(dependent, False)
    return gates


def read_known_gates(binary: Path) -> frozenset[str]:
    command = Command(argv=(str(binary), "--help"))
    help_text = LocalHost().run(command).stdout
    # The stage in parentheses tells a gate from a key of --runtime-config.
    return frozenset(re.findall(r"([A-Za-z0-9]+)=true\|false \(", help_text))


def accepts_unlisted_gate(apiserver: Path, gate: Gate, version: str) -> bool:
    """Ask an API server whether it has a gate that the help omits because it is stable or deprecated.

    Raise UsageError if the gate is locked to the other value. All components link the same list of gates.
    """
    flag = f"--feature-gates={gate.name}={str(gate.enabled).lower()}"
    # The gates are set before the version is printed.
    answer = LocalHost().run(Command(argv=(str(apiserver), flag, "--version"), check=False))
    if "feature is locked to" in answer.stderr:
        raise UsageError(explain_lock(gate, version))
    # Any other objection, such as one about its dependents, may not apply together with the other gates.
    return "unrecognized feature gate" not in answer.stderr


def select_known_gates(cell: Cell, component: str, list_known: ListKnown) -> dict[str, bool]:
    """Return the gates to set on a component, which would exit if it were given one that it does not know."""
    gates = resolve_gates(cell, component)
    return {name: enabled for name, enabled in gates.items() if name in list_known(component)}


def check_gates_exist(cell: Cell, list_known: ListKnown, find_earlier: Callable[[str], str] = lambda name: "") -> None:
    """Raise UsageError, with a suggestion, for a feature gate that would reach no component.

    ``find_earlier`` returns an earlier version that has a gate, if it knows one.
    """
    for gate in cell.gates:
        components = [gate.component] if gate.component else GATED_COMPONENTS
        if any(gate.name in list_known(component) for component in components):
            continue
        if find_locked_value(gate.name, cell) is not None:
            raise UsageError(f"{cell.version} no longer has the feature gate {gate.name}, which was locked; remove it")
        if earlier := find_earlier(gate.name):
            raise UsageError(f"the feature gate {gate.name} of {earlier} was removed by {cell.version}; leave it out")
        known: set[str] = set()
        for component in components:
            known.update(list_known(component))
        matches = difflib.get_close_matches(gate.name, known, n=1)
        advice = f"; did you mean {matches[0]}?" if matches else ""
        if gate.component:
            raise UsageError(f"the {gate.component} of {cell.version} has no feature gate {gate.name}{advice}")
        raise UsageError(f"{cell.version} has no feature gate {gate.name}{advice}")


def format_gate_flags(gates: Mapping[str, bool], component: str) -> list[str]:
    """Return a component's ``--feature-gates`` and ``--runtime-config`` flags, where needed."""
    if not gates:
        return []
    values = [f"{name}={str(enabled).lower()}" for name, enabled in gates.items()]
    flags = [f"--feature-gates={','.join(values)}"]
    apis = [f"{api}=true" for gate, api in BETA_APIS.items() if gates.get(gate)]
    if apis and component == "apiserver":
        flags.append(f"--runtime-config={','.join(apis)}")
    return flags


def check_gates_applied(gates: Mapping[str, bool], component: str, metrics: str) -> None:
    """Raise NodeError if a component's metrics contradict the feature gates that it was given."""
    actual = parse_feature_gates(metrics)
    for name, enabled in gates.items():
        if actual.get(name) is not enabled:
            raise NodeError(f"the {component} was given {name}={enabled}, but its metrics report {actual.get(name)}")


def filter_gate_metrics(metrics: str, cell: Cell) -> str:
    """Return the metric lines of feature gates that affect resources or that the user set."""
    explicit: set[str] = set()
    for component in GATED_COMPONENTS:
        explicit.update(resolve_gates(cell, component))
    lines = []
    for line in metrics.splitlines():
        match = re.match(r'kubernetes_feature_enabled\{name="([^"]+)"', line)
        if match and (match[1] in explicit or RELEVANT_GATE.search(match[1])):
            lines.append(line)
    return "\n".join(lines) + "\n"
