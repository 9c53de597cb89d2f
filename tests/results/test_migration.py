"""Real attempts of formats 1 and 2 under different git histories."""

import json
import re
import shutil

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_RESULTS
from lab.nodes.host import compute_sha256
from lab.results.store import Store
from tests.conftest import ROOT
from tests.helpers.stored_files import copy_unpacked

RELEASED = ROOT / "tests/released"
CLAIMS = (RELEASED / "0.2.0-a/CLAIM.md").read_text()
EDITED = re.sub(r"(?m)^([ -]*id: )", r"\1new-", CLAIMS)
BEFORE = 1_000_000_000
AFTER = 4_000_000_000


@pytest.fixture
def legacy(repository, monkeypatch):
    """Format 2 attempts in the current folder, a repository without commits."""
    copy_unpacked(RELEASED / "0.2.0-a", repository.folder)
    monkeypatch.chdir(repository.folder)
    return repository


@pytest.fixture
def summarize(capfd):
    """Runs `lab summary`: "judged" or "unknown" for all claims, and whether it warned."""

    def run(*argv):
        capfd.readouterr()
        assert main(["summary", "--json", *map(str, argv)]) == 0
        out, err = capfd.readouterr()
        (state,) = {"unknown" if judgement["outcome"] == "UNKNOWN" else "judged" for judgement in json.loads(out)}
        return f"{state}, warning" if "cannot verify" in err else state

    return run


def snapshot(folder):
    return {path: path.read_bytes() for path in (folder / "results").rglob("*") if path.is_file()}


def test_only_writing_commands_migrate_and_attempts_stay_identical(legacy, summarize):
    legacy.commit(CLAIMS, BEFORE)
    before = snapshot(legacy.folder)
    assert [main(argv) for argv in (["summary", "--check"], ["judge", "--dry-run"], ["export", "a.csv"])] == [1, 0, 0]
    assert snapshot(legacy.folder) == before
    summarize()
    after = snapshot(legacy.folder)
    assert before.items() <= after.items()
    assert {path.name for path in after.keys() - before.keys()} == {"claims.json", "summary.md"}


def test_migrated_verdicts_survive_a_squash_and_edits_show_outside_git(legacy, summarize):
    legacy.commit(CLAIMS, BEFORE)
    assert summarize() == "judged"
    legacy.squash(AFTER)
    assert summarize() == "judged"
    shutil.rmtree(".git")
    legacy.path.write_text(EDITED)
    assert summarize() == "unknown"


def test_claims_edited_before_the_migration_stay_unknown_until_reverted(legacy, summarize):
    legacy.commit(CLAIMS, BEFORE)
    legacy.commit(EDITED, AFTER)
    assert summarize() == "unknown"
    shutil.rmtree(".git")
    assert summarize() == "unknown"
    legacy.path.write_text(CLAIMS)
    assert summarize() == "judged"


def test_what_a_squash_merge_hid_is_recovered_from_the_original_history(legacy, summarize):
    legacy.commit(EDITED, BEFORE)
    legacy.commit(CLAIMS, AFTER)
    assert summarize() == "unknown"
    legacy.git("commit", "-q", "--amend", "--no-edit", unix=BEFORE + 1)
    assert summarize() == "judged"


def test_an_assumption_detects_later_edits_and_yields_to_evidence(legacy, summarize):
    shutil.rmtree(".git")
    assert summarize() == "judged, warning"
    legacy.path.write_text(EDITED)
    assert summarize() == "unknown, warning"
    legacy.squash(BEFORE)
    assert summarize() == "judged"
    legacy.path.write_text(CLAIMS)
    assert summarize() == "unknown"


def test_a_copy_in_a_new_repository_assumes_its_first_claims(legacy, summarize):
    legacy.squash(AFTER)
    legacy.commit(EDITED, AFTER + 1)
    assert summarize() == "unknown, warning"
    legacy.path.write_text(CLAIMS)
    assert summarize() == "judged, warning"


def test_claims_committed_later_and_separately_are_assumed_only_in_a_shallow_clone(legacy, summarize):
    legacy.git("add", "manifests")
    legacy.commit(CLAIMS, AFTER)
    legacy.commit("other", AFTER + 1, file="README.md")
    assert summarize() == "unknown, warning"
    legacy.git("clone", "-q", "--depth=1", f"file://{legacy.folder}", "shallow")
    assert summarize("shallow", "--results", "results") == "judged, warning"
    assert not list(legacy.folder.rglob("claims.json"))


def test_an_import_carries_the_sidecar(legacy, summarize):
    legacy.commit(CLAIMS, BEFORE)
    summarize()
    legacy.squash(AFTER)
    assert summarize("--add", "results", "--results", "joined") == "judged"


def rewrite(attempt, name, text):
    file = attempt.path / name
    sums = attempt.path / "SHA256SUMS"
    old = compute_sha256(file)
    file.write_text(text)
    sums.write_text(sums.read_text().replace(old, compute_sha256(file)))


def test_an_entry_does_not_apply_to_another_attempt_with_the_same_number(legacy, summarize):
    legacy.commit(CLAIMS, BEFORE)
    summarize()
    for attempt in Store(legacy.folder / "results").attempts():
        stamp = (attempt.path / "stamp.json").read_text()
        rewrite(attempt, "stamp.json", stamp.replace(attempt.started, "1999-01-01T00:00:00+00:00"))
    assert summarize() == "unknown, warning"


@pytest.mark.parametrize("text", ["<<<<<<< HEAD", "[]", '{"a": {}}'])
def test_a_damaged_sidecar_is_reported(legacy, summarize, capfd, text):
    summarize()
    next(legacy.folder.rglob("claims.json")).write_text(text)
    assert main(["summary"]) == EXIT_RESULTS
    assert "claims.json is invalid" in capfd.readouterr().err


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("reason", "expected"),
    [
        ("as predicted", "judged"),
        ("the claim was not committed before this attempt started", "unknown"),
        ("the claim was written in this form after the measurement: measure again", "unknown"),
    ],
)
def test_stored_verdicts_are_evidence_unless_their_claims_were_late(tmp_path, summarize, reason, expected):
    folder = copy_unpacked(RELEASED / "0.1.0-a", tmp_path / "copy")
    for attempt in Store(folder / "results").attempts():
        judgements = json.loads((attempt.path / "verdict.json").read_text())["verdicts"]
        rewrite(
            attempt, "verdict.json", json.dumps({"verdicts": [{**entry, "reason": reason} for entry in judgements]})
        )
    assert summarize(folder) == expected
