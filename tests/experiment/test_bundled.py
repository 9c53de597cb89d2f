"""The bundled experiment, in a folder without an experiment and as an installed package."""

from dataclasses import replace
from pathlib import Path

import pytest

from lab.claims import history
from lab.core.model import UsageError
from lab.experiment.loading import find_experiment
from lab.results.earlier.migration import PriorClaims, find_prior_claims
from lab.results.store import Store
from tests.conftest import ROOT

CLAIM = (ROOT / "CLAIM.md").read_text()


def test_a_folder_without_an_experiment_uses_the_bundled_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    experiment = find_experiment(None)
    assert experiment.is_fallback
    assert experiment.results.absolute() == tmp_path / "results"
    assert "emp-burstable" in experiment.pods
    assert experiment.get_preset("article").versions
    assert not find_experiment(experiment.folder).is_fallback
    with pytest.raises(UsageError, match="it has no CLAIM"):
        find_experiment(tmp_path)


def test_the_released_claims_are_those_of_the_bundled_file():
    """After changing a claim, put its digest and the current time into lab/claims/released.toml."""
    path = ROOT / "CLAIM.md"
    assert set(history.read_released(path)) == {claim.digest for claim in history.read(path).claims}


@pytest.fixture
def bundled(tmp_path, monkeypatch) -> Path:
    """The bundled CLAIM.md outside git."""
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    monkeypatch.setattr(history, "BUNDLED", tmp_path)
    return (tmp_path / "CLAIM.md").resolve()


def test_bundled_claims_are_valid_without_git_until_they_are_edited(bundled):
    assert history.read(bundled).state == "clean"
    bundled.write_text(CLAIM.replace("0.10", "0.20"))
    assert history.read(bundled).state == "no-git"


def test_a_copy_of_the_bundled_claims_needs_git(tmp_path):
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    assert history.read(tmp_path / "CLAIM.md").state == "no-git"


def test_legacy_attempts_of_the_bundled_experiment_survive_a_reinstall(bundled):
    stored = Store(ROOT / "tests/released/0.1.0-b/results").attempts(stage="cpu")[0]
    attempt = replace(stored, files=())  # Like format 2, it has no verdict.json.
    file = history.read(bundled)
    assert find_prior_claims(attempt, file) == PriorClaims(file.select_digests("cpu", attempt.cell))
    assert not find_prior_claims(replace(attempt, started="2020-01-01T00:00:00+00:00"), file).digests
