"""After an edit, the summary judges no claim of that stage. The values and each attempt's verdicts stay."""

import csv
import json
import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from lab.core.model import EXIT_FALSIFIED
from tests.cli.edited_clone import CASES, THRESHOLD, apply, lab, read_reports
from tests.cli.replayed_clone import Clone
from tests.helpers.reference_clone import measure

VERSION = "v1.34.12"
REASON = "changed since it was measured"
CPU_EDIT = ('requests = { cpu = "1" }', 'requests = { cpu = "900m" }')
CLASS_EDIT = ('"plr-burstable"] }\nkernel', '"plr-burstable", "evict-be"] }\nkernel')
HEADLINE = "an empty pod-level resources: {} makes a pod BestEffort"


@pytest.fixture
def clone(tmp_path, monkeypatch, capfd):
    """A clone with the reference of class, kernel and quota."""
    clone = Clone(tmp_path, monkeypatch, capfd)
    clone.start_afresh()
    return clone


@pytest.fixture
def measured(clone):
    """A clone in which the user has measured class and cpu."""
    shutil.rmtree("results/_reference")
    measure(VERSION, "class")
    measure(VERSION, "cpu")
    return clone


def read_verdicts(clone):
    _, output = clone.lab(["summary", "--json", "--junit", "junit.xml"])
    entries, _ = json.JSONDecoder().raw_decode(output)
    return entries


def read_junit():
    cases = ElementTree.parse("junit.xml").iter("testcase")
    return {case.get("name"): case[0] for case in cases}


def export(clone):
    lab(clone, "export", "values.csv")
    return list(csv.DictReader(Path("values.csv").read_text().splitlines()))


def test_only_the_claims_of_the_edited_stage_are_unknown_until_the_edit_is_undone(measured):
    before = read_verdicts(measured)
    original = Path(CASES).read_text()
    apply([CLASS_EDIT])

    after = read_verdicts(measured)

    assert {entry["outcome"] for entry in before if entry["stage"] == "class"} == {"HELD"}
    unknown = {"outcome": "UNKNOWN", "reason": f"{REASON}: manifest/evict-be, stages/class.pods"}
    for old, new in zip(before, after, strict=True):
        assert new == (old | unknown if old["stage"] == "class" else old)
    cases = read_junit()
    assert [cases[name].tag for name in ("class-empty-block", "cpu-starved")] == ["error", "system-out"]
    assert f"UNKNOWN: {REASON}" in cases["class-empty-block"].text
    Path(CASES).write_text(original)
    assert read_verdicts(measured) == before


def test_no_report_is_headed_by_an_outdated_claim(measured):
    assert [HEADLINE in text for text in read_reports(measured)] == [True] * 3
    apply([THRESHOLD])

    texts = read_reports(measured)

    for text in texts:
        assert REASON in text
        assert "4 claims: 0 held, none falsified, 4 unknown" in text
        assert "Not judged, because an input has changed: class and cpu on v1.34.12" in text
        assert "QoS class (should be Guaranteed) (outdated)" in text
        assert [part for part in (HEADLINE, "gets only", "was reproduced", "The cause:") if part in text] == []


def test_judge_keeps_the_verdict_of_the_attempt(measured):
    apply([CLASS_EDIT])
    output = lab(measured, "judge")
    assert output.count(f"HELD upstream-{VERSION}/class/") == 3
    assert "3 unknown" in Path("results/summary.md").read_text()


def test_the_check_notices_the_edit(measured):
    lab(measured, "summary")
    apply([CPU_EDIT])
    assert "inputs have changed" in lab(measured, "summary", "--check", code=EXIT_FALSIFIED)


def test_a_replaced_attempt_is_compared_with_the_own_verdict_of_its_successor(measured):
    measure(VERSION, "class", started="2026-12-31T00:00:00.000+00:00", run_id="earlier", inputs={"collect_version": 0})
    apply([CLASS_EDIT])
    lab(measured, "summary")
    summary = Path("results/summary.md").read_text()
    assert "replaced by a newer attempt" in summary
    assert "now UNKNOWN" not in summary


def test_the_export_keeps_the_values_and_marks_them(measured):
    before = export(measured)
    apply([CPU_EDIT])

    after = export(measured)

    assert "outdated" not in before[0]
    assert after == [row | {"outdated": str(row["stage"] == "cpu").lower()} for row in before]


def test_an_outdated_reference_is_unknown_but_fails_no_test(clone):
    apply([THRESHOLD])

    verdicts = read_verdicts(clone)

    assert {(entry["outcome"], entry["reference"]) for entry in verdicts} == {("UNKNOWN", True)}
    assert {child.tag for child in read_junit().values()} == {"skipped"}
