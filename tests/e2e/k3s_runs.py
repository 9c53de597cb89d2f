"""Fixtures for whole runs with the fake k3s from a simulated Mac."""

import pytest

from lab.claims import history
from lab.kubernetes.binaries.releases import Releases
from lab.results.reading import read_all
from lab.results.store import Store
from tests.conftest import ROOT
from tests.e2e.machines import publish_fake_k3s
from tests.helpers.platforms import run_lab

pytestmark = [pytest.mark.e2e, pytest.mark.alone]
AFFECTED = "v1.34.12"
FIXED = "v1.37.1"


@pytest.fixture(scope="module")
def releases(cache, artifacts):
    return Releases(cache=cache, artifacts=artifacts, progress=print)


@pytest.fixture(scope="module")
def k3s_artifacts(tmp_path_factory):
    return publish_fake_k3s(tmp_path_factory.mktemp("artifacts"), AFFECTED, FIXED)


@pytest.fixture
def run(cache, k3s_artifacts, tmp_path, monkeypatch):
    """A function that runs `lab run` with these arguments, checks its exit code, and returns the judged attempts."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("HOME", str(tmp_path))

    def run_and_read(*args, code=0):
        run_lab("mac", "run", "--artifacts", k3s_artifacts, "--results", tmp_path / "results", *args, code=code)
        attempts = Store(tmp_path / "results").attempts(quick="--quick" in args)
        assert {attempt.environment.must_agree["control_plane"] for attempt in attempts} == {"in the k3s process"}
        assert all(attempt.exclusion_reasons and not attempt.is_counted for attempt in attempts)
        return read_all(attempts, history.read(ROOT / "CLAIM.md"))

    return run_and_read


def collect_verdicts(readings, version):
    return {
        judgement.claim: judgement.verdict
        for reading in readings
        if reading.cell.version.startswith(version)
        for judgement in reading.judgements
    }
