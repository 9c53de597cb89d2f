"""A rounded figure is on the same side of each threshold as the measured one."""

import pytest

from lab.claims.rounding import format_precisely, list_thresholds
from lab.core.model import Cell

CELL = Cell(distro="upstream", version="v1.37.1", gates=())


@pytest.mark.parametrize(
    ("show", "value", "text"),
    [
        ("percent(x)", 0.096, "9.6%"),
        ("percent(x)", 0.09996, "9.996%"),
        ("percent(x)", 0.104, "10.4%"),
        ("percent(x)", 0.1, "10.0%"),
        ("percent(x)", 0.1256, "12.6%"),
        ("percent(x)", 1, "100.0%"),
        ("round(x)", 29.7, "29.7"),
        ("round(x, 1)", 29.97, "29.97"),
        ("round(x)", 35.2, ""),
        ("round(x)", -5.3, "-5.3"),
        ("'none' if x == 0 else round(x)", 29.7, "29.7"),
        ("x", 29.7, ""),
    ],
)
def test_further_decimals_are_added_only_next_to_a_threshold(show, value, text):
    thresholds = list_thresholds(["-5 < x < 0.10", "not 30 <= x < 60 or gate('A', True)"])
    assert format_precisely(show, thresholds, CELL, {"x": value}) == text
