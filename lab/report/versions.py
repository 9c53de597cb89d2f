"""Name cells in words, such as ``1.34 to 1.36`` and ``1.37, fix off``."""

from collections.abc import Iterable, Sequence

from lab.core.formatting import group_pairs, join_with_and
from lab.core.model import Cell, Gate
from lab.rules.qos import FIX_GATE

REFERENCE = "(reference)"
"""Follows a version or a value that came with the lab, where it stands beside those of the user."""
COMPONENTS = {
    "apiserver": "API server",
    "kubelet": "kubelet",
    "scheduler": "scheduler",
    "controller-manager": "controller manager",
}


def describe_gates(cell: Cell) -> str:
    """Describe the feature gates of a cell, such as ``fix off`` or ``MemoryQoS on in the kubelet``."""
    return ", ".join(map(_describe_gate, cell.gates))


def describe_gates_in_sentence(cell: Cell) -> str:
    """Describe the feature gates of a cell for use after "with": ``the fix off and MemoryQoS on``."""
    phrases = []
    for gate in cell.gates:
        article = "the " if gate.name == FIX_GATE else ""
        phrases.append(article + _describe_gate(gate))
    return " and ".join(phrases)


def _describe_gate(gate: Gate) -> str:
    name = "fix" if gate.name == FIX_GATE else gate.name
    state = "on" if gate.enabled else "off"
    if gate.component:
        return f"{name} {state} in the {COMPONENTS[gate.component]}"
    return f"{name} {state}"


def explain_gates(cells: Sequence[Cell]) -> list[str]:
    """Name the feature gates that the descriptions of these cells abbreviate."""
    gates = []
    for cell in cells:
        for gate in cell.gates:
            if gate.name == FIX_GATE and gate not in gates:
                gates.append(gate)
    return [f'"{_describe_gate(gate)}" means the feature gate {gate}' for gate in gates]


def name_exactly(cell: Cell) -> str:
    """Name a cell with its patch release: ``v1.37.1, fix off``."""
    return _add_gates(cell.version, cell)


def name_in_sentence(cell: Cell) -> str:
    """Name a cell with its patch release, and without a comma: ``v1.37.1 (fix off)``."""
    return f"{cell.version} ({describe_gates(cell)})" if cell.gates else cell.version


def join_names(names: Sequence[str]) -> str:
    """Join the distinct names of cells, with semicolons if a name has a comma: ``v1.36.5; v1.37.1, fix off``."""
    separator = "; " if any("," in name for name in names) else ", "
    return separator.join(dict.fromkeys(names))


def format_versions(cells: Sequence[Cell], excluded: Iterable[Cell] = ()) -> str:
    """Format versions as ``1.34 to 1.36``, or exactly if their minor version has an ``excluded`` release."""
    partial = {cell.minor for cell in excluded}
    by_minor = {cell.minor: cell for cell in cells if cell.minor not in partial}
    ranges = _name_versions([by_minor[minor] for minor in sorted(by_minor)], ambiguous=set())
    releases = [cell.version for cell in cells if cell.minor in partial]
    return join_with_and(ranges + releases)


def name_cells(cells: Sequence[Cell], known: Sequence[Cell], separator: str = "; ") -> str:
    """Name some of the ``known`` cells: ``1.34 to 1.36; 1.37, fix off``.

    A minor version stands for its patch release, unless several of them are known.
    """
    releases = group_pairs((cell.minor, cell.version) for cell in known)
    ambiguous = {minor for minor, versions in releases.items() if len(set(versions)) > 1}
    by_gates = group_pairs((cell.changes, cell) for cell in cells)
    names = []
    for changes in sorted(by_gates):
        members = by_gates[changes]
        versions = join_with_and(_name_versions(members, ambiguous))
        names.append(_add_gates(versions, members[0]))
    return separator.join(names)


def _add_gates(versions: str, cell: Cell) -> str:
    return f"{versions}, {describe_gates(cell)}" if cell.gates else versions


def _name_versions(cells: Sequence[Cell], ambiguous: set[int]) -> list[str]:
    """Name sorted cells. Three or more consecutive minor versions become a range."""
    runs: list[list[str]] = []
    continuing_minor = None
    for cell in cells:
        if cell.minor in ambiguous:
            runs.append([cell.version.removeprefix("v")])
            continuing_minor = None
            continue
        if cell.minor != continuing_minor:
            runs.append([])
        runs[-1].append(f"1.{cell.minor}")
        continuing_minor = cell.minor + 1
    names = []
    for run in runs:
        if len(run) > 2:
            names.append(f"{run[0]} to {run[-1]}")
        else:
            names.extend(run)
    return names
