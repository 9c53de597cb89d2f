"""The table of changes: its order, what a row counts, and what confirms a change."""

from types import SimpleNamespace

import pytest

from lab.cli.main import main
from lab.report.change_rows import list_rows
from lab.report.diff import Quantity, add_measurement
from lab.stages.common.declarations import EXACT, RESPONSE, SETTING
from tests.conftest import ROOT


def change(pod, name, a, b, rule=SETTING):
    quantity = Quantity(key=("steps", pod, name), unit="", a=(a,), b=(b,), versions=("",), change="changed", rule=rule)
    return SimpleNamespace(quantity=quantity, owner=pod)


def format_rows(*changes):
    return [(row.quantity.subject, *row.format_values(), row.format_pods()) for row in list_rows(changes)]


def test_a_row_counts_only_the_pods_with_its_values():
    assert format_rows(
        change("a", "class", "BestEffort", "Burstable"),
        change("b", "class", "BestEffort", "Burstable"),
        change("c", "class", "Burstable", "Guaranteed"),
    ) == [("class", "BestEffort", "Burstable", "2"), ("class", "Burstable", "Guaranteed", "1")]


def test_pods_with_other_numbers_are_counted_apart():
    weights = [change("a", "weight", 1, 20), change("b", "weight", 1, 4), change("c", "weight", 1, 4)]
    assert format_rows(*weights) == [("weight", "1", "4", "2 +1")]


def test_what_breaks_one_pod_comes_before_a_limit_of_many():
    limits = [change(pod, "limit", "max", 1) for pod in "abc"]
    rows = format_rows(
        *limits, change("a", "restarts", 0, 3, EXACT), change("a", "answer", "admitted", "refused", RESPONSE)
    )
    assert [row[0] for row in rows] == ["answer", "restarts", "limit"]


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
    quantities = [change("a", "value", *values, rule).quantity for values in (first, second)]
    assert (add_measurement(*quantities) is not None) == is_confirmed


def test_a_later_measurement_is_compared_with_all_earlier_ones():
    first, second, third = (change("a", "restarts", *values, EXACT).quantity for values in [(1, 9), (1, 5), (6, 9)])
    assert add_measurement(add_measurement(first, second), third) is None


@pytest.mark.exhaustive
def test_a_step_of_the_survey_fits_on_a_screen_and_verbose_unfolds_it(capfd):
    arguments = ["diff", "v1.36.5", "v1.37.1", "--experiment", str(ROOT / "experiments/survey")]
    assert main(arguments) == 0
    lines = [" ".join(line.split()) for line in capfd.readouterr().out.splitlines()]

    assert len(lines) <= 50
    assert any(line.startswith("class (pod) Burstable Guaranteed") for line in lines)
    assert any("memoryThrottlingFactor" in line for line in lines)
    assert main([*arguments, "--verbose"]) == 0
    assert " 0.9 absent " in " ".join(capfd.readouterr().out.split())


def test_a_heading_never_says_nothing_worse_beside_a_new_rejection(capfd):
    assert main(["diff", "v1.37.1", "v1.38.0-rc.0", "--experiment", str(ROOT / "experiments/survey")]) == 0
    output = " ".join(capfd.readouterr().out.split())

    assert " pods newly rejected; " in output
    assert "nothing worse" not in output
    assert "must be less than or equal to pod limits" in output
