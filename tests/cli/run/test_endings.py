"""The whole ending of a run in a terminal of 80 columns, on nodes that replay the reference."""

import re
import shutil
from pathlib import Path

import pytest
from rich.cells import cell_len

from lab.cli.main import main
from lab.terminal import console
from tests.cli.replayed_clone import Clone
from tests.conftest import ROOT
from tests.helpers.claim_blocks import CLAIM

ENDINGS = Path(__file__).with_name("endings")
PREDICTIONS = {
    "class": "pods.be.status_class == 'BestEffort'",
    "kernel": "pods.be.oom_score_adj == 1000",
    "quota": "pods.be.answer == 'refused'",
    "cpu": "ratio > 0.8",
    "eviction": "orders[0][0] == 'be'",
}


@pytest.fixture
def clone(tmp_path, node, monkeypatch, capfd):
    monkeypatch.setattr(console, "PIPED_COLUMNS", 80)
    clone = Clone(tmp_path, monkeypatch, capfd)
    clone.use_local_nodes(node)
    clone.start_afresh()
    return clone


def check_ending(clone, name, *arguments):
    """Compare the standard output of a command with its file, and return the number of lines."""
    assert main([*arguments, "--results", "results"]) == 0
    text = re.sub(r" +\n", "\n", clone.capfd.readouterr().out)
    assert text == (ENDINGS / f"{name}.txt").read_text()
    assert max(map(cell_len, text.splitlines())) <= 80
    return len(text.splitlines())


def test_the_full_run_with_a_missed_prediction_fits_one_screen(clone):
    assert check_ending(clone, "full-run", "run", "--versions", "v1.34.12,v1.37.1") <= 24


@pytest.mark.exhaustive
def test_the_summary_of_a_fresh_clone_fits_one_screen(clone):
    shutil.copytree(ROOT / "results/_reference", clone.folder / "results/_reference", dirs_exist_ok=True)
    assert check_ending(clone, "reference", "summary") <= 24


@pytest.mark.matrix
@pytest.mark.parametrize("stage", PREDICTIONS)
def test_a_stage_has_its_table_and_then_its_verdict_with_the_value(clone, stage):
    Path("CLAIM.md").write_text(CLAIM.format(name="mine", stage=stage, prediction=PREDICTIONS[stage]))
    check_ending(clone, stage, "run", "--versions", "v1.37.1", "--stage", stage, "--quick")


def test_the_summary_names_the_cause_the_pods_and_an_edited_script(clone):
    script = Path("node-scripts/pod_cgroups.py")
    script.write_text(f"{script.read_text()}# Edited.\n")
    assert main(["run", "--versions", "v1.34.12,v1.37.1", "--stage", "class"]) == 0

    summary = Path("results/summary.md").read_text()
    assert "is not nil" in summary
    assert "| emp-guaranteed " in summary
    assert "edited node scripts: `node-scripts/pod_cgroups.py`" in summary
