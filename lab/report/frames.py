"""Measured values as a pandas data frame, for the page."""

from collections.abc import Sequence
from dataclasses import fields

import pandas as pd

from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.values.declarations import Value

FIELDS = [field.name for field in fields(Value)]


def list_values(attempts: Sequence[Reading]) -> pd.DataFrame:
    """Return a row per value: ``cell``, ``stage`` and the fields of :class:`Value`.

    The columns hold Python objects, so an integer never becomes a float and a missing value stays None.
    """
    rows = []
    for attempt in attempts:
        if attempt.observation is None:
            continue
        for value in by_name[attempt.stage].values(attempt.observation):
            attributes = [getattr(value, name) for name in FIELDS]
            rows.append([attempt.cell.name, attempt.stage, *attributes])
    return pd.DataFrame(rows, columns=["cell", "stage", *FIELDS], dtype=object)
