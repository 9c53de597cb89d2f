"""Read the revisions of CLAIM.md from Git, for attempts that do not record which claims existed."""

import functools
import os
from dataclasses import dataclass
from pathlib import Path

from lab.claims import language
from lab.claims.history import read_git, run_git
from lab.core.model import UsageError
from lab.core.texts import decode_text


@dataclass(frozen=True, slots=True, kw_only=True)
class Revision:
    """CLAIM.md in one commit. It has no claims if the file was absent or invalid."""

    commit: str
    committed_unix: int
    claims: tuple[language.Claim, ...]

    def select_digests(self, stage: str) -> frozenset[str]:
        """Return the digests of the claims about this stage. An old ``when`` may fail, so it is not evaluated."""
        return frozenset(claim.digest for claim in self.claims if claim.stage == stage)


def list_revisions(path: Path) -> tuple[Revision, ...]:
    """Return the committed revisions of the file, newest first, across renames."""
    output = run_git(path.parent, "rev-parse", "--show-toplevel", "--show-prefix", "HEAD")
    if output is None:
        return ()
    root, prefix, head = output.splitlines()
    return _walk(Path(root), head, prefix + path.name)


def is_shallow(folder: Path) -> bool:
    return read_git(folder, "rev-parse", "--is-shallow-repository").strip() == "true"


def is_in_commit(folder: Path, commit: str, content: bytes) -> bool:
    """Return whether a commit of the folder's repository has a file with this content, under any name."""
    blob = (run_git(folder, "hash-object", "--stdin", stdin=content) or "").strip()
    if not blob:
        return False
    return blob in read_git(folder, "ls-tree", "-r", "--full-tree", commit)


def _walk(root: Path, start: str, name: str) -> tuple[Revision, ...]:
    """Use plumbing: ``git log --follow`` skips merges, follows copies and depends on the user's configuration."""
    revisions = []
    for line in read_git(root, "rev-list", "--timestamp", start, "--", name).splitlines():
        timestamp, commit = line.split()
        claims = _read_claims(root, commit, name)
        revisions.append(Revision(commit=commit, committed_unix=int(timestamp), claims=claims))
    if not revisions:
        return ()
    oldest = revisions[-1].commit
    if previous_name := _find_previous_name(root, oldest, name):
        revisions.extend(_walk(root, f"{oldest}^", previous_name))
    return tuple(revisions)


def _find_previous_name(root: Path, commit: str, name: str) -> str | None:
    """Return the name that a file had before a commit renamed it."""
    options = ["-r", "-z", "-M", "--diff-filter=R", "--name-status"]
    # Each rename has three fields: the status, the old name and the new name.
    fields = read_git(root, "diff-tree", *options, f"{commit}^", commit).split("\0")
    old_names = fields[1::3]
    new_names = fields[2::3]
    return dict(zip(new_names, old_names, strict=True)).get(name)


@functools.cache
def _read_claims(root: Path, commit: str, name: str) -> tuple[language.Claim, ...]:
    content = os.fsencode(read_git(root, "cat-file", "blob", f"{commit}:{name}"))
    try:
        return language.parse_claims(decode_text(content, name))
    except UsageError:
        return ()
