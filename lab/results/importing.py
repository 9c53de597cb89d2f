"""Import the attempts that another machine has stored."""

from __future__ import annotations

from pathlib import Path

from lab.claims import history
from lab.results.migration import PriorClaims, find_prior_claims, store_prior_claims
from lab.results.shipped import came_with_the_lab
from lab.results.store import Attempt, Store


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
            reasons = _list_uncountable_reasons(attempt, claims, prior)
            copies = [other for other in known if _is_copy(other, attempt)]
            is_valid = not (quick or reasons or attempt.environment.invalid_reasons)
            has_valid_copy = any(copy.countable for copy in copies)
            if not copies or (is_valid and not has_valid_copy):
                is_shipped = came_with_the_lab(attempt)
                adopted = store.adopt(attempt, reasons, run_id or attempt.run_id, is_copy_of_shipped=is_shipped)
                store_prior_claims(adopted, prior)
    return count


def _list_uncountable_reasons(attempt: Attempt, claims: history.ClaimFile, prior: PriorClaims) -> list[str]:
    later = claims.select_digests(attempt.stage, attempt.cell) - prior.digests
    reasons = []
    for claim in claims.claims:
        if claim.digest in later:
            reasons.append(f"claim {claim.id} is not known to predate the measurement in this form")
    return [*reasons, *claims.uncountable_reasons]


def _is_copy(attempt: Attempt, other: Attempt) -> bool:
    return attempt.cell == other.cell and attempt.stage == other.stage and attempt.started == other.started
