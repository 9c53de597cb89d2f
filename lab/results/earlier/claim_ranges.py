"""List the texts that the ``when`` of a claim may have had when an attempt started.

Attempts of 0.9.0 and earlier do not record the text, so an unusual ``when`` of theirs must be in the Git history.
"""

import functools
import itertools
import re
from collections.abc import Iterator

from lab.claims import history
from lab.claims.language import Claim
from lab.claims.ranges import RANGES
from lab.results.earlier import claim_history
from lab.results.store import Attempt

_MINORS = range(28, 48)


def list_earlier_ranges(attempt: Attempt, file: history.ClaimFile, claim: Claim) -> Iterator[str]:
    """Yield the recorded texts, then guesses, and then the texts in Git."""
    yield from attempt.extra.get(RANGES, ())
    yield from _guess_ranges(claim.when)
    yield from _find_committed(claim, file)


def _guess_ranges(when: str) -> Iterator[str]:
    """Yield the usual ranges, then ``when`` with fewer of its terms, and with another value for one number."""
    yield "True"
    for operator, minor in itertools.product((">=", ">", "<=", "<", "==", "!="), _MINORS):
        yield f"minor {operator} {minor}"
    for first, last in itertools.combinations(_MINORS, 2):
        yield f"{first} <= minor <= {last}"
    terms = when.split(" and ")
    for start, end in itertools.combinations(range(len(terms) + 1), 2):
        yield " and ".join(terms[start:end])
        yield " and ".join(terms[:start] + terms[end:])
    for number, minor in itertools.product(re.finditer(r"\d+", when), _MINORS):
        yield f"{when[: number.start()]}{minor}{when[number.end() :]}"


def _find_committed(claim: Claim, file: history.ClaimFile) -> Iterator[str]:
    for revision in _list_revisions(file):
        yield from (earlier.when for earlier in revision.claims if earlier.id == claim.id)


@functools.cache
def _list_revisions(file: history.ClaimFile) -> tuple[claim_history.Revision, ...]:
    return claim_history.list_revisions(file.path)
