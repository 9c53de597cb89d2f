"""Import the attempts that another machine has stored."""

from __future__ import annotations

from pathlib import Path

from lab.claims import history
from lab.results.migration import find_prior_claims, store_prior_claims
from lab.results.store import Store


def import_results(folder: Path, store: Store, claims: history.ClaimFile, run_id: str = "") -> int:
    """Import attempts from another machine, skipping duplicates; return the number of attempts in the folder.

    An attempt is valid only if the local claims are committed and all of them predate it. One that was invalid
    when it was first imported is imported again once it is valid.
    """
    count = 0
    for quick in (False, True):
        known = store.attempts(quick=quick)
        for attempt in Store(folder).attempts(quick=quick):
            count += 1
            prior = find_prior_claims(attempt, claims)
            later = claims.select_digests(attempt.stage, attempt.cell) - prior.digests
            reasons = [
                f"claim {claim.id} is not known to predate the measurement in this form"
                for claim in claims.claims
                if claim.digest in later
            ]
            reasons += claims.uncountable_reasons
            key = attempt.cell, attempt.stage, attempt.started
            copies = [copy for copy in known if (copy.cell, copy.stage, copy.started) == key]
            is_valid = not (quick or reasons or attempt.environment.invalid_reasons)
            if not copies or (is_valid and not any(copy.countable for copy in copies)):
                store_prior_claims(store.adopt(attempt, reasons, run_id or attempt.run_id), prior)
    return count
