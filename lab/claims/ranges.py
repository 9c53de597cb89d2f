"""Decide which claims are newer than an attempt. One whose ``when`` alone has changed is not, where it applied before.

An attempt records the digest of ``when: minor >= 35``, and the claim now has ``35 <= minor <= 37``. With the earlier
``when`` put back, the claim has the recorded digest, which proves that nothing else has changed. So the earlier text
needs no trust, and may come from the attempt, from Git or from a guess.
"""

import functools
from collections.abc import Callable, Iterable, Set
from dataclasses import replace

from lab.claims import history, language
from lab.claims.expressions import evaluate_condition
from lab.claims.language import Claim
from lab.core.model import Cell

RANGES = "claim_ranges"
"""The key in an attempt's ``extra`` of :func:`list_ranges`."""


def list_ranges(file: history.ClaimFile, stage: str) -> list[str]:
    return sorted({claim.when for claim in file.claims if claim.stage == stage})


def find_later(
    file: history.ClaimFile, stage: str, cell: Cell, digests: Set[str], list_earlier: Callable[[Claim], Iterable[str]]
) -> list[Claim]:
    """Return the claims about this stage and cell that were not made when an attempt recorded ``digests``.

    ``list_earlier`` returns the texts that the ``when`` of a claim may have had.
    """
    claims = [claim for claim in file.claims if claim.stage == stage and language.applies(claim, cell)]
    later = [claim for claim in claims if claim.digest not in digests]
    replaced = digests - {claim.digest for claim in file.claims}
    if not replaced:
        return later
    return [claim for claim in later if not _was_made_for(cell, claim, replaced, list_earlier(claim))]


def _was_made_for(cell: Cell, claim: Claim, digests: Set[str], candidates: Iterable[str]) -> bool:
    """Digests that were recovered from Git include claims about other cells, so the earlier range has to be checked."""
    for earlier in candidates:
        if _compute_digest(claim, earlier) in digests:
            return bool(evaluate_condition(earlier, cell, {}).value)
    return False


@functools.cache
def _compute_digest(claim: Claim, when: str) -> str:
    return replace(claim, when=when).digest
