"""Stored output is parsed and judged against the current claims on every read."""

from __future__ import annotations

from dataclasses import replace

import pytest

from lab.claims.history import ClaimFile
from lab.core.model import Environment, Stamp
from lab.results.reading import read
from lab.results.store import Store
from tests.captures_helper import ROOT, cell_of, claims, load


@pytest.fixture
def attempt(tmp_path):
    writer = Store(tmp_path).begin(
        cell=cell_of("v1.34.12"), stage="class", stamp=Stamp(inputs={"stage": "class"}), run_id="run", quick=False,
        extra={}, environment=Environment(), claim_digests=[claim.digest for claim in claims()],
    )  # fmt: skip
    for name, text in load("v1.34.12", "class").items():
        writer.save(name, text)
    return writer.seal()


@pytest.mark.parametrize("state", ["clean", "dirty", "untracked", "no-git"])
def test_only_an_edited_claim_is_unknown_in_every_git_state(attempt, state):
    edited = tuple(
        replace(claim, predict="True") if claim.id == "class-empty-block" else replace(claim, title="New title")
        for claim in claims()
    )
    file = ClaimFile(path=ROOT / "CLAIM.md", text="", claims=edited, state=state)

    outcomes = {verdict.claim: verdict.outcome for verdict in read(attempt, file).verdicts}

    assert outcomes.pop("class-empty-block") == "UNKNOWN"
    assert set(outcomes.values()) == {"HELD"}
    assert {verdict.outcome for verdict in read(replace(attempt, quick=True), file).verdicts} == {"HELD"}
