"""An effect has its unit, and its rounded figure is on the same side of each threshold as the measured one."""

import operator

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims.figures import evaluate_shown
from lab.core.formatting import MIB
from lab.core.model import Cell, Missing

CELL = Cell(distro="upstream", version="v1.37.1", gates=())
CGROUP = {
    "memory_max": "134217728",
    "memory_high": "max",
    "memory_current": "216145920",
    "memory_stat": {"inactive_file": 209715200, "anon": 6430720, "pgfault": 52000, "shmem": 0},
    "memory_events": {"max": 3},
    "cpu_stat": {"throttled_usec": 18940000},
    "pids_max": "65535",
    "log": {"memory_max": 512},
    "killed": ["web", "db"],
}


def format_shown(show, conditions, cell, view):
    return str(evaluate_shown(show, conditions, cell, view))


@pytest.mark.parametrize(
    ("show", "value", "text"),
    [
        ("percent(x)", 0.096, "9.6%"),
        ("percent(x)", 0.09996, "9.996%"),
        ("percent(x)", 0.104, "10.4%"),
        ("percent(x)", 0.1, "10.0%"),
        ("percent(x)", 1.027, "102.7%"),
        ("percent(x)", 1, "100.0%"),
        ("round(x)", 29.7, "29.7"),
        ("round(x, 1)", 29.97, "29.97"),
        ("round(x)", 35.2, "35"),
        ("round(x, 2)", 1234.567, "1234.57"),
        ("round(x, -2)", 1234, "1200"),
        ("round(x)", -5.3, "-5.3"),
        ("'none' if x == 0 else round(x)", 29.7, "29.7"),
        ("x", 29.74, "29.7"),
        ("x", 29.996, "29.996"),
    ],
)
def test_further_decimals_are_added_only_next_to_a_threshold(show, value, text):
    conditions = ["-5 < x < 0.10", "not 30 <= x < 60 or gate('A', True)"]
    assert format_shown(show, conditions, CELL, {"x": value}) == text


@pytest.mark.parametrize(
    ("show", "text"),
    [
        ("c.cpu_stat.throttled_usec", "18,940,000"),
        ("c.cpu_stat.throttled_usec / 1", "18,940,000"),
        ("c.memory_stat.inactive_file", "200 MiB"),
        ("c['memory_stat']['anon']", "6.13 MiB"),
        ("c.memory_stat.pgfault", "52,000"),
        ("c.memory_events.max", "3"),
        ("c.memory_current", "206 MiB"),
        ("c.memory_high", "max"),
        ("mib(c.memory_max)", "128 MiB"),
        ("mib(c.memory_high)", "max"),
        ("'none' if c.memory_max == 'max' else mib(c.memory_max)", "128 MiB"),
        ("max(c.memory_max, c.memory_current)", "206 MiB"),
        ("[x.memory_stat.anon for x in [c, c]]", "[6.13 MiB, 6.13 MiB]"),
        ("round(mib(c.memory_current))", "206"),
        ("mib(c.memory_current) - c.memory_stat.inactive_file / 1048576", "6.13"),
        ("c.memory_stat.anon - c.memory_stat.shmem", "6,430,720"),
        ("[1 / 3, 1432, 'a']", "[0.333, 1432, 'a']"),
        ("c.log.memory_max", "512"),
        ("c.pids_max", "65535"),
        ("c.killed", "['web', 'db']"),
        ("c.memory_max == 'max'", "False"),
    ],
)
def test_only_bytes_and_mib_give_a_unit(show, text):
    assert format_shown(show, [], CELL, {"c": CGROUP}) == text


@pytest.mark.parametrize(
    "condition",
    [
        "memory_current > 216006656",
        "memory_current > '206Mi'",
        "memory_current > 206 * 1048576",
        "mib(memory_current) > 206",
        "memory_current > memory_max",
        "all([size > 216006656 for size in [memory_current]])",
    ],
)
@pytest.mark.parametrize("show", ["memory_current", "mib(memory_current)"])
def test_a_size_stays_above_a_limit_in_any_notation(show, condition):
    view = {"memory_current": "216145920", "memory_max": str(206 * MIB)}
    assert format_shown(show, [condition], CELL, view) == "206.1 MiB"


def test_a_list_with_a_missing_item_is_not_shown():
    with pytest.raises(Missing):
        format_shown("x", [], CELL, {"x": [1, None]})


@given(
    limit=st.integers(1, 2000),
    gap=st.integers(-MIB, MIB),
    show=st.sampled_from(["x", "round(x)", "round(x, 1)", "memory_peak", "mib(memory_peak)"]),
    compare=st.sampled_from([("<", operator.lt), ("<=", operator.le), ("==", operator.eq), (">", operator.gt)]),
)
def test_a_figure_never_contradicts_its_condition(limit, gap, show, compare):
    size = limit * MIB + gap
    symbol, holds = compare
    text = format_shown(show, [f"x {symbol} {limit}"], CELL, {"x": size / MIB, "memory_peak": str(size)})
    assert holds(float(text.removesuffix(" MiB")), limit) == holds(size / MIB, limit)
