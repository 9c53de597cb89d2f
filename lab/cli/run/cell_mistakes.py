"""Explain mistakes in ``--versions`` and ``--gate`` with what the experiment's folder contains."""

import re
from collections.abc import Sequence
from pathlib import Path

from lab.claims.language import Claim
from lab.core.model import Cell, ResultsError, UsageError
from lab.core.version import Version
from lab.results.store import Store

_GATE_CALL = re.compile(r"""\bgate\(\s*['"](\w+)['"]""")


def list_stored_versions(results: Path) -> list[str]:
    """Return the versions of the user's own attempts, oldest first, in the form that every provider accepts."""
    try:
        attempts = Store(results).attempts()
    except ResultsError:
        # The command's own mistake is reported first.
        return []
    versions = {attempt.cell.version.partition("+k3s")[0] for attempt in attempts if not attempt.is_reference}
    return sorted(versions, key=Version.parse)


def check_gate_spelling(cells: Sequence[Cell], claims: Sequence[Claim]) -> None:
    """Raise UsageError if a feature gate differs only in case from one in the claims. One of the two cannot exist."""
    claimed: set[str] = set()
    for claim in claims:
        for expression in (claim.when, claim.predict, claim.falsify):
            claimed.update(_GATE_CALL.findall(expression))
    spellings = {name.lower(): name for name in sorted(claimed)}
    given = {gate.name for cell in cells for gate in cell.gates}
    for name in sorted(given - claimed):
        if spelling := spellings.get(name.lower()):
            raise UsageError(f"feature gate {name}: names are case-sensitive; did you mean {spelling}, as in CLAIM.md?")
