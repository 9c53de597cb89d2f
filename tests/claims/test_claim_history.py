"""The state and the revisions of CLAIM.md."""

import pytest

from lab.claims import history as claim_history
from lab.core.model import Cell, UsageError
from lab.results.earlier import claim_history as earlier_claims
from tests.conftest import ROOT


def claim_text(name="one", predict="x == 1", stage="cpu", title="t", when="minor >= 34"):
    return (
        f"```yaml\nid: {name}\nstage: {stage}\ntitle: {title}\nwhen: {when}\npredict: {predict}\nfalsify: x == 2\n```\n"
    )


def list_claims(path):
    return [
        (entry.committed_unix, [claim.id for claim in entry.claims]) for entry in earlier_claims.list_revisions(path)
    ]


def test_revisions_follow_renames_and_an_invalid_one_has_no_claims(repository):
    repository.commit(claim_text(), 100)
    repository.commit("```yaml\nid: [\n```\n", 200)
    repository.commit(claim_text("two"), 300)
    repository.commit("renamed in the same commit", 350, file="A.md")
    (repository.folder / "new café").mkdir()
    repository.git("mv", "A.md", "CLAIM.md", "new café")
    (repository.folder / "B.md").write_text("added in the same commit")
    repository.git("add", "B.md")
    repository.git("commit", "-qm", "x", unix=400)
    assert list_claims(repository.folder / "new café/CLAIM.md") == [
        (400, ["two"]),
        (300, ["two"]),
        (200, []),
        (100, ["one"]),
    ]


def test_a_merged_claim_keeps_the_time_of_its_own_commit(repository):
    repository.commit("# none yet\n", 100)
    repository.git("checkout", "-q", "-b", "side")
    repository.commit(claim_text(), 200)
    repository.git("checkout", "-q", "main")
    repository.commit("other", 300, file="README.md")
    repository.git("merge", "-q", "--no-edit", "side", unix=400)
    assert list_claims(repository.path) == [(200, ["one"]), (100, [])]


def test_uncommitted_changes_make_an_attempt_invalid(repository):
    repository.commit(claim_text(), 100)
    assert claim_history.read(repository.path).exclusion_reasons == ()
    repository.path.write_text(claim_text("two"), encoding="utf-8")
    (reason,) = claim_history.read(repository.path).exclusion_reasons
    assert "not committed" in reason
    repository.git("add", "CLAIM.md")
    assert claim_history.read(repository.path).state == "dirty"


def test_changes_to_other_files_leave_the_state_clean(repository):
    repository.commit(claim_text(), 1_700_000_000)
    (repository.folder / "other").write_text("x")
    (repository.folder / "CLAIM.md.orig").write_text("x")
    assert claim_history.read(repository.path).state == "clean"


def test_states_before_the_first_commit(repository):
    repository.path.write_text(claim_text(), encoding="utf-8")
    assert claim_history.read(repository.path).state == "untracked"
    repository.git("add", "CLAIM.md")
    file = claim_history.read(repository.path)
    assert (file.state, list_claims(file.path)) == ("dirty", [])


def test_an_ignored_file_is_untracked(repository):
    repository.commit("CLAIM.md\n", 1_700_000_000, file=".gitignore")
    repository.path.write_text(claim_text(), encoding="utf-8")
    assert claim_history.read(repository.path).state == "untracked"


def test_outside_a_work_tree(repository, tmp_path_factory):
    path = tmp_path_factory.mktemp("bare") / "CLAIM.md"
    path.write_text(claim_text(), encoding="utf-8")
    file = claim_history.read(path)
    assert (file.state, list_claims(file.path)) == ("no-git", [])


def test_without_git_installed(repository, monkeypatch):
    repository.commit(claim_text(), 1_700_000_000)
    monkeypatch.setenv("PATH", "/nonexistent")
    assert claim_history.read(repository.path).state == "no-git"


def test_a_missing_or_invalid_file_is_a_usage_error(tmp_path):
    with pytest.raises(UsageError, match=r"CLAIM\.md"):
        claim_history.read(tmp_path / "CLAIM.md")
    (tmp_path / "CLAIM.md").write_text("nothing\n")
    with pytest.raises(UsageError, match="line 1: no claim found"):
        claim_history.read(tmp_path / "CLAIM.md")


def test_saved_as_utf_16(repository):
    repository.path.write_text(claim_text(), encoding="utf-16")
    repository.squash(100)
    assert list_claims(repository.path) == [(100, ["one"])]


def test_digests_are_selected_by_stage_and_cell(repository):
    text = claim_text() + claim_text("other-stage", stage="class") + claim_text("other-version", when="minor < 34")
    repository.commit(text, 100)
    file = claim_history.read(repository.path)
    [revision] = earlier_claims.list_revisions(repository.path)
    first, _, other_version = (claim.digest for claim in file.claims)

    assert file.select_digests("cpu", Cell(distro="upstream", version="v1.37.1")) == {first}
    assert revision.select_digests("cpu") == {first, other_version}


def test_the_text_and_its_warnings_are_kept(repository):
    text = claim_text() + claim_text("two").replace("yaml", "text")
    repository.commit(text, 100)
    file = claim_history.read(repository.path)
    assert (file.text, len(file.claims), len(file.warnings)) == (text, 1, 1)


@pytest.mark.parametrize(
    ("is_bundled", "addition", "state"),
    [(True, "", "clean"), (True, claim_text(), "untracked"), (False, "", "untracked")],
)
def test_only_the_released_claims_need_no_commit(repository, monkeypatch, is_bundled, addition, state):
    repository.path.write_text((ROOT / "CLAIM.md").read_text() + addition)
    if is_bundled:
        monkeypatch.setattr(claim_history, "BUNDLED", repository.folder)
    assert claim_history.read(repository.path).state == state


def test_a_shallow_clone_is_recognized(repository):
    repository.commit(claim_text(), 100)
    repository.commit(claim_text("two"), 200)
    repository.git("clone", "-q", "--depth=1", f"file://{repository.folder}", "shallow")
    assert [earlier_claims.is_shallow(repository.folder / name) for name in (".", "shallow")] == [False, True]


def test_a_file_is_found_in_a_commit_by_its_content(repository):
    for name in ("results", "experiment"):
        (repository.folder / name).mkdir()
    repository.commit(claim_text(), 100)
    repository.commit("{}", 200, file="results/stamp.json")
    folder = repository.folder / "experiment"

    assert earlier_claims.is_in_commit(folder, "HEAD", b"{}")
    assert not earlier_claims.is_in_commit(folder, "HEAD^", b"{}")
    assert not earlier_claims.is_in_commit(folder, "HEAD", b"[]")
