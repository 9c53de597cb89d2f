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


@pytest.mark.parametrize(
    ("slots", "with_nodes"), [(1, ["n1 n1 n2 n3"]), (2, ["n1 n1 n3", "n2"]), (4, ["n1 n1", "n2", "n3"])]
)
def test_files_with_nodes_share_a_group_for_each_slot_and_none_is_lost(slots, with_nodes):
    items = [build_item("alone", node=(), alone=())]
    items += [build_item(path) for path in ("a", "a", "b", "n1")]
    items += [build_item(path, node=()) for path in ("n1", "n2", "n3")]
    items.append(build_item("scenario", node=(), scenario=()))
    groups = [" ".join(item.path for item in group) for group in selection.group_files(items, slots)]
    assert groups == [*with_nodes, "scenario", "a a", "b", "alone"]


@pytest.mark.parametrize(("marks", "is_shared"), [({}, True), ({"alone": ()}, False)])
def test_one_test_that_runs_alone_keeps_the_machine_for_its_whole_file(tmp_path, marks, is_shared):
    has_started = threading.Event()

    def run_other_file():
        with selection.take_turn([build_item("other")], tmp_path / "lock"):
            has_started.set()

    other = threading.Thread(target=run_other_file)
    with selection.take_turn([build_item("file"), build_item("file", **marks)], tmp_path / "lock"):
        other.start()
        assert has_started.wait(60 if is_shared else 0.2) == is_shared
    other.join()
    assert has_started.is_set()
