"""The feature gates that releases have locked or lack, for plans and for k3s, which have no binary to ask.

For a gate that is not listed, and for alpha, beta and custom builds, a run asks the upstream binary. With k3s, such a
gate fails only at startup.
"""

import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path

from lab.core.model import Cell, Gate, UsageError
from lab.core.version import Version
from lab.rules.qos import CLASS_GATES, FIX_GATE

LOCKED_GATES: Mapping[str, Mapping[str, bool]] = tomllib.loads(
    (Path(__file__).parent / "locked_gates.toml").read_text()
)
"""By minor version, the gates that it locked and their values."""


def find_locked_value(name: str, cell: Cell) -> bool | None:
    """Return the value to which a release is known to lock a gate, or None.

    A custom build may differ, and a gate can be locked at any time before the first release candidate.
    """
    if cell.is_custom_build:
        return None
    for since, values in LOCKED_GATES.items():
        if name in values and Version.parse(cell.version) >= Version.parse(f"v1.{since}.0-rc.0"):
            return values[name]
    return None


def check_not_locked(gates: Iterable[Gate], cell: Cell) -> None:
    for gate in gates:
        if find_locked_value(gate.name, cell) not in (None, gate.enabled):
            raise UsageError(explain_lock(gate, cell.version))


def check_fix_exists(cell: Cell) -> None:
    """Raise UsageError if a cell sets the gate of the article's fix on a release before it. A build may backport it."""
    for gate in cell.gates:
        if gate.name == FIX_GATE and cell.minor < CLASS_GATES[FIX_GATE] and not cell.is_custom_build:
            first = f"1.{CLASS_GATES[FIX_GATE]}"
            raise UsageError(
                f"{cell.version} has no feature gate {FIX_GATE}, which came with {first}: "
                f"to set it on one version only, use --gate-leg {first}:{gate}"
            )


def explain_lock(gate: Gate, version: str) -> str:
    """Return the error message for a gate that is locked to the other value."""
    value = str(not gate.enabled).lower()
    return (
        f"{gate} is not possible on {version}: Kubernetes has locked this feature gate to {value}; "
        "remove the gate, or use an earlier version"
    )
