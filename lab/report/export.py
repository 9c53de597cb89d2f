"""Export the measured values as a table with one row per value."""

import re

import pandas as pd

from lab.core.texts import printable
from lab.report.frames import list_values
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.tables import format_facts

COLUMNS = ["cell", "stage", "repetition", "pod", "quantity", "value", "unit"]
_FORMULA = re.compile(r"(?!-[\d.]+$)\s*[=+@-]")


def build_frame(grid: ResultGrid[Reading]) -> pd.DataFrame:
    """Return the values of all selected attempts. Missing values are empty, never zero.

    If any value is a sample over time, the column ``time_s`` has its time.
    If there are several tables for a stage, the columns ``environment`` and ``inputs`` tell their rows apart.
    If any value predates an edit of its stage's inputs, the column ``outdated`` marks it.
    If any value came with the lab, the last column is ``reference``.
    """
    frames = []
    for group in grid.groups:
        for table in group.tables.values():
            environment = format_facts({**group.facts, **table.setup})
            origin = {
                "environment": environment,
                "inputs": table.inputs,
                "outdated": str(table.is_outdated).lower(),
                "reference": str(group.is_reference).lower(),
            }
            frames.append(
                list_values([result.shown for result in table.attempts], _escape, samples=True).assign(**origin)
            )
    columns = list(COLUMNS)
    if any(frame["time_s"].notna().any() for frame in frames):
        columns.append("time_s")
    if _has_several_tables(grid):
        columns += ["environment", "inputs"]
    if any(table.is_outdated for group in grid.groups for table in group.tables.values()):
        columns.append("outdated")
    if any(group.is_reference for group in grid.groups):
        columns.append("reference")
    return pd.concat(frames, ignore_index=True)[columns] if frames else pd.DataFrame(columns=columns)


def _has_several_tables(grid: ResultGrid[Reading]) -> bool:
    """Return whether the results differ in their environment, or those of one stage in the lab's release."""
    environments = {format_facts(group.facts) for group in grid.groups}
    tables: set[tuple[str, object]] = set()
    for group in grid.groups:
        tables.update((stage, table.key) for stage, table in group.tables.items())
    stages = {stage for stage, _ in tables}
    return len(environments) > 1 or len(tables) > len(stages)


def _escape(value: object) -> object:
    """Escape control characters, and prefix an apostrophe to text that a spreadsheet would evaluate as a formula."""
    if not isinstance(value, str):
        return value
    if _FORMULA.match(value):
        return "'" + printable(value)
    return printable(value)
