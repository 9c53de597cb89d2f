"""The opening of `lab try`, its JSON and ``--strict``, for written responses."""

import json

import pytest

from lab.core.model import Cell
from lab.manifest.read import read
from lab.tools.tryout.document import build_document
from lab.tools.tryout.objects.reading import InputObject
from lab.tools.tryout.objects.verdicts import Verdicts
from lab.tools.tryout.output import objects as output
from lab.tools.tryout.strict import list_failures
from tests.tools.tryout.objects.samples import write_object

REASON = 'spec.size: Invalid value: "3": too large'
PLACEHOLDER = 'metadata.labels: Invalid value: "${VERSION}"'


def respond(stderr="", result="judged", status=201, **spec):
    is_accepted = status in (201, 409)
    stdout = json.dumps({"spec": spec}) if status == 201 else ""
    return {"result": result, "status": status, "exit_status": int(not is_accepted), "stdout": stdout, "stderr": stderr}


ACCEPTED = respond(size=3)
REJECTED = respond(REASON, status=422)
UNDEFINED = respond("no matches for kind", "undefined", None)


def build(name, size=3, minors=()):
    [item] = read(write_object("Gauge", name, "example.com/v1", f"spec:\n  size: {size}"), f"{name}.yaml")
    return InputObject(key=name, item=item, namespace="default", minors=minors)


@pytest.fixture
def judge(capsys):
    """Return a function that takes each object's responses, oldest first. It returns the output and the document."""

    def run(objects=None, **responses):
        objects = objects or [build(name) for name in responses]
        records = {}
        for index in range(len(next(iter(responses.values())))):
            lines = [json.dumps({"pod": name, **own[index]}) + "\n" for name, own in responses.items() if own[index]]
            records[Cell(distro="upstream", version=f"v1.3{index}.0")] = "".join(lines)
        verdicts = Verdicts.read(objects, dict(reversed(records.items())), ())
        changes = verdicts.compare()
        output.show(verdicts, changes)
        document = build_document(verdicts, changes, (), list_failures(verdicts, changes, (), (), 0))
        return " ".join(capsys.readouterr().out.split()), document

    return run


def test_a_new_rejection_has_the_line_of_its_field_and_fails(judge):
    text, document = judge(a=(ACCEPTED, REJECTED), b=(ACCEPTED, REJECTED), c=(ACCEPTED, ACCEPTED))

    assert text == (
        f"From v1.30.0 to v1.31.0, 2 objects are newly rejected, of 3 objects compared. Newly rejected - {REASON} "
        f"Gauge a (a.yaml:5); also: Gauge b (b.yaml:5) {output.ABOUT_CREATING}"
    )
    assert document["strict_failures"] == ["2 objects newly rejected"]
    [entry] = document["entries"]
    assert (entry["from"], entry["to"], entry["effect"]) == ("v1.30.0", "v1.31.0", "rejected")
    assert entry["changes"][0] == {
        "name": "Gauge a",
        "file": "a.yaml",
        "line": 1,
        "field_line": 5,
        "quantity": "response",
        "a": "accepted",
        "b": f"rejected: {REASON}",
        "message": REASON,
    }


@pytest.mark.parametrize(
    ("responses", "words", "fails"),
    [
        ((REJECTED,), "The API server of v1.30.0 rejects 1 of 1 object. Rejected - spec.size", True),
        ((respond("Warning: old\n"),), "accepts 1 object. Warnings - old Gauge a", False),
        ((REJECTED, REJECTED), "Both versions reject 1. Rejected by both versions - spec.size", False),
        ((REJECTED, ACCEPTED), "1 object is newly accepted", False),
        ((REJECTED, ACCEPTED, REJECTED), "From v1.31.0 to v1.32.0, 1 object is newly rejected", True),
        ((ACCEPTED, respond("Warning: old\n", size=3)), "New warnings - old Gauge a (a.yaml:1)", False),
        ((ACCEPTED, respond(size=3, mode=1)), "no object is newly rejected or differs, of 1 compared. Defaults", False),
        ((respond(other=1), respond(other=1, size=3)), "now kept - spec.size: 3, in Gauge a (a.yaml:5)", False),
        ((ACCEPTED, respond(status=409)), "no object is newly rejected or differs, of 1 compared.", False),
        ((UNDEFINED, UNDEFINED), "no object could be compared. Not judged, because no Custom", False),
        ((UNDEFINED,), "could judge no object. Not judged", False),
        ((ACCEPTED, UNDEFINED), "Newly rejected - no matches for kind", True),
        ((ACCEPTED, respond("etcd is down", "failed", 500)), "the request to v1.31.0 failed: Gauge a", True),
    ],
)
def test_what_the_opening_says_and_whether_strict_fails(judge, responses, words, fails):
    text, document = judge(a=responses)
    assert words in text
    assert bool(document["strict_failures"]) is fails


def test_what_a_chart_changes_between_versions_is_no_change_of_kubernetes(judge):
    objects = [build("a", 1, (30,)), build("a", 2, (31,)), build("old", minors=(30,)), build("new", minors=(31,))]
    text, document = judge(objects, a=(respond(size=1), respond(size=2)), old=(ACCEPTED, None), new=(None, REJECTED))

    assert [(entry["effect"], entry["changes"][0]["name"]) for entry in document["entries"]] == [
        ("rejected", "Gauge new")
    ]
    assert "Rendered only for v1.30.0: Gauge old (old.yaml:1). Rendered only for v1.31.0: Gauge new" in text
    assert text.endswith("only their rejections and warnings are compared: Gauge a (a.yaml:1).")


@pytest.mark.parametrize(
    ("later", "entries"),
    [
        (f"{PLACEHOLDER}\n* {REASON}", [("rejected", REASON)]),
        (f"{PLACEHOLDER}, in other words", [("report", None)]),
    ],
)
def test_a_reason_of_both_versions_does_not_hide_one_about_another_field(judge, later, entries):
    responses = [respond(f'The Gauge "a" is invalid: \n* {text}\n', status=422) for text in (PLACEHOLDER, later)]
    text, document = judge(a=responses)

    assert [(entry["effect"], entry["changes"][0]["message"]) for entry in document["entries"]] == entries
    assert REASON not in text.partition("Rejected by both versions")[2]
