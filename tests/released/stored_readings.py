"""Read the experiment folder of an earlier release."""

from __future__ import annotations

from pathlib import Path

from lab.claims import history
from lab.results.reading import Reading, read_all
from lab.results.store import Store

RESTS_ON_STAND_IN = {
    "0.10.1": {"no-restart"},
    "0.15.0-names": {"with-reason", "later", "both"},
    "0.16.2": {"runs"},
    "0.17.0": {"runs"},
    "0.19.0": {"loose", "runs"},
}
"""The claims that are UNKNOWN today."""


def readings(folder: Path) -> dict[str, Reading]:
    stored = read_all(Store(folder / "results").attempts(), history.read(folder / "CLAIM.md"))
    return {str(reading.path.relative_to(folder / "results")): reading for reading in stored}
