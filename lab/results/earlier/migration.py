"""Work out which claims (predictions) CLAIM.md had when an old attempt started.

A claim gets a verdict only if it was written before the attempt, but storage formats 1 and 2 did not record the
claims. The lab therefore looks them up, for example in the Git history of CLAIM.md. As a last resort, it takes the
oldest known version of CLAIM.md, unless that is evidently newer than the attempt.

An attempt is never changed, so the answer goes into a ``claims.json`` next to the attempt's folder. If
you delete that file, the lab works out the answer again.
"""

import hashlib
import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from lab.claims import history
from lab.core.files import write_atomically
from lab.core.model import ResultsError
from lab.results import reference
from lab.results.earlier import claim_history
from lab.results.store import SUMS, Attempt, format_json

CLAIMS_FILE = "claims.json"
_LATE = (
    "the claim was not committed before this attempt started",
    "the claim was written in this form after the measurement",
)
"""The phrases with which an old ``verdict.json`` says that a claim in CLAIM.md was written after the attempt."""


@dataclass(frozen=True, slots=True)
class PriorClaims:
    """The hashes of the claims (predictions) that CLAIM.md had when an attempt started.

    ``assumed`` is True if neither the attempt nor the Git history shows what CLAIM.md had at that time. The hashes
    are then only a guess.
    """

    digests: frozenset[str]
    assumed: bool = False


_UNDETERMINED = PriorClaims(frozenset(), assumed=True)
"""A sentinel that means: nothing is known about which predictions CLAIM.md had when an attempt was made.

It is used if the Git history of CLAIM.md begins after the attempt and there is no other evidence. All verdicts of
that attempt are then UNKNOWN. The sentinel is never written to ``claims.json``.
"""


def find_prior_claims(attempt: Attempt, file: history.ClaimFile) -> PriorClaims:
    """Return the digests of the claims in CLAIM.md that existed when an attempt started. Write nothing."""
    if attempt.claim_digests is not None:
        return PriorClaims(attempt.claim_digests)
    current = file.select_digests(attempt.stage, attempt.cell)
    sidecar = _read_sidecar(attempt.path.with_name(CLAIMS_FILE))
    stored = sidecar.get(_hash_attempt(attempt)) or _read_verdicts(attempt)
    proven: frozenset[str] = frozenset()
    if stored and not stored.assumed:
        proven = stored.digests
        if current <= proven:
            return stored

    released = history.read_released(file.path)
    started = attempt.started_unix
    released_before = {digest for digest, time in released.items() if time.timestamp() <= started}
    proven |= current & released_before
    revisions = claim_history.list_revisions(file.path)
    before = next((revision for revision in revisions if revision.committed_unix <= started), None)
    if before:
        proven |= before.select_digests(attempt.stage)
    if proven or before or released:
        return PriorClaims(proven)
    if stored:
        return stored
    if not revisions:
        return PriorClaims(current, assumed=True)

    # The history begins after the attempt. Its first claims qualify only if the history was truncated, or if they
    # arrived together with the attempt, as in a copy or a squash merge.
    folder = file.path.parent
    first = revisions[-1]
    stamp = attempt.read_bytes("stamp.json")
    if claim_history.is_shallow(folder) or claim_history.is_in_commit(folder, first.commit, stamp):
        return PriorClaims(first.select_digests(attempt.stage), assumed=True)
    return _UNDETERMINED


def migrate(attempts: Iterable[Attempt], file: history.ClaimFile, *, store_assumed: bool) -> None:
    """Give each attempt in storage format 1 or 2 a record of the claims that CLAIM.md had at the time.

    These formats lack that record, so the claims are looked up, for example in Git, and written to ``claims.json``. If
    the lookup gives only a guess, the guess is written only with ``store_assumed``.
    """
    for attempt in attempts:
        prior = find_prior_claims(attempt, file)
        if store_assumed or not prior.assumed:
            store_prior_claims(attempt, prior)


def store_prior_claims(attempt: Attempt, prior: PriorClaims) -> None:
    """Write ``prior``, the claims that CLAIM.md had when an attempt started, to ``claims.json`` beside its folder.

    Only storage formats 1 and 2 need that file, because later attempts record the claims themselves.
    """
    if attempt.claim_digests is not None or prior is _UNDETERMINED:
        return
    if reference.is_in_folder(attempt.path) or attempt.packed is not None:
        return
    path = attempt.path.with_name(CLAIMS_FILE)
    entries = _read_sidecar(path)
    attempt_hash = _hash_attempt(attempt)
    if entries.get(attempt_hash) == prior:
        return
    entries[attempt_hash] = prior
    record = {}
    for key, entry in entries.items():
        record[key] = {"claim_digests": sorted(entry.digests), "assumed": entry.assumed}
    write_atomically(path, format_json(record))


def _hash_attempt(attempt: Attempt) -> str:
    return hashlib.sha256(attempt.read_bytes(SUMS)).hexdigest()


def _read_sidecar(path: Path) -> dict[str, PriorClaims]:
    try:
        record = json.loads(path.read_bytes())
        entries = {}
        for key, entry in record.items():
            entries[key] = PriorClaims(frozenset(entry["claim_digests"]), entry["assumed"])
        return entries
    except FileNotFoundError:
        return {}
    except (OSError, AttributeError, KeyError, TypeError, ValueError) as error:
        raise ResultsError(f"{path} is invalid ({error}); restore it from git, or delete it") from error


def _read_verdicts(attempt: Attempt) -> PriorClaims | None:
    if "verdict.json" not in attempt.files:
        return None
    record = json.loads(attempt.read_bytes("verdict.json"))
    digests = set()
    for judgement in record["verdicts"]:
        is_late = any(reason in judgement["reason"] for reason in _LATE)
        if not is_late:
            digests.add(judgement["claim_digest"])
    return PriorClaims(frozenset(digests))
