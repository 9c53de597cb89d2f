"""The results that come with the lab never replace, hide or block those of the user."""

import json
import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from lab.claims import history
from lab.cli.main import main
from lab.core.model import EXIT_NODE, EXIT_OK, EXIT_RESULTS, EXIT_USAGE
from lab.experiment.templates import TEMPLATES
from lab.report.junit import REFERENCE_NOTE
from lab.results.reference import IMPORTED
from tests.cli.class_runs import RUN, fail_to_install
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.helpers.reference_clone import LATER, clone, lab, measure  # noqa: F401

BEFORE_THE_RELEASE = "2026-12-01T00:00:00.000+00:00"


def test_a_fresh_clone_has_a_summary_that_says_whose_it_is(clone, capfd):
    assert lab(capfd, "summary").startswith("Reference results that come with the lab")
    assert "Reference results that come with the lab" in (clone / "results/summary.md").read_text()
    assert "v1.37.1 (reference)" in lab(capfd, "diff", "1.36", "1.37", "-o", "markdown")


@pytest.mark.matrix
@pytest.mark.parametrize("engine", ["user-mode", "kvm"])
@pytest.mark.parametrize("started", [BEFORE_THE_RELEASE, LATER])
def test_the_users_falsified_claims_come_first(clone, capfd, engine, started):
    measure("v1.34.12", engine=engine, started=started, refutes=True)
    measure("v1.37.1", engine=engine, started=started)

    user_section, _, reference = lab(capfd, "summary").partition("Reference results")
    assert "none falsified" not in user_section
    assert "1.35" not in user_section
    assert "none falsified" in reference
    answer = lab(capfd, "diff", "1.34", "1.37", "--json")
    classes = [row["a"] for row in json.loads(answer)["values"] if row["pod"] == "emp-burstable"]
    assert ["Burstable"] in classes
    assert f"Measured on 1 {'December 2026' if started < LATER else 'January 2027'} on local nodes ({engine}," in answer


@pytest.mark.exhaustive
def test_the_reference_fills_marked_columns_after_the_users(clone, capfd):
    measure("v1.37.1")
    lab(capfd, "summary", "--html", "page.html")

    header = next(
        line for line in (clone / "results/summary.md").read_text().splitlines() if line.startswith("| A pod with")
    )
    columns = [name.strip() for name in header.split("|")[2:-1]]
    others = ("v1.34.12", "v1.35.12", "v1.36.5", "v1.38.0-rc.0")
    assert columns == ["v1.37.1", *(f"{version} (reference)" for version in others)]
    assert "<th>v1.37.1</th><th>v1.34.12 (reference)</th>" in (clone / "page.html").read_text()


@pytest.mark.exhaustive
def test_a_diff_marks_the_stage_that_the_user_did_not_measure(clone, capfd):
    measure("v1.36.5")
    measure("v1.37.1")
    lines = lab(capfd, "diff", "1.36", "1.37", "-o", "markdown")
    assert "❌ BestEffort |" in lines
    assert "❌ 10.8% (reference) |" in lines
    assert "From v1.36.5 to v1.37.1, 2 pods get another class." in lines
    assert "In all: 1 better, nothing worse;" in lines
    assert "more involve the reference" in lines


@pytest.mark.exhaustive
def test_a_diff_prefers_an_environment_in_which_the_user_measured_both(clone, capfd):
    measure("v1.36.5", engine="kvm", started=BEFORE_THE_RELEASE)
    measure("v1.37.1", engine="kvm", started=BEFORE_THE_RELEASE)
    measure("v1.37.1")
    shown, _, other = lab(capfd, "diff", "1.36", "1.37").partition("Not shown here")
    assert "kvm" in shown
    assert "user-mode" not in shown
    assert "user-mode" in other


@pytest.mark.exhaustive
def test_a_diff_of_a_whole_folder_names_each_kind_of_node_that_it_leaves_out(clone, capfd):
    measure("v1.37.1", engine="kvm", started=BEFORE_THE_RELEASE, run_id="earlier")
    measure("v1.37.1")
    shutil.copy(ROOT / "results/published.toml", clone / "results")
    _, _, other = lab(capfd, "diff", "results/published.toml", "results").partition("Not shown here")
    assert "kvm" in other
    assert other.endswith("lab diff results/published.toml results:earlier")
    assert "kvm" in lab(capfd, "diff", "results/published.toml", "results:earlier")


@pytest.mark.exhaustive
def test_other_repetitions_set_the_reference_aside_but_not_the_users_own(clone, capfd):
    measure("v1.37.1", "cpu", inputs={"param/pairs": 1})
    assert "attempts of the reference" not in lab(capfd, "summary")
    assert "(reference)" not in (clone / "results/summary.md").read_text()

    measure("v1.34.12", "cpu")
    assert "cannot share a table" in lab(capfd, "summary", code=EXIT_RESULTS)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("folder", "file"),
    [("results/_reference", "raw/pods.json"), ("results/_reference", "stamp.json"), ("results", "raw/pods.json")],
)
def test_a_damaged_reference_is_named_and_left_out(clone, capfd, folder, file):
    cell = Path("results/_reference/upstream-v1.36.5").rename(f"{folder}/upstream-v1.36.5")
    next(cell.glob(f"class/*/{file}")).write_text("{}")
    assert "ignoring an attempt of the reference" in lab(capfd, "summary")
    assert "v1.36.5/class" not in lab(capfd, "judge", "--dry-run").partition("warning")[0]


def test_add_says_what_became_of_every_attempt(clone, capfd):
    shutil.copytree(measure("v1.35.12").path.parents[1], "other/upstream-v1.35.12")
    measure("v1.37.1", results="other")
    measure("v1.36.5", results="other", claim_digests=[])

    output = lab(capfd, "summary", "--add", "other")

    assert "--add: 2 attempts added, 1 already here, 0 not counted." in output
    assert "the claim was written in this form after the measurement" in output
    assert "0 attempts added, 3 already here, 0 not counted." in lab(capfd, "summary", "--add", "other")


@pytest.mark.exhaustive
@pytest.mark.parametrize("inputs", [{}, {"collect_version": 0}], ids=["same release", "other release"])
def test_add_says_what_it_replaces_and_what_no_table_shows(clone, capfd, inputs):
    measure("v1.36.5", started=BEFORE_THE_RELEASE, inputs=inputs)
    measure("v1.37.1")
    measure("v1.36.5", results="other")
    measure("v1.37.1", results="other", started=BEFORE_THE_RELEASE, inputs=inputs)

    output = lab(capfd, "summary", "--add", "other")

    assert ("1 attempt of yours replaced by a newer one" in output) == bool(inputs)
    assert ("1 added attempt with other inputs or nodes than yours, and in no table" in output) == bool(inputs)
    assert ("held in 2 of 2" in (clone / "results/summary.md").read_text()) != bool(inputs)


@pytest.mark.exhaustive
def test_junit_marks_every_test_of_the_reference(clone, capfd):
    with (clone / "manifests/cases.toml").open("a") as cases:
        cases.write("\n[kubelet]\nmaxPods = 7\n")
    lab(capfd, "summary", "--junit", "claims.xml")

    report = ElementTree.parse(clone / "claims.xml")
    assert {case[0].tag for case in report.iter("testcase")} == {"skipped"}
    messages = [result.get("message") for result in report.iter("skipped")]
    assert all(REFERENCE_NOTE in message or message.startswith("not ") for message in messages)
    outdated = report.find(".//testcase[@name='inputs are current']/skipped")
    assert REFERENCE_NOTE in outdated.get("message")


@pytest.mark.matrix
@pytest.mark.parametrize("refutes", [False, True])
def test_only_the_users_attempts_can_fail_a_junit_report(clone, capfd, refutes):
    claim = "id: mine\nstage: class\ntitle: Mine\nwhen: minor > 0\npredict: minor > 0\nfalsify: minor < 0"
    with (clone / "CLAIM.md").open("a") as file:
        file.write(f"\n```yaml\n{claim}\n```\n")
    digests = [claim.digest for claim in history.read(clone / "CLAIM.md").claims]
    measure("v1.34.12", claim_digests=digests, refutes=refutes)

    lab(capfd, "summary", "--junit", "claims.xml")

    report = ElementTree.parse(clone / "claims.xml")
    suites = report.iter("testsuite")
    failed = [suite.get("name") for suite in suites if (suite.get("failures"), suite.get("errors")) != ("0", "0")]
    assert failed == (["upstream-v1.34.12"] if refutes else [])
    assert len(report.findall(".//testcase[@name='mine']/skipped")) == 5


def list_owners(capfd, *flags):
    capfd.readouterr()
    assert main(["summary", "--json", *flags]) == EXIT_OK
    return {(verdict["run"] == "mine", verdict["reference"]) for verdict in json.loads(capfd.readouterr().out)}


@pytest.mark.exhaustive
def test_a_copy_of_the_reference_is_not_the_users(clone, capfd):
    shutil.copytree("results/_reference", "baseline")
    assert list_owners(capfd, ".", "--results", "baseline") == {(False, True)}
    assert list_owners(capfd, ".", "--results", "new", "--add", "baseline") == {(False, True)}
    assert not any(IMPORTED in stamp.read_text() for stamp in clone.glob("new/*/*/*/stamp.json"))


@pytest.mark.exhaustive
def test_a_users_run_in_the_references_folder_is_theirs(clone, capfd):
    user_attempt = measure("v1.37.1", results="results/_reference")
    assert list_owners(capfd) == {(True, False), (False, True)}

    (user_attempt.path / "raw/pods.json").write_text("{}")
    assert "changed since it was stored" in lab(capfd, "summary", code=EXIT_RESULTS)


def test_an_import_that_an_earlier_release_marked_stays_of_the_reference(clone, capfd):
    marked = measure("v1.37.1", results="old", is_reference=True)
    assert json.loads((marked.path / "stamp.json").read_text())["copy_of_shipped"] is True
    assert list_owners(capfd, "--add", "old") == {(True, True), (False, True)}


@pytest.mark.exhaustive
def test_the_retry_does_not_fill_a_failed_version_from_the_reference(experiment, node, capfd):
    both = [*RUN, "--versions", "v1.37.2"]
    assert main([*both, "--results", "measured"]) == EXIT_OK
    bundled_results.ship(Path("measured"), Path("results"))
    fail_to_install(node, "v1.37.2")

    assert "--missing" in lab(capfd, *both, code=EXIT_NODE).partition("Next:")[2]
    assert lab(capfd, *both, "--missing", "--dry-run").startswith("v1.37.2: class (not measured yet)")


@pytest.mark.matrix
@pytest.mark.parametrize("version", ["v1.37.1", "v1.36.5"], ids=["in its place", "beside it"])
def test_a_refused_add_changes_nothing(clone, capfd, version):
    measure("v1.37.1", started=BEFORE_THE_RELEASE)
    measure("v1.37.1", "cpu", results="harmless")
    measure(version, results="other", inputs={"manifest/emp-burstable": "edited"})
    before = sorted(clone.rglob("*"))

    output = lab(capfd, "summary", "--add", "harmless", "--add", "other", code=EXIT_RESULTS)

    assert "changed nothing" in output
    assert {"v1.37.1": "manifest/emp-burstable", "v1.36.5": "manifests/cases.toml"}[version] in output
    assert sorted(clone.rglob("*")) == before


@pytest.mark.exhaustive
def test_an_edited_shared_template_makes_another_experiments_attempt_outdated(experiment, node, capfd, monkeypatch):
    shared = Path(shutil.copytree(TEMPLATES, experiment.folder.parent / "shared"))
    monkeypatch.setattr("lab.experiment.templates.TEMPLATES", shared)
    (experiment.folder / "manifests/pods.yaml").unlink()
    (experiment.folder / "manifests/cases.toml").write_text('[cases.emp-burstable]\nrequests = { cpu = "100m" }\n')
    assert main(RUN) == EXIT_OK
    assert "changed since" not in lab(capfd, "summary")

    template = shared / "pod.yaml.j2"
    template.write_text(template.read_text().replace("if requests is not none or limits is not none", "if false"))

    assert "changed since class was measured: critical, emp-burstable" in lab(capfd, "summary")
    assert main([*RUN, "--missing"]) == EXIT_OK
    assert node.count_nodes() == 2


@pytest.mark.exhaustive
def test_the_warning_about_an_edited_pod_fits_a_narrow_terminal_as_the_tutorial_shows_it(clone, node, capfd):
    main(["run", "--versions", "v1.34.12", "--stages", "class"])
    cases = clone / "manifests/cases.toml"
    cases.write_text(cases.read_text().replace('cpu = "200m"', 'cpu = "400m"'))
    capfd.readouterr()

    assert main(["plan", "--versions", "v1.37.1", "--stages", "class"]) == EXIT_OK

    warning = capfd.readouterr().err
    assert warning.startswith("warning: class of v1.34.12 had other inputs")
    assert max(map(len, warning.splitlines())) <= 80
    tutorial = (ROOT / "docs/tutorial.md").read_text().replace("class, kernel of", "class of")
    assert " ".join(warning.split()) in " ".join(tutorial.split())


@pytest.mark.parametrize(
    "arguments", [["summary", "--check"], ["summary", "--add", "other"], ["run", "--versions", "v1.37.1"]], ids=str
)
def test_no_command_stores_anything_in_the_reference(clone, node, capfd, arguments):
    measure("v1.37.1", results="other")
    before = sorted(clone.rglob("*"))

    output = lab(capfd, *arguments, "--results", "results/_reference", code=EXIT_USAGE)

    assert "writes nothing to its reference" in output
    assert sorted(clone.rglob("*")) == before
