"""What confirms a change, and when timing can be its cause."""

import pytest

from lab.report.changes.quantities import Quantity, add_measurement
from lab.stages.common.values.declarations import EXACT, SETTING, Rule


def build(a, b, rule, **fields):
    return Quantity(
        key=("steps", "web", "value"), unit="", a=(a,), b=(b,), versions=("",), change="changed", rule=rule, **fields
    )


@pytest.mark.parametrize(
    ("first", "second", "rule", "is_confirmed"),
    [
        ((4, 6), (4, 7), EXACT, True),
        ((4, 6), (6, 7), EXACT, False),
        ((4, 6), (7, 5), EXACT, False),
        (("none", "a, b"), ("none", "a, b, c"), EXACT, True),
        (("Error", "Unknown"), ("Unknown", "Error"), EXACT, False),
        (("max", 0), ("max", 1), SETTING, False),
    ],
)
def test_a_change_is_confirmed_while_its_sides_do_not_overlap(first, second, rule, is_confirmed):
    quantities = [build(*values, rule) for values in (first, second)]
    assert (add_measurement(*quantities) is not None) == is_confirmed


def test_a_later_measurement_is_compared_with_all_earlier_ones():
    first, second, third = (build(*values, EXACT) for values in [(1, 9), (1, 5), (6, 9)])
    assert add_measurement(add_measurement(first, second), third) is None


@pytest.mark.parametrize(("repetitions", "is_timed"), [(1, True), (3, False)])
def test_an_aggregate_rests_on_all_repetitions(repetitions, is_timed):
    ratio = build(0.1, 1.0, Rule(is_sampled=True, is_aggregate=True), repetitions=repetitions)
    assert ratio.is_timed is is_timed
