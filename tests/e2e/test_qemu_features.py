"""Stages and the search for a limit on Debian's kernel. Tests with the ``engine`` fixture cover the other features."""

import pytest

from lab.claims import history
from lab.results.reading import read
from tests.conftest import ROOT
from tests.e2e.qemu_runs import STAGES, attempts, run_lab  # noqa: F401

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("stage", STAGES)
def test_the_claims_of_a_stage_hold(attempts, stage):
    judgements = read(attempts[stage], history.read(ROOT / "CLAIM.md")).judgements
    assert {judgement.verdict for judgement in judgements} == {"HELD"}, judgements
    assert "root=/dev/vda" in attempts[stage].raw()["node-facts.txt"]
