"""Fitting the columns of a table to a width."""

import sys

import pytest

from lab.core.columns import ColumnSize, fit_columns, measure_column

SIZES = [ColumnSize(8, 30), ColumnSize(5, 5), ColumnSize(4, 12)]


@pytest.mark.parametrize(
    ("width", "required", "widths"),
    [
        (sys.maxsize, 0, [30, 5, 12]),
        (29, 0, [10, 5, 10]),
        (21, 0, [8, 5, 4]),
        (20, 0, [13, 5]),
        (7, 0, []),
        (7, 2, [8, 5]),
    ],
)
def test_columns_wrap_before_they_are_left_out(width, required, widths):
    assert fit_columns(SIZES, width, required=required) == widths


def test_a_column_needs_its_longest_word_and_all_of_a_short_text():
    assert measure_column(["✅ held", "two\nlines"]) == ColumnSize(7, 7)
    assert measure_column(["0.5 CPU"], wraps_at=10) == ColumnSize(7, 7)
    assert measure_column(["productcatalogservice and more"], wraps_at=10) == ColumnSize(21, 30)
