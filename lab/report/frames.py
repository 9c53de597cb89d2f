"""Measured values as pandas data frames, which the summary, the page, the diff and the export share."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import astuple, fields

import pandas as pd

from lab.report.finding import PLACEHOLDER
from lab.results.reading import Reading
from lab.stages.contract import Labels, Stage, Value


def list_values(attempts: Sequence[Reading], stages: Mapping[str, Stage]) -> pd.DataFrame:
    """Return a row per value: ``cell``, ``stage`` and the fields of :class:`Value`.

    The columns hold Python objects, so an integer never becomes a float and a missing value stays None.
    """
    rows = [
        (attempt.cell.name, attempt.stage, *astuple(value))
        for attempt in attempts
        if attempt.observation is not None
        for value in stages[attempt.stage].values(attempt.observation)
    ]
    return pd.DataFrame(rows, columns=["cell", "stage", *(field.name for field in fields(Value))], dtype=object)


def summarize_stage(stage: Stage, attempts: Sequence[Reading], labels: Labels) -> pd.DataFrame:
    """Return a row per version with the stage's own columns, or with the problem if nothing was observed."""
    rows = [
        {"problem": attempt.problem} if attempt.observation is None else stage.row(attempt.observation, labels)
        for attempt in attempts
    ]
    return pd.DataFrame(rows, index=[attempt.cell.label for attempt in attempts]).fillna(PLACEHOLDER)


def to_table(frame: pd.DataFrame, corner: str) -> tuple[list[str], list[list[str]]]:
    """Return header and rows, with the index as a first column named ``corner``."""
    return [corner, *frame.columns], [list(row) for row in frame.itertuples(name=None)]
