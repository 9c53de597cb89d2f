"""How a number is written for people."""

import math
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.formatting import format_mib, format_number

NUMBERS = st.integers(-(10**20), 10**20) | st.floats(-1e15, 1e15)
PLAIN = re.compile(r"-?(\d{1,4}|\d{2,3}(,\d{3})+|\d(,\d{3}){2,})(\.\d+)?")


def read(text: str) -> float:
    digits = text.replace(",", "")
    return float(digits) if "." in digits else int(digits)


@pytest.mark.parametrize(
    ("number", "text"),
    [
        (18_940_000, "18,940,000"),
        (1.894e07, "18,940,000"),
        (1432, "1432"),
        (2812.0, "2812"),
        (9999.6, "10,000"),
        (206.133, "206"),
        (100.0, "100"),
        (6.13281, "6.13"),
        (0.1 + 0.2, "0.3"),
        (-0.0, "0"),
        (0, "0"),
        (-997, "-997"),
        (1.5e-7, "0.00000015"),
        (2**63 - 1, "9,223,372,036,854,775,807"),
        (1e22, "10,000,000,000,000,000,000,000"),
        (math.inf, "inf"),
    ],
)
def test_examples(number: float, text: str) -> None:
    assert format_number(number) == text


def test_fixed_decimals_stay_and_zero_has_no_sign() -> None:
    assert [format_number(number, decimals=1) for number in (102.66, 7, -0.04)] == ["102.7", "7.0", "0.0"]


def test_bytes_appear_in_mib() -> None:
    assert [format_mib(size) for size in (209_715_200, 216_145_920, 6_430_720)] == ["200 MiB", "206 MiB", "6.13 MiB"]


@given(NUMBERS)
def test_a_figure_is_plain_and_keeps_its_whole_part_and_three_digits(number: float) -> None:
    text = format_number(number)
    assert PLAIN.fullmatch(text)
    assert abs(read(text) - number) <= min(0.5, abs(number) * 0.00501)


@given(NUMBERS, NUMBERS)
def test_rounding_keeps_the_order(first: float, second: float) -> None:
    low, high = sorted((first, second))
    assert read(format_number(low)) <= read(format_number(high))


@given(st.floats(-1e6, 1e6), st.lists(st.floats(-1e-2, 1e-2), max_size=3), st.none() | st.integers(0, 3))
def test_a_figure_stays_on_its_side_of_each_threshold(number: float, gaps: list[float], decimals: int | None) -> None:
    thresholds = [round(number), *(number + gap for gap in gaps)]
    shown = read(format_number(number, decimals=decimals, thresholds=thresholds))
    for limit in thresholds:
        assert (shown < limit, shown > limit) == (number < limit, number > limit)
