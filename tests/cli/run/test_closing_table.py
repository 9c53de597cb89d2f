"""What the plan, the end of a run and the summary say about stages that were measured before."""

import json
import shlex
import shutil
from decimal import Decimal

import pytest

from lab.cli.main import main
from lab.core import node_scripts
from lab.core.model import EXIT_FALSIFIED, EXIT_NODE, EXIT_OK, EXIT_RESULTS, EXIT_USAGE, NodeError
from tests.cli.conftest import CLAIM, UNFIXED_TEXTS
from tests.helpers.reference_clone import lab
from tests.helpers.text_files import edit

RUN = ["run", "--stages", "class", "--versions"]
BOTH = "v1.37.1,v1.37.2"
EFFECT = """effect: {label: Its class, show: "pods['emp-burstable'].status_class"}\nwhen:"""


@pytest.fixture
def measured(experiment, node):
    experiment.write(CLAIM.replace("when:", EFFECT))
    assert main([*RUN, BOTH]) == EXIT_OK
    return experiment.folder / "manifests/pods.yaml"


@pytest.fixture
def scripts(experiment):
    return shutil.copytree(node_scripts.FOLDER, experiment.folder / "node-scripts")


def test_one_version_again_keeps_the_other_and_shows_the_previous_value(measured, node, capfd):
    node.texts_by_version["v1.37.2"] = UNFIXED_TEXTS
    output = lab(capfd, *RUN, "v1.37.2", code=EXIT_FALSIFIED)
    both = "BestEffort (1 of 2) or Burstable (1 of 2)"
    assert f"Its class Burstable {both} * * Includes this run" in output
    assert "Its class: BestEffort on v1.37.2, was Burstable." in output
    assert f"Its class Burstable * {both} * Includes this run" in lab(capfd, *RUN, "v1.37.1", code=EXIT_OK)
    assert f"Its class Burstable {both} Verdict" in lab(capfd, "summary")


@pytest.mark.exhaustive
def test_a_previous_value_of_other_inputs_stays_out_of_the_table(measured, node, capfd):
    edit(measured, "100m", "200m")
    assert "Its class (outdated)" in lab(capfd, "summary")
    node.texts_by_version["v1.37.2"] = UNFIXED_TEXTS
    output = lab(capfd, *RUN, BOTH, code=EXIT_FALSIFIED)
    assert 'Burstable BestEffort With the previous inputs, "Its class" was Burstable on v1.37.2.' in output


def test_one_line_says_that_an_undone_edit_brought_results_back(measured, capfd):
    edit(measured, "100m", "200m")
    lab(capfd, *RUN, "v1.37.2", code=EXIT_RESULTS)
    edit(measured, "200m", "100m")
    assert "Earlier results of class fit today's files, so they replace 1 newer attempt" in lab(capfd, "summary")


def test_the_plan_gives_the_reason_for_each_stage(measured, capfd):
    edit(measured, "100m", "200m")
    lab(capfd, *RUN, "v1.37.2", code=EXIT_RESULTS)
    plan = ["plan", "--stages", "class,quota", "--versions", BOTH, "--missing"]
    assert lab(capfd, *plan).startswith(
        "v1.37.1: class (changed: manifests/pods.yaml) v1.37.1, v1.37.2: quota (not measured yet) 2 nodes"
    )
    main([*plan, "--json"])
    assert [row["state"] for row in json.loads(capfd.readouterr().out)["missing"]] == ["changed", "missing", "missing"]


@pytest.mark.exhaustive
def test_the_command_after_a_cost_limit_works(measured, node, capfd):
    node.price = Decimal(7)
    output = lab(capfd, *RUN, BOTH, "--max-cost", "0.01", code=EXIT_USAGE)
    assert node.count_nodes() == 2
    assert main(shlex.split(output.rpartition(" lab ")[2])) == EXIT_OK
    assert node.count_nodes() == 4


@pytest.mark.matrix
@pytest.mark.parametrize(("name", "code"), [("kubelet_start.sh", EXIT_RESULTS), ("k3s_start.sh", 0), ("hog.py", 0)])
def test_an_edited_script_concerns_only_the_stages_that_run_it(measured, scripts, monkeypatch, capfd, name, code):
    monkeypatch.setattr(node_scripts, "FOLDER", scripts)
    (scripts / name).write_text("# Edited.\n")
    (scripts / f".{name}.swp").write_bytes(b"\xff")
    assert (f"node-scripts/{name}" in lab(capfd, *RUN, "v1.37.2", code=code)) == bool(code)


def test_a_deleted_script_is_named_before_a_node_boots(scripts, node, monkeypatch, capfd):
    monkeypatch.setattr(node_scripts, "FOLDER", scripts)
    (scripts / "pause.py").unlink()
    assert "pause.py is missing" in lab(capfd, *RUN, BOTH, code=EXIT_USAGE)
    assert node.count_nodes() == 0


@pytest.mark.exhaustive
def test_scripts_that_the_installation_does_not_use_get_one_warning(scripts, node, capfd):
    assert "warning" not in lab(capfd, *RUN, BOTH)
    (scripts / "hog.py").write_text("# Edited.\n")
    assert lab(capfd, *RUN, BOTH).count("differ in hog.py") == lab(capfd, "summary").count("differ in hog.py") == 1


def test_the_list_of_shipped_scripts_is_current():
    shipped = node_scripts.read_scripts()
    assert set(node_scripts.SHIPPED.read_text().split()[1::2]) == shipped.keys()
    assert not node_scripts.find_edited(shipped), "see 'Change what a stage does' in contributing/stages.md"


def test_the_summary_asks_for_a_commit_before_a_new_claim_is_measured(experiment, measured, capfd):
    later = CLAIM.replace("is-burstable", "later")
    experiment.write(later, commit=False)
    assert "commit yours first" in lab(capfd, "summary")
    experiment.write(later)
    assert "commit yours first" not in lab(capfd, "summary")


def test_a_lost_repetition_says_that_the_earlier_result_counts(measured, node, capfd):
    node.fails = NodeError("no boot")
    output = lab(capfd, *RUN, "v1.37.1", code=EXIT_NODE)
    assert "still count for v1.37.1: class. To add an attempt anyway, run: lab run --versions v1.37.1" in output
