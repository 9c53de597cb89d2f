"""`make test` and CI together run every case, and `make test` starts no more nodes than it has slots."""

import threading
from types import SimpleNamespace

import pytest

from tests.helpers import selection


def build_item(path, case="", name="test", **marks):
    def find_mark(wanted):
        return SimpleNamespace(args=marks[wanted]) if wanted in marks else None

    return SimpleNamespace(
        path=path, originalname=name, callspec=SimpleNamespace(id=case), get_closest_marker=find_mark
    )


@pytest.mark.parametrize(("named", "further"), [((), "bc"), (("b",), "ac"), (("gone",), "bc")])
def test_every_matrix_keeps_a_case(named, further):
    items = [build_item(path, case, matrix=named) for path in ("one", "two") for case in "abc"]
    items += [build_item("one", case, "plain") for case in "de"]
    assert "".join(item.callspec.id for item in selection.list_further_cases(items)) == 2 * further


def test_files_with_nodes_are_apart_and_none_is_lost():
    items = [build_item("alone", node=(), scenario=(), alone=()), build_item("n1", node=()), build_item("n2", node=())]
    items += [build_item(path) for path in "abcd"]
    items.append(build_item("scenario", node=(), scenario=()))
    assert " ".join(item.path for item in selection.order_files(items)) == "scenario n1 a b n2 c d alone"


def test_a_file_waits_while_all_slots_are_taken(tmp_path, monkeypatch):
    has_waited = threading.Event()
    monkeypatch.setattr(selection, "time", SimpleNamespace(sleep=lambda seconds: has_waited.set()))
    order = []

    def use_slot():
        with selection.hold_slot(tmp_path, 2):
            order.append("third")

    third = threading.Thread(target=use_slot)
    with selection.hold_slot(tmp_path, 2), selection.hold_slot(tmp_path, 2):
        has_waited.clear()
        third.start()
        assert has_waited.wait(60)
        order.append("released")
    third.join()
    assert order == ["released", "third"]


@pytest.mark.parametrize(("marks", "is_shared"), [({}, True), ({"alone": ()}, False)])
def test_one_test_that_runs_alone_keeps_the_machine_for_its_whole_file(tmp_path, marks, is_shared):
    has_started = threading.Event()

    def run_other_file():
        with selection.take_turn([build_item("other")], tmp_path, 1):
            has_started.set()

    other = threading.Thread(target=run_other_file)
    with selection.take_turn([build_item("file"), build_item("file", **marks)], tmp_path, 1):
        other.start()
        assert has_started.wait(60 if is_shared else 0.2) == is_shared
    other.join()
    assert has_started.is_set()
