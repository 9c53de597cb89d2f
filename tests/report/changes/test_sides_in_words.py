"""Both sides of a changed value, as ``lab diff`` prints them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.report.changes.quantities import format_sides


@pytest.mark.parametrize(
    ("a", "b", "unit", "subject", "texts"),
    [
        (["216145920"], ["6430720"], "", "memory_current (container)", ("206 MiB", "6.13 MiB")),
        ([209715200], [0], "", "memory_stat file", ("200 MiB", "0 MiB")),
        (["max"], ["134217728"], "", "memory_zswap_max", ("max", "128 MiB")),
        ([18940000.0], [0], "", "cpu_stat throttled_usec", ("18,940,000", "0")),
        ([512], [256], "", "log memory_max", ("512", "256")),
        ([1.125], [2.0], "CPUs", "cpu.max", ("1.125 CPUs", "2 CPUs")),
        ([0.1077], [1.027], "", "CPU against the first pod", ("10.8%", "102.7%")),
        ([1.04, 2.5, 3.333], [7.0, 7.0001], "s", "run_s", ("2.5 (1.04 to 3.33) s", "7 s")),
    ],
)
def test_examples(a, b, unit, subject, texts):
    assert format_sides(a, b, unit, subject) == texts


@given(st.integers(0, 1 << 30), st.integers(1, 1000))
def test_a_change_never_reads_the_same_on_both_sides(pages, more):
    old, new = format_sides([pages / 256], [(pages + more) / 256], "MiB")
    assert old != new
