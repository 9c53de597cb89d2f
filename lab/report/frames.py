"""Measured values as pandas data frames, which the page and the export share."""

from collections.abc import Callable, Sequence
from dataclasses import fields

import pandas as pd

from lab.results.reading import Reading
from lab.stages import by_name
from lab.stages.common.values.declarations import Value

FIELDS = [field.name for field in fields(Value)]


def list_values(
    attempts: Sequence[Reading], convert: Callable[[object], object] = lambda value: value, *, samples: bool = False
) -> pd.DataFrame:
    """Return a row per value: ``cell``, ``stage`` and the fields of :class:`Value`. ``samples`` adds those over time.

    The columns hold Python objects, so an integer never becomes a float and a missing value stays None.
    """
    rows = []
    for attempt in attempts:
        if attempt.observation is None:
            continue
        stage = by_name[attempt.stage]
        values = stage.values(attempt.observation)
        if samples and stage.sampling:
            values += stage.sampling.list_values(attempt.observation)
        for value in values:
            attributes = [getattr(value, name) for name in FIELDS]
            rows.append([convert(item) for item in (attempt.cell.name, attempt.stage, *attributes)])
    return pd.DataFrame(rows, columns=["cell", "stage", *FIELDS], dtype=object)
