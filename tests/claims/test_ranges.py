"""A claim keeps its stored verdicts on the versions that it already covered, if only its range has changed."""

from dataclasses import replace

import pytest

from lab.claims import history, ranges
from lab.claims.language import parse_claims
from lab.core.model import Environment, Stamp, Verdict
from lab.results.importing import plan_import
from lab.results.reading import read
from lab.results.store import Store
from tests.helpers.captures import cell_of, load
from tests.helpers.git import repository  # noqa: F401

UNUSUAL = "minor in (34, 36, 37) or gate('Other', False)"


def write_claim(when, predict="len(pods) > 0"):
    return f'```yaml\nid: a\nstage: class\ntitle: A\nwhen: "{when}"\npredict: {predict}\nfalsify: len(pods) == 0\n```\n'


def measure(folder, when, extra=None):
    writer = Store(folder / "results").begin(
        cell=cell_of("v1.37.1"),
        stage="class",
        stamp=Stamp(inputs={}),
        environment=Environment(),
        run_id="run",
        quick=False,
        extra=extra or {},
        claim_digests=[claim.digest for claim in parse_claims(write_claim(when))],
    )
    for name, text in load("v1.37.1", "class").items():
        writer.save(name, text)
    return writer.seal()


def judge(attempt, folder, text):
    (folder / "CLAIM.md").write_text(text)
    (judgement,) = read(attempt, history.read(folder / "CLAIM.md")).judgements
    return judgement.verdict


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("earlier", "narrower"),
    [
        ("minor >= 35", "35 <= minor <= 37"),
        ("True", "minor == 37"),
        ("minor > 34", "version == 'v1.37.1'"),
        ("35 <= minor <= 38", "minor in (36, 37)"),
        ("minor >= 35", "minor >= 35 and minor < 60"),
        ("minor >= 35 and gate('A', True)", "minor >= 36 and gate('A', True)"),
        ("minor >= 35 and gate('A', True)", "minor >= 35 and minor < 38 and gate('A', True)"),
        ("gate('A', True)", "gate('A', True) and gate('B', True, component='kubelet')"),
    ],
)
def test_a_narrowed_or_widened_claim_keeps_its_verdict_without_git(tmp_path, earlier, narrower):
    attempt = measure(tmp_path, earlier)
    assert judge(attempt, tmp_path, write_claim(narrower)) is Verdict.HELD
    assert judge(attempt, tmp_path, write_claim(narrower, predict="len(pods) > 1")) is Verdict.UNKNOWN

    of_narrower = measure(tmp_path, narrower, {ranges.RANGES: [narrower]})
    assert judge(of_narrower, tmp_path, write_claim(earlier)) is Verdict.HELD
    assert judge(of_narrower, tmp_path, write_claim(earlier, predict="len(pods) > 1")) is Verdict.UNKNOWN


@pytest.mark.parametrize(
    ("earlier", "verdict"),
    [("minor >= 30", Verdict.HELD), ("minor == 37", Verdict.HELD), ("minor == 36", Verdict.UNKNOWN)],
)
def test_an_imported_attempt_passes_if_the_claim_covered_its_version(tmp_path, earlier, verdict):
    when = "35 <= minor <= 37"
    file = history.ClaimFile(path=tmp_path / "CLAIM.md", text="", claims=parse_claims(write_claim(when)), state="clean")
    (offer,) = plan_import([measure(tmp_path, earlier)], [], file)
    assert offer.attempt.is_counted
    assert judge(offer.attempt, tmp_path, write_claim(when)) is verdict


@pytest.mark.parametrize(
    ("earlier", "verdict"), [("35 <= minor <= 37", Verdict.HELD), ("minor <= 36", Verdict.UNKNOWN)]
)
def test_a_shifted_range_keeps_only_the_versions_that_it_covered(tmp_path, earlier, verdict):
    """The attempt has the digest in both cases, as one whose digests were recovered from Git does."""
    attempt = measure(tmp_path, earlier)
    assert judge(attempt, tmp_path, write_claim("37 <= minor <= 38")) is verdict


def test_an_attempt_knows_any_earlier_range_but_only_its_digest_counts(tmp_path):
    (tmp_path / "CLAIM.md").write_text(write_claim(UNUSUAL))
    recorded = ranges.list_ranges(history.read(tmp_path / "CLAIM.md"), "class")
    attempt = measure(tmp_path, UNUSUAL, {ranges.RANGES: recorded})
    assert judge(attempt, tmp_path, write_claim("minor == 37")) is Verdict.HELD

    wider = replace(attempt, extra={ranges.RANGES: ["True"]})
    assert judge(wider, tmp_path, write_claim("minor >= 37")) is Verdict.UNKNOWN


def test_git_knows_the_range_that_an_attempt_did_not_record(repository):
    repository.commit(write_claim(UNUSUAL), 1_000_000_000)
    attempt = measure(repository.folder, UNUSUAL)
    assert judge(attempt, repository.folder, write_claim("minor == 37")) is Verdict.HELD
