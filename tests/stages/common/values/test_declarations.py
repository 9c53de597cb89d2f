"""One declaration gives the view, the name check and the rows."""

from lab.parsers.inside import Sourced
from lab.stages.common.values.declarations import Alias, Collection, Each, Field, Include, Record, locate_pod

SHARED = Record(
    [Field("phase", lambda pod: pod["phase"], lambda pod: "pods.json:3")],
    extras=[Field("priority", lambda pod: pod["priority"], lambda pod: "pods.json:4", table_order=1)],
)
POD = Record([Include(SHARED, lambda pod: pod), Alias(Field("state", lambda pod: pod["phase"]))], locate=locate_pod)
NODE = Record([Collection("pods", POD, lambda pods: pods, "pod")])
PODS = {"web": {"phase": "Running", "priority": 7}}


def list_rows(field, item=None):
    return [(value.quantity, value.value, value.source) for value in Record([field]).list_values(item)]


def test_an_extra_of_an_included_record_can_be_read_but_is_not_listed():
    pod = NODE.build_view(PODS)["pods"]["web"]
    assert list(pod) == ["phase", "state"]
    assert pod["priority"] == 7


def test_the_names_and_rows_follow_from_the_same_declaration():
    assert NODE.describe({"pod": ["web"]}) == {
        "pods": Each({"phase": None, "priority": None, "state": None}, "pod", ["web"])
    }
    rows = [(value.pod, value.quantity, value.value, value.source) for value in NODE.list_values(PODS)]
    assert rows == [("web", "phase", "Running", "pods.json:3"), ("web", "priority", 7, "pods.json:4")]
    assert [value.quantity for value in NODE.list_table_values(PODS)] == ["priority"]


def test_every_value_of_an_absent_record_is_missing():
    pod = Record([Include(SHARED, lambda pod: None)]).build_view({})
    assert pod == {"phase": None}
    assert pod["priority"] is None


def test_a_missing_value_has_no_source():
    assert list_rows(Field("answer", lambda step: None, lambda step: "3-answer.json:1")) == [("answer", None, "")]


def test_an_empty_list_is_not_a_missing_value():
    assert list_rows(Field("killed", lambda step: ())) == [("killed", "none", "")]


def test_a_mapping_has_a_row_and_a_source_per_key():
    field = Field("env", lambda container: {"LIMIT": Sourced(64, "inside.jsonl:2"), "CPUS": Sourced()})
    assert list_rows(field) == [("env LIMIT", 64, "inside.jsonl:2"), ("env CPUS", None, "")]
    assert Record([field]).build_view(None) == {"env": {"LIMIT": 64, "CPUS": None}}
