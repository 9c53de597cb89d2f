"""Claims compare by value, and a comparison without meaning never gives a verdict."""

import operator
from datetime import timedelta, timezone

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims import language
from lab.claims.operands import contains, equal
from lab.core.model import Cell, Verdict

CELL = Cell(distro="upstream", version="v1.37.1")
VIEW = {
    "pids": "65535",
    "memory": "134217728",
    "unlimited": "max",
    "cpu": "max 100000",
    "pressure": "False",
    "ready": "Unknown",
    "size_mib": 128,
    "phase": "Running",
    "killed": ["web"],
    "evicted": [],
    "hangs": "",
    "swap": "0",
    "cpuset_cpus": "0",
    "pods": {"1g": 1, "512m": 2, "1000m": 3, "1": 4},
    "order": ["512m", "1g"],
    "numbered": ["10", "9"],
    "node": {"Ready": "Unknown"},
}
COMPARISONS = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def evaluate(expression, view=VIEW):
    """Return True for HELD, False for FALSIFIED, or the reason for any other verdict."""
    claim = language.Claim(
        id="c", stage="s", title="t", when="True", predict=expression, falsify=f"not ({expression})", line=1
    )
    judgement = language.judge(claim, CELL, view)
    return {Verdict.HELD: True, Verdict.FALSIFIED: False}.get(judgement.verdict, judgement.reason)


@pytest.mark.parametrize(
    "expression",
    [
        "pids == 65535 and pids == '65535' and pids != 'max'",
        "pressure == False and pressure == 'False' and pressure == 'false' and pressure != True",
        "node.Ready != True and not node.Ready and node.Ready == 'Unknown' and node.Ready != 'False'",
        "unlimited == 'max' and unlimited != 5 and unlimited > memory > '99' > 9",
        "memory == '128Mi' and memory != '128M' and within(memory, '64Mi', '1Gi')",
        "size_mib == mib('128Mi') and '0.1' == 0.1",
        "pids in [65535, 'max'] and pids not in [1, 'max']",
        "pids + 1 == 65536 and pids + pids == 131070 and abs(pids) == round(pids) == median([pids])",
        "max('9', '10') == 10 and min(['max', 9]) == 9 and sorted(['10', '9']) == [9, 10]",
        "sorted(['web', 'max', 'app']) == ['app', 'max', 'web']",
        "sorted([[2, 1], [1, 2]]) == [[1, 2], [2, 1]] and sorted([True, False]) == [False, True]",
        "sorted(numbered) == ['9', '10'] and numbered[0] + numbered[1] == '109'",
        "'True'",
        "not pressure and not (pressure and True) and (pressure or 5) == 5",
        "(1 if pressure else 2) == 2 and [1 for x in [pressure] if x] == []",
        "not any([pressure]) and not all([True, pressure])",
        "killed and not evicted and not hangs and (hangs or 'none') == 'none'",
        "ready != 'True' and '2' != '2-3' and cpu != '50000 100000' and 'max' in cpu",
        "[p for p in pods if p != '1g'] == ['512m', '1000m', '1'] and len([p for p in pods if p == '1']) == 1",
        "order != ['1g', '512m'] and '1g' in order and '2g' not in order and sorted(order) == ['1g', '512m']",
        "max(cpu, '9 10') == cpu and sorted(['100000 100000', '50000 100000'])[0] == '50000 100000' < cpu",
        "cpuset_cpus and cpuset_cpus != '' and cpuset_cpus == 0 and pids and True",
        "version >= 'v1.37' and version > 'v1.9.0' and version < 'v1.37.10' and phase < 'Z'",
        "pods['1' + 'g'] == 1 and killed + ['db'] == ['web', 'db'] and (1 == 1) + (1 == 2) == 1",
    ],
)
def test_true_expressions(expression):
    assert evaluate(expression) is True


@pytest.mark.parametrize(
    ("expression", "advice"),
    [
        ("size_mib == '128Mi'", "write 134217728, or mib('128Mi')"),
        ("mib(memory) < '1Gi'", "mib('1Gi')"),
        ("size_mib == '64Mi' * 2", "mib('64Mi')"),
        ("memory == '128MiB'", "such as '128Mi'"),
        ("cpu != 'max'", "== 'max 100000'"),
        ("cpu == 0.5", "== 'max 100000'"),
        ("cpu > 0.5", "== 'max 100000'"),
        ("unlimited / 2 > 1", "!= 'max'"),
        ("mib(unlimited) - mib(unlimited) == 0", "nan is not a number"),
        ("pressure == 0", "True or False"),
        ("size_mib == True", "VALUE > 0"),
        ("ready == False", "== 'Unknown'"),
        ("not ready", "== 'Unknown'"),
        ("swap and True", "== '0'"),
        ("not cpu", "== 'max 100000'"),
        ("phase < '5'", "== 'Running'"),
        ("killed == 'web'", "ITEM in LIST"),
        ("evicted == 0", "len(LIST)"),
        ("pods == order", "RECORD.name"),
        ("killed + 1 == 2", "len(LIST)"),
        ("phase == 5", "'Running' with 5"),
        ("6 in pids", "VALUE in [A, B]"),
        ("6 in pids", "6 in '65535'"),
        ("median(pids) == 5", "write [A, B]"),
        ("median(pids) == 5", "'65535'"),
    ],
)
def test_an_error_says_what_to_write(expression, advice):
    assert advice in evaluate(expression)


@given(st.integers(-(2**64), 2**64), st.integers(-1, 1) | st.integers(), st.data())
def test_numbers_compare_alike_as_text_and_as_numbers(left, difference, data):
    right = left + difference
    a = data.draw(st.sampled_from([left, str(left)]))
    b = data.draw(st.sampled_from([right, str(right)]))
    view = {"a": a, "b": b, "x": {"k": [a]}, "y": {"k": [b]}}
    for symbol, compare in COMPARISONS.items():
        assert evaluate(f"a {symbol} b", view) is compare(left, right)
    for expression in ("a in [b]", "[a] == [b]", "x == y", "a <= b <= a"):
        assert evaluate(expression, view) is (left == right)


TYPES = [
    st.integers() | st.floats(),
    st.booleans(),
    st.text("abc "),
    st.lists(st.integers(), max_size=2),
    st.dictionaries(st.just("k"), st.integers()),
    st.none(),
]


@given(st.permutations(TYPES).flatmap(lambda types: st.tuples(*types[:2])))
def test_values_of_different_types_never_give_a_verdict(pair):
    a, b = pair
    view = {"a": a, "b": b, "x": {"j": 1, "k": a}, "y": {"j": 2, "k": b}}
    nested = ("a in [a, b]", "a not in [b]", "[1, a] != [2, b, 3]", "x == y", "a == a == b", "max(a, b) == a")
    for expression in (*(f"a {symbol} b" for symbol in COMPARISONS), *nested):
        assert evaluate(expression, view) not in (True, False)


def test_a_string_matches_one_of_several_spellings():
    assert contains("max 100000", ["max", "max 100000"])


@pytest.mark.parametrize(("left", "right"), [(["a"], ["a", "b"]), ([], ["a"]), ({"a": 1}, {"a": 1, "b": 1})])
def test_a_collection_does_not_equal_a_larger_one(left, right):
    assert (equal(left, right), equal(right, left), equal(right, right)) == (False, False, True)


def evaluate_printed(expression, **printed):
    """Evaluate an expression in which ``OUT`` stands for the values of a command, and ``APP`` for a container."""
    container = {"log": printed, "previous_log": printed}
    view = {"steps": {"ask": {"values": printed, "pods": {"web": {"containers": {"app": container}}}}}}
    expression = expression.replace("OUT", "steps.ask.values").replace("APP", "steps.ask.pods.web.containers.app")
    return evaluate(expression, view)


@pytest.mark.parametrize("text", ["1200ms", "95%", "2m5s", "850µs", "6.12.0", "-3dB", "+5 s", ".5s", ""])
@pytest.mark.parametrize(
    "expression",
    [
        "OUT.x < '200ms'",
        "'200ms' >= OUT.x",
        "OUT.x < 200",
        "OUT.x < OUT.name",
        "APP.log.x > APP.previous_log.x",
        "max(OUT.x, OUT.size) == '1Gi'",
        "sorted([[OUT[name], name] for name in OUT])[0][1] == 'x'",
        "within(OUT.x, 0, 200)",
    ],
)
def test_a_printed_value_with_an_unknown_unit_has_no_order(expression, text):
    reason = evaluate_printed(expression, x=text, size="1Gi", name="web")
    assert "print the number alone, with the unit in its name" in reason


@pytest.mark.parametrize(
    "expression",
    [
        "OUT.size > '200Mi' and OUT.size < 'max' and mib(OUT.size) == 1024 and OUT.signed < 6",
        "OUT.latency == '1200ms' and OUT.latency != '200ms' and 'ms' in OUT.latency",
        "OUT.version > 'v1.9.0' and OUT.name < 'zone'",
        "OUT.day < '2026-10-01' and OUT.empty == ''",
        "OUT.time > '2026-01-09' and OUT.time < OUT.day and OUT.clock < '10:00:00'",
        "OUT.time < '2026-01-09T10:00:00.000000002Z' and OUT.time > '2026-01-09T11:30:00+02:00'",
    ],
)
def test_other_comparisons_of_printed_values_keep_their_meaning(expression):
    printed = {"size": "1Gi", "signed": "+5", "latency": "1200ms", "version": "v1.37.1", "name": "web"}
    printed |= {"day": "2026-03-01", "clock": "09:05:00", "empty": ""}
    assert evaluate_printed(expression, time="2026-01-09T10:00:00.000000001Z", **printed) is True


def test_a_day_that_does_not_exist_has_no_order():
    assert "cannot order '2026-13-45'" in evaluate_printed("OUT.x < '2027-01-01'", x="2026-13-45")


def test_the_author_is_not_told_to_rewrite_a_printed_quantity():
    assert "print the number alone" in evaluate_printed("OUT.x < 1", x="5m")


def test_a_printed_quantity_is_not_ordered_against_another_unit():
    assert "cannot order '90s'" in evaluate_printed("OUT.x > '90s'", x="2m")


OFFSETS = st.integers(-14 * 60, 14 * 60).map(lambda minutes: timezone(timedelta(minutes=minutes)))


@given(st.datetimes(timezones=OFFSETS), st.datetimes(timezones=OFFSETS))
def test_printed_times_are_ordered_by_their_instants(first, second):
    assert evaluate_printed("OUT.a < OUT.b", a=first.isoformat(), b=second.isoformat()) is (first < second)
