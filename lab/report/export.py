"""Export the measured values as a table with one row per value."""

from __future__ import annotations

import re
from collections.abc import Mapping

import pandas as pd

from lab.core.texts import printable
from lab.report.frames import list_values
from lab.report.selection import Selection, format_facts
from lab.stages.common.contract import Stage

COLUMNS = ["cell", "stage", "repetition", "pod", "quantity", "value", "unit"]
_FORMULA = re.compile(r"(?!-[\d.]+$)\s*[=+@-]")


def build_frame(selection: Selection, stages: Mapping[str, Stage]) -> pd.DataFrame:
    """Return the values of all selected attempts. Missing values are empty, never zero.

    If there are several tables for a stage, the columns ``environment`` and ``inputs`` tell their rows apart.
    """
    columns: dict[str, list[object]] = {name: [] for name in COLUMNS}
    for group in selection.groups:
        for table in group.comparisons.values():
            values = list_values(table.attempts, stages)
            for name in COLUMNS:
                columns[name].extend(_escape(value) for value in values[name])
            if len(selection.groups) > 1:
                environment = format_facts({**group.facts, **table.supplied})
                inputs = table.format_inputs(table.attempts[0])
                columns.setdefault("environment", []).extend([environment] * len(values))
                columns.setdefault("inputs", []).extend([inputs] * len(values))
    # Without the dtype, a column of integers and None would become floats.
    return pd.DataFrame(columns, dtype=object)


def _escape(value: object) -> object:
    """Escape control characters, and prefix an apostrophe to text that a spreadsheet would evaluate as a formula."""
    if not isinstance(value, str):
        return value
    if _FORMULA.match(value):
        return "'" + printable(value)
    return printable(value)
