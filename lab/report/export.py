"""`lab export results.csv`: every value that was measured, a line each, for pandas or a spreadsheet."""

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


def frame(selection: Selection, stages: Mapping[str, Stage]) -> pd.DataFrame:
    """All attempts that count; ``frame(…).to_csv(path, index=False)``. What was not measured is empty, never zero."""
    values = list_values(selection.attempts, stages)
    # DataFrame.map would turn a column of integers and None into floats.
    return pd.DataFrame({name: list(map(_escape, values[name])) for name in COLUMNS}, dtype=object)


def _escape(value: object) -> object:
    """Escape control characters, and prefix an apostrophe to text that a spreadsheet would evaluate as a formula."""
    if not isinstance(value, str):
        return value
    return ("'" if _FORMULA.match(value) else "") + printable(value)
