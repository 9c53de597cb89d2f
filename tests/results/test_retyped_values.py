"""Attempts of releases that sent other values than the user wrote. The stored hashes are those of release 0.19.0."""

import json
import shutil

import pytest

from lab.results.earlier.revisions import REVISION, SOURCES
from lab.results.identity.stored import identify, list_changes
from lab.stages import by_name
from tests.conftest import ROOT
from tests.results.test_identity import NEW, OLD, make_lab, measure  # noqa: F401

# ruff: noqa: F811
FOLDER = ROOT / "tests/data/retyped"
CASES = (FOLDER / "manifests/cases.toml").read_text()
HASHES = json.loads((FOLDER / "hashes-0.19.0.json").read_text())
UNRELATED = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: unrelated}\ndata: {sign: =}\n"
"""Release 0.19.0 could not read this file."""


@pytest.fixture
def lab(make_lab, tmp_path):
    shutil.copytree(FOLDER, tmp_path, dirs_exist_ok=True)
    return make_lab(CASES)


def measure_then(lab, stage, revision=15, **changes):
    extra = {SOURCES: lab.experiment.source_digest, REVISION: revision}
    return measure(lab, OLD, stage=by_name[stage], extra=extra, **changes)


def is_affected(attempt, lab):
    return "values" in [change.name for change in identify(attempt, lab.experiment).missed_changes]


@pytest.mark.parametrize("has_new_file", [False, True])
@pytest.mark.parametrize("revision", [12, 15])
@pytest.mark.parametrize("stage", HASHES)
def test_an_affected_attempt_is_set_apart_and_is_not_edited(lab, make_lab, tmp_path, stage, revision, has_new_file):
    old = measure_then(lab, stage, revision, inputs=HASHES[stage])
    if has_new_file:
        (tmp_path / "manifests/new.yaml").write_text(UNRELATED)
        lab = make_lab(CASES)
    new = measure(lab, NEW, stage=by_name[stage], day=2)

    assert list_changes(old, lab.experiment) == ()
    assert not identify(old, lab.experiment).is_edited
    assert is_affected(old, lab) == (stage != "kernel")
    if stage != "kernel":
        assert identify(old, lab.experiment).stamp != identify(new, lab.experiment).stamp


def test_ordinary_values_keep_their_hashes(lab):
    assert HASHES["kernel"].items() <= by_name["kernel"].hash_inputs(lab.experiment).items()


def test_an_edit_of_an_affected_manifest_is_still_an_edit(lab, make_lab, tmp_path):
    old = measure_then(lab, "class", inputs=HASHES["class"])
    file = tmp_path / "manifests/app.yaml"
    file.write_text(file.read_text().replace('"Y"', '"N"'))
    assert list_changes(old, make_lab(CASES).experiment) == ("manifest/quoted",)


def test_a_value_that_was_added_later_does_not_affect_an_attempt(lab, make_lab, tmp_path):
    old = measure_then(lab, "kernel", inputs=HASHES["kernel"])
    file = tmp_path / "manifests/app.yaml"
    file.write_text(file.read_text().replace('"1.0"', '"Y"'))
    assert not is_affected(old, make_lab(CASES))


@pytest.mark.parametrize(("value", "expected"), [('"Y"', True), ("12:30", True), ("2026-03-01", True), ("a", False)])
def test_a_template_keeps_its_hash_but_was_read_differently(make_lab, tmp_path, value, expected):
    template = (ROOT / "manifests/pod.yaml.j2").read_text()
    (tmp_path / "manifests/pod.yaml.j2").write_text(template.replace("{lab: pod}", f"{{lab: pod, own: {value}}}"))
    lab = make_lab()
    assert is_affected(measure_then(lab, "class"), lab) == expected


def test_a_later_edit_of_a_template_does_not_affect_an_attempt(make_lab, tmp_path):
    old = measure_then(make_lab(), "class")
    template = (ROOT / "manifests/pod.yaml.j2").read_text()
    (tmp_path / "manifests/pod.yaml.j2").write_text(template.replace("{lab: pod}", '{lab: pod, own: "Y"}'))
    assert not is_affected(old, make_lab())


@pytest.mark.parametrize(("body", "expected"), [("data: {a: 12:30}", True), ('data: {a: "Y", b: 1.0}', False)])
def test_the_text_of_a_patch_was_read_differently(make_lab, body, expected):
    lab = make_lab(f"[cases.web]\n[[steps]]\nname = 'a'\npatch = {{ object = 'cm/a', body = '{body}' }}\n")
    old = measure_then(lab, "steps", raw={"plan.json": json.dumps({"steps": lab.experiment.step_tables})})
    assert is_affected(old, lab) == expected


@pytest.mark.parametrize("file", ["problem.txt", "1-answer.json"])
def test_an_attempt_that_failed_on_an_emoji(make_lab, file):
    lab = make_lab()
    problem = "error decoding patch: error converting YAML to JSON: yaml: found invalid Unicode character escape code"
    assert is_affected(measure_then(lab, "class", raw={file: problem}), lab)
