"""An effect keeps its number, unit and marks, so that those of several attempts and versions can be joined."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims.effects import PooledEffect, evaluate, join_values, join_versions
from lab.claims.headlines import fill_headline, is_supported
from lab.claims.language import NOT_MEASURED, Claim, EffectRow
from lab.core.formatting import format_mib, format_number
from lab.core.model import Cell, Verdict

CELL = Cell(distro="upstream", version="v1.37.1")


def make_claim(show, good=None):
    effect = EffectRow(label="L", show=show, good=good)
    texts = {"id": "a", "stage": "steps", "title": "A", "headline": "It is {effect}"}
    return Claim(**texts, when="True", predict="True", falsify="False", effect=effect, line=1)


def measure(show, values, good=None, *, has_stand_in=False):
    claim = make_claim(show, good)
    return [evaluate(claim, CELL, {"x": value}, has_stand_in=has_stand_in) for value in values]


@pytest.mark.parametrize(
    ("show", "good", "view", "expected"),
    [
        ("x", None, {"x": 2.0}, ("2", None)),
        ("x", None, {"x": "Burstable"}, ("Burstable", None)),
        ("x > 1", None, {"x": 2}, ("True", None)),
        ("x", "x > 1", {"x": 2}, ("2", True)),
        ("x", "x > 2", {"x": 2}, ("2", False)),
        ("x", "y > 1", {"x": 2}, ("2", None)),
        ("x", "minor > 1", {"x": None}, (NOT_MEASURED, None)),
        ("minor", None, None, (NOT_MEASURED, None)),
    ],
)
def test_an_effect_shows_its_value_and_whether_it_is_good(show, good, view, expected):
    effect = evaluate(make_claim(show, good), CELL, view)
    assert (effect.text, effect.is_good) == expected


@pytest.mark.parametrize(
    ("show", "values", "text"),
    [
        ("percent(x)", [0.13, 0.095, 0.11], "9.5% to 13.0%"),
        ("mib(x)", ["206Mi", "6Mi"], "6 to 206 MiB"),
        ("x", ["100", "79", "9"], "9 to 100"),
        ("x", [1.0001, 1.0002], "1"),
        ("x", [-2, 18_940_000], "-2 to 18,940,000"),
        ("x", ["OOMKilled", "Running", "Running"], "Running (2 of 3) or OOMKilled (1 of 3)"),
        ("x", ["128Mi", "1Gi"], "128Mi (1 of 2) or 1Gi (1 of 2)"),
        ("x", ["50%", "10%"], "50% (1 of 2) or 10% (1 of 2)"),
        ("mib(x)", ["max", "1Mi", "2Mi"], "1 to 2 MiB (2 of 3) or max (1 of 3)"),
        ("x", [3, None, 5], "3 to 5 (2 of 3) or not measured (1 of 3)"),
    ],
)
def test_attempts_give_a_range_or_else_counts(show, values, text):
    assert PooledEffect(measure(show, values)).text == text


def test_the_numbers_that_a_stand_in_decides_have_a_range_of_their_own():
    decided = measure("mib(x)", ["256Ki", "1Mi", "512Ki"], "True", has_stand_in=True)
    mixed = PooledEffect([*measure("mib(x)", ["9Mi"], "True"), *decided])

    assert PooledEffect(decided).text == "0.25 to 1 MiB (stand-in)"
    assert (mixed.text, mixed.is_good) == ("0.25 to 1 MiB (stand-in) (3 of 4) or 9 MiB (1 of 4)", None)
    assert not is_supported(make_claim("x"), Verdict.HELD, mixed)


@pytest.mark.parametrize("text", [NOT_MEASURED, "a (stand-in)"])
def test_a_measured_text_is_not_taken_for_a_mark(text):
    effect = PooledEffect(measure("x", [text]))

    assert effect.is_measured
    assert is_supported(make_claim("x"), Verdict.HELD, effect)


@pytest.mark.parametrize(("values", "is_good"), [([2, 3], True), ([2, None], None), ([2, None, 0], False)])
def test_one_bad_value_makes_the_effect_bad(values, is_good):
    assert PooledEffect(measure("x", values, "x > 1")).is_good is is_good


@given(st.lists(st.integers(0, 10**12), min_size=1, max_size=4), st.sampled_from(["x", "mib(x)"]))
def test_any_numbers_join_to_their_range(numbers, show):
    write = format_number if show == "x" else format_mib
    low, high = write(min(numbers)), write(max(numbers))
    values = numbers if show == "x" else map(str, numbers)
    assert join_values(measure(show, values)) == (low if low == high else f"{low.removesuffix(' MiB')} to {high}")


def test_values_are_counted_only_if_the_attempts_of_a_version_differ():
    steady, other, varying = (PooledEffect(measure("x", list(letters))) for letters in ("aa", "b", "ab"))

    assert join_versions([steady, other]) == "a or b"
    assert join_versions([steady, varying]) == "a (3 of 4) or b (1 of 4)"


@pytest.mark.parametrize(
    ("headline", "show", "sizes", "text"),
    [
        ("On {versions} it keeps {effect} MiB", "mib(x)", [128], "On 1.37 it keeps 128 MiB"),
        ("It keeps {effect}", "mib(x)", [128], "It keeps 128 MiB"),
        ("It keeps {effect} MiB", "round(mib(x))", [128], "It keeps 128 MiB"),
        ("It keeps **{effect}**Mi of 512Mi", "mib(x)", [128, 64], "It keeps **64 to 128 MiB** of 512Mi"),
        ("It keeps {effect} Mice", "mib(x)", [128], "It keeps 128 MiB Mice"),
    ],
)
def test_a_headline_has_one_unit(headline, show, sizes, text):
    effects = [PooledEffect(measure(show, [f"{size}Mi"])) for size in sizes]
    assert fill_headline(headline, "1.37", effects) == text
