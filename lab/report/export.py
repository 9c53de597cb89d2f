"""Export the measured values as a table with one row per value."""

from __future__ import annotations

import re
from collections.abc import Mapping

import pandas as pd

from lab.core.texts import printable
from lab.report.frames import list_values
from lab.report.selection import Selection
from lab.stages.contract import Stage

COLUMNS = ["cell", "stage", "repetition", "pod", "quantity", "value", "unit"]
_FORMULA = re.compile(r"(?!-[\d.]+$)\s*[=+@-]")


def build_frame(selection: Selection, stages: Mapping[str, Stage]) -> pd.DataFrame:
    """Return the values of all selected attempts. Missing values are empty, never zero."""
    values = list_values(selection.attempts, stages)
    # DataFrame.map would turn a column of integers and None into floats.
    return pd.DataFrame({name: list(map(_escape, values[name])) for name in COLUMNS}, dtype=object)


def _escape(value: object) -> object:
    """Escape control characters, and prefix an apostrophe to text that a spreadsheet would evaluate as a formula."""
    if not isinstance(value, str):
        return value
    return ("'" if _FORMULA.match(value) else "") + printable(value)
