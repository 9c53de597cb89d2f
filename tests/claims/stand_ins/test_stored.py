"""A stored verdict that rests on a stand-in is UNKNOWN in every report.

Release 0.2.0-d measured the attempt, before substitutions declared anything.
"""

import json
import shutil

import pytest

from lab.claims import history
from lab.cli.main import main
from lab.core.model import EXIT_UNKNOWN
from lab.experiment.loading import read_experiment
from lab.results.reading import read_all
from lab.results.store import Store
from lab.runner.claim_check import list_warnings
from tests.conftest import ROOT


@pytest.fixture
def folder(tmp_path):
    return shutil.copytree(ROOT / "tests/data/captures/substituted", tmp_path / "experiment")


def read_attempt(folder):
    claims = history.read(folder / "CLAIM.md")
    (reading,) = read_all(Store(folder / "results").attempts(), claims, read_experiment(folder))
    return reading


def test_every_report_has_the_reason_of_the_plan(folder, tmp_path, capfd):
    planned = list_warnings(history.read(folder / "CLAIM.md").claims, read_experiment(folder))
    junit = tmp_path / "junit.xml"

    assert main(["summary", str(folder), "--json", "--junit", str(junit)]) == 0
    judgements = json.loads(capfd.readouterr().out)

    outcomes = {item["claim"]: item["outcome"] for item in judgements}
    assert outcomes == {"exits-on-sigterm": "UNKNOWN", "not-restarted": "UNKNOWN", "best-effort": "HELD"}
    doubted = [judgement for judgement in read_attempt(folder).judgements if judgement.stand_in]
    assert [f"claim {item.claim} will probably be UNKNOWN: {item.stand_in}" for item in doubted] == planned
    assert junit.read_text().count("<error") == len(doubted)
    for judgement in doubted:
        assert judgement.stand_in in junit.read_text()
        assert judgement.stand_in in (folder / "results/summary.md").read_text().replace("\\", "")


def rewrite_claim(folder, old, new):
    path = folder / "CLAIM.md"
    path.write_text(path.read_text().replace(old, new))


def test_the_attempt_does_not_pass_and_gives_no_headline(folder):
    rewrite_claim(folder, "- id: not-restarted\n", "- id: not-restarted\n  headline: Nothing restarts\n")

    assert read_attempt(folder).exit_code == EXIT_UNKNOWN
    assert main(["summary", str(folder)]) == 0
    summary = (folder / "results/summary.md").read_text()
    assert "Nothing restarts" not in summary
    assert "0 (stand-in)" in summary


@pytest.mark.parametrize(
    ("line", "is_ended"),
    [("", False), ("[cases.server]\nlabel = 'A'", False), ("[cases.unhealthy]\nbusy = 0", True)],
)
def test_an_attempt_is_repeated_once_the_files_end_its_doubt(folder, line, is_ended):
    with (folder / "manifests/cases.toml").open("a") as file:
        file.write(f"\n{line}\n")

    reading = read_attempt(folder)

    assert [judgement.claim for judgement in reading.judgements if not judgement.counts] == ["not-restarted"] * is_ended
    # The attempt was measured without that assumption.
    assert sum(bool(judgement.stand_in) for judgement in reading.judgements) == 2
