"""Cells, stamps and exit codes."""

import hashlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core import model
from lab.core.model import Cell, Environment, Gate, Stamp, UsageError, combine_exit_codes

NAMES = st.builds(str.__add__, st.sampled_from("AZaz"), st.text("AZaz09", max_size=8))
GATES = st.builds(Gate, name=NAMES, enabled=st.booleans(), component=st.sampled_from([None, "apiserver", "kubelet"]))
VERSIONS = st.builds(lambda minor, patch: f"v1.{minor}.{patch}", st.integers(0, 99), st.integers(0, 99))
CELLS = st.builds(
    Cell,
    distro=st.sampled_from(["upstream", "k3s"]),
    version=VERSIONS,
    gates=st.lists(GATES, max_size=3).map(tuple),
)
JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=8,
)
INPUTS = st.dictionaries(st.text(max_size=3), JSON_VALUES, max_size=4)


@pytest.mark.parametrize("text", ["", "A", "A=1", "A=false@proxy", "A=true ", "A=true,B=true"])
def test_an_invalid_gate_is_rejected(text):
    with pytest.raises(UsageError):
        Gate.parse(text)


@pytest.mark.parametrize(
    ("gates", "component", "expected"),
    [
        ([], "kubelet", None),
        (["A=false"], "kubelet", False),
        (["A=true@apiserver"], "apiserver", True),
        (["A=true@apiserver"], "kubelet", None),
        (["A=true@apiserver", "A=false@kubelet"], "kubelet", False),
    ],
)
def test_a_gate_applies_to_its_component(gates, component, expected):
    cell = Cell(distro="upstream", version="v1.37.2", gates=tuple(Gate.parse(text) for text in gates))
    assert cell.select_gates(component).get("A", True) is (True if expected is None else expected)


def test_with_change_replaces_the_version_or_a_gate():
    cell = Cell(distro="upstream", version="v1.36.5", gates=(Gate.parse("A=false"),))
    assert (
        cell.with_change("v1.37.1").with_change("A=true").with_change("B=false").name
        == "upstream-v1.37.1+A=true+B=false"
    )


@given(CELLS, CELLS)
def test_different_cells_have_different_folder_names(one, other):
    assert (one.name == other.name) == (one.as_json() == other.as_json())
    stored = json.dumps(one.as_json())
    assert Cell.from_json(json.loads(stored)).name == one.name


@pytest.mark.parametrize("text", ["", "1.36.3", "v1.36", "v2.0.0", "v1.36.x", "v1.36.3+rke2r1", "v1.36.3\n"])
def test_an_invalid_version_is_rejected(text):
    with pytest.raises(UsageError):
        _ = Cell(distro="upstream", version=text).minor


@given(INPUTS, INPUTS)
def test_stamps_differ_exactly_when_their_digests_do(one, other):
    first = Stamp(inputs=one)
    second = Stamp(inputs=other)
    assert (first.digest == second.digest) == (first.difference(second) == [])


@pytest.mark.parametrize(("one", "other"), [(1, 1.0), (1, True), (1, "1"), ([1, 2], [2, 1])])
def test_similar_values_give_different_stamps(one, other):
    assert Stamp(inputs={"a": one}).difference(Stamp(inputs={"a": other})) == ["a"]
    assert Stamp(inputs={"a": one}).digest != Stamp(inputs={"a": other}).digest


def test_the_digest_is_that_of_compact_sorted_utf_8_json():
    """Stored attempts record their digests, so this format cannot change."""
    expected = hashlib.sha256('{"a":[1,"é"],"b":true}'.encode()).hexdigest()
    assert Stamp(inputs={"b": True, "a": [1, "é"]}).digest == expected
    with pytest.raises(ValueError, match="JSON"):
        _ = Stamp(inputs={"a": float("nan")}).digest


def test_an_environment_round_trips_through_json():
    environment = Environment(must_agree={"provider": "local"}, shown={"kernel": "6.12"})
    stored = json.dumps(environment.as_json())
    assert Environment.from_json(json.loads(stored)) == environment


def test_exit_codes_match_the_documentation():
    errors = ("UsageError", "ResultsError", "NodeError", "CleanupError", "Interrupted")
    assert [getattr(model, name).exit_code for name in errors] == [2, 4, 5, 6, 130]
    assert [model.get_exit_code(verdict) for verdict in ("HELD", "MISSED", "FALSIFIED", "UNKNOWN")] == [0, 0, 1, 3]
    assert combine_exit_codes([]) == 0
    assert combine_exit_codes([0, 3]) == 3
    assert combine_exit_codes([0, 3, 1]) == 1
    assert combine_exit_codes([0, 3, 1, 5]) == 5
    assert combine_exit_codes([0, 3, 5, 130]) == 130


def test_the_gates_of_a_cell_do_not_depend_on_their_order_or_repetition():
    def make_cell(*gates):
        return Cell(distro="upstream", version="v1.37.1", gates=tuple(map(Gate.parse, gates)))

    assert make_cell("B=true", "A=false", "A=true") == make_cell("A=true", "B=true")
    for cell in (make_cell("A=true@kubelet", "A=false"), make_cell("A=false", "A=true@kubelet")):
        assert (cell.select_gates("apiserver"), cell.select_gates("kubelet")) == ({"A": False}, {"A": True})
        assert Cell.from_json(cell.as_json()) == cell
