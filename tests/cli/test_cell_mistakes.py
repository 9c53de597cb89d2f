"""Mistakes in the versions and feature gates of a run get the help that fits the folder."""

from dataclasses import replace

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_USAGE
from lab.results.store import Store
from tests.conftest import ROOT

GATE = "PodLevelResourcesFixKubeletQOSClass"
MISSPELT = GATE.replace("QOS", "Qos")


@pytest.fixture
def refuse(capfd, monkeypatch):
    monkeypatch.chdir(ROOT)

    def run(*arguments):
        assert main([*arguments, "--provider", "local"]) == EXIT_USAGE
        return " ".join(capfd.readouterr().err.split())

    return run


@pytest.mark.parametrize("flag", [f"--gate={MISSPELT}=false", f"--gate-leg=v1.37.1:{MISSPELT}=false"])
def test_a_gate_in_another_case_gets_the_spelling_of_the_claims(refuse, flag):
    assert f"did you mean {GATE}, as in CLAIM.md?" in refuse("plan", "--versions", "v1.37.1", flag)


@pytest.mark.parametrize("flag", ["--missing", "--stage=cpu"])
def test_without_versions_the_error_names_those_of_the_user(refuse, tmp_path, flag):
    arguments = ("run", flag, "--results", str(tmp_path))
    attempts = {attempt.cell.label: attempt for attempt in Store(ROOT / "results/_reference").attempts(stage="class")}
    reference = attempts["v1.36.5"]
    Store(tmp_path).adopt(reference, reference.run_id)
    assert "for example: --versions" in refuse(*arguments)

    for label, distro, suffix in [
        ("v1.37.1", "upstream", ""),
        ("v1.37.1", "k3s", "+k3s1"),
        ("v1.34.12", "k3s", "+k3s1"),
    ]:
        cell = replace(attempts[label].cell, distro=distro, version=label + suffix)
        Store(tmp_path).adopt(replace(attempts[label], cell=cell, is_reference=False), "mine")
    assert refuse(*arguments).endswith("add --versions v1.34.12,v1.37.1")
