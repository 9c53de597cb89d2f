"""Stored output is parsed and judged against the current claims on every read."""

from dataclasses import replace

import pytest

from lab.claims.history import ClaimFile
from lab.core.model import Environment, Judgement, Stamp, Verdict
from lab.results.reading import read
from lab.results.store import Store
from tests.helpers.captures import ROOT, cell_of, claims, load


@pytest.fixture
def attempt(tmp_path):
    writer = Store(tmp_path).begin(
        cell=cell_of("v1.34.12"),
        stage="class",
        stamp=Stamp(inputs={"stage": "class"}),
        run_id="run",
        quick=False,
        extra={},
        environment=Environment(),
        claim_digests=[claim.digest for claim in claims()],
    )
    for name, text in load("v1.34.12", "class").items():
        writer.save(name, text)
    return writer.seal()


@pytest.mark.matrix
@pytest.mark.parametrize("state", ["clean", "dirty", "untracked", "no-git"])
def test_only_an_edited_claim_is_unknown_in_every_git_state(attempt, state):
    edited = []
    for claim in claims():
        if claim.id == "class-empty-block":
            edited.append(replace(claim, predict="True"))
        else:
            edited.append(replace(claim, title="New title"))
    file = ClaimFile(path=ROOT / "CLAIM.md", text="", claims=tuple(edited), state=state)

    verdicts = {judgement.claim: judgement.verdict for judgement in read(attempt, file).judgements}

    assert verdicts.pop("class-empty-block") == "UNKNOWN"
    assert set(verdicts.values()) == {"HELD"}
    assert {judgement.verdict for judgement in read(replace(attempt, quick=True), file).judgements} == {"HELD"}


@pytest.mark.parametrize(("is_legacy", "has_claims"), [(False, True), (True, True), (True, False)])
def test_claims_are_assumed_only_for_a_legacy_attempt_without_history(attempt, tmp_path, is_legacy, has_claims):
    file = ClaimFile(path=tmp_path / "CLAIM.md", text="", claims=claims() if has_claims else (), state="no-git")
    reading = read(replace(attempt, claim_digests=None) if is_legacy else attempt, file)

    assert reading.claims_assumed is (is_legacy and has_claims)
    assert reading.view["pods"].keys() == reading.observation.pods.keys()


@pytest.mark.parametrize(
    ("verdicts", "problem", "is_complete", "exit_code"),
    [
        (["HELD", "MISSED"], "", True, 0),
        (["HELD", "FALSIFIED"], "", True, 1),
        (["HELD", "UNKNOWN"], "", False, 3),
        (["FALSIFIED", "UNKNOWN"], "", False, 1),
        (["HELD"], "the node was lost", False, 3),
        ([], "the node was lost", False, 3),
    ],
)
def test_an_incomplete_attempt_never_exits_with_0(attempt, verdicts, problem, is_complete, exit_code):
    reading = read(attempt, ClaimFile(path=ROOT / "CLAIM.md", text="", claims=(), state="clean"))
    judgements = tuple(Judgement(claim="c", verdict=Verdict(name), reason="", claim_digest="") for name in verdicts)
    reading = replace(reading, judgements=judgements, problem=problem)

    assert (reading.is_complete, reading.exit_code) == (is_complete, exit_code)
