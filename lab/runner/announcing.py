"""Give the result of a stage as soon as it is stored, long before the report of the whole run."""

from __future__ import annotations

from lab.report.ending.result_line import describe_result
from lab.results.reading import Reading
from lab.runner.lab import Lab


def announce_result(reading: Reading, lab: Lab) -> None:
    """Log a line for an attempt that this run has stored, whether it was measured here or on another machine."""
    if lab.announces_results:
        line = describe_result(reading, lab.claims.claims, lab.experiment.labels)
        lab.log(f"{reading.cell.label}: {line}")
