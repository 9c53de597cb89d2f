"""Two JSON values differ at some path exactly if they are not equal."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.responses.noise import remove_noise
from lab.responses.paths import compare_paths
from tests.helpers.selection import scale_examples

WORDS = st.sampled_from(["a", "b", "1", "true", "absent", ""])
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(0, 2) | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["name", "x"]), inner, max_size=2),
    max_leaves=6,
)
SEEDED = settings(derandomize=True, max_examples=scale_examples(300), deadline=None)


def compare(a, b):
    return [(found.path, found.a, found.b) for found in compare_paths(a, b)]


@SEEDED
@given(VALUES, VALUES)
def test_unequal_values_have_a_difference_whose_sides_read_differently(a, b):
    found = compare({"x": a}, {"x": b})

    assert bool(found) == (json.dumps(a, sort_keys=True) != json.dumps(b, sort_keys=True))
    assert all(old != new for _, old, new in found)
    assert sorted(found) == sorted((path, old, new) for path, new, old in compare({"x": b}, {"x": a}))


@SEEDED
@given(VALUES)
def test_removing_noise_keeps_all_else(value):
    assert remove_noise(value) == value


@pytest.mark.parametrize("value", [{}, [], False, 0, None, ""])
def test_an_empty_value_is_not_absent(value):
    [(path, old, new)] = compare({"resources": value}, {})
    assert (path, new) == ("resources", "absent")
    assert json.loads(old) == value


def test_a_new_item_shifts_no_other():
    old = {"conditions": [{"type": "Ready"}], "features": ["B"]}
    new = {"conditions": [{"type": "New"}, {"type": "Ready"}], "features": ["A", "B"]}

    assert compare(old, new) == [("conditions[New]", "absent", "{type: New}"), ("features[A]", "absent", "present")]


def test_the_order_of_containers_counts_and_that_of_conditions_does_not():
    assert compare([{"name": "a"}, {"name": "b"}], [{"name": "b"}, {"name": "a"}]) == [("", "[a, b]", "[b, a]")]
    assert compare([{"type": "a"}, {"type": "b"}], [{"type": "b"}, {"type": "a"}]) == []
