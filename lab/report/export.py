"""Export the measured values as a table with one row per value."""

import re
from collections.abc import Iterator
from functools import lru_cache

import pandas as pd

from lab.core.texts import printable
from lab.results.grid import ResultGrid
from lab.results.pool import Pool
from lab.results.reading import Reading
from lab.results.tables import format_facts
from lab.stages import by_name

COLUMNS = ["cell", "stage", "repetition", "pod", "quantity", "value", "unit"]
_FIELDS = ("repetition", "pod", "quantity", "value", "unit", "time_s", "step")
_FORMULA = re.compile(r"(?!-[\d.]+$)\s*[=+@-]")


def build_frame(grid: ResultGrid[Reading]) -> pd.DataFrame:
    """Return the values of all selected attempts. Missing values are empty, never zero.

    If any value is a sample over time, the column ``time_s`` has its time.
    If there are several tables for a stage, the columns ``environment`` and ``inputs`` tell their rows apart.
    If any value predates an edit of its stage's inputs, the column ``outdated`` marks it.
    The columns ``attempt`` and ``step`` follow. If any value came with the lab, the last column is ``reference``.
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
            for result in table.attempts:
                frames += [frame.assign(**origin) for frame in _iter_attempts(result)]
    columns = list(COLUMNS)
    if any(frame["time_s"].notna().any() for frame in frames):
        columns.append("time_s")
    if _has_several_tables(grid):
        columns += ["environment", "inputs"]
    if any(table.is_outdated for group in grid.groups for table in group.tables.values()):
        columns.append("outdated")
    columns += ["attempt", "step"]
    if any(group.is_reference for group in grid.groups):
        columns.append("reference")
    return pd.concat(frames, ignore_index=True)[columns] if frames else pd.DataFrame(columns=columns)


def _iter_attempts(result: Pool) -> Iterator[pd.DataFrame]:
    """Yield the values of each attempt. If the attempts are the repetitions, the oldest has the number 1."""
    numbers = {member.path: number for number, member in enumerate(reversed(result.members), start=1)}
    for attempt in result.compared:
        if attempt.observation is None:
            continue
        stage = by_name[attempt.stage]
        values = stage.values(attempt.observation)
        if stage.sampling:
            values += stage.sampling.list_values(attempt.observation)
        fields = {name: [_escape(getattr(value, name)) for value in values] for name in _FIELDS}
        # With the type object, an integer never becomes a float and a missing value stays None.
        frame = pd.DataFrame(fields, dtype=object)
        if result.are_attempts_repetitions:
            frame["repetition"] = numbers[attempt.path]
        cell, folder = (str(_escape(name)) for name in (attempt.cell.name, attempt.path.name))
        yield frame.assign(cell=cell, stage=attempt.stage, attempt=folder)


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
    return _escape_text(value) if isinstance(value, str) else value


@lru_cache(maxsize=4096)
def _escape_text(text: str) -> str:
    """Samples repeat the same names thousands of times. With the cache, their rows also share one string."""
    return f"'{printable(text)}" if _FORMULA.match(text) else printable(text)
