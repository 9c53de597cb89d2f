"""Import attempts from another machine's results folder.

:func:`plan_import` writes nothing, so a caller can still cancel before :func:`store_offers` copies the attempts.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from lab.claims import history
from lab.results.earlier.migration import PriorClaims, find_prior_claims, store_prior_claims
from lab.results.store import Attempt, Store


@dataclass(frozen=True, slots=True, kw_only=True)
class Offer:
    """An attempt from another results folder, and the decision on importing it.

    ``is_new`` is False if the local folder already has the attempt. ``prior`` lists the predictions that CLAIM.md
    already had before the attempt. ``attempt.is_counted`` is False if the summary will ignore the attempt, for
    example because CLAIM.md is not committed.
    """

    attempt: Attempt
    prior: PriorClaims
    is_new: bool


def plan_import(attempts: Iterable[Attempt], known: Sequence[Attempt], claims: history.ClaimFile) -> list[Offer]:
    """Decide which attempts from another results folder to import, and return an Offer for each of ``attempts``.

    ``known`` has the attempts in the local folder. An Offer is marked as new if ``known`` lacks the attempt.

    An Offer is also marked as new if the local copy is excluded from the summary, but the offered copy would be
    included.
    """
    seen = {attempt.measurement for attempt in known}
    valid = {attempt.measurement for attempt in known if attempt.is_counted}
    offers = []
    for original in attempts:
        prior = find_prior_claims(original, claims)
        attempt = _validate(original, claims)
        is_new = attempt.measurement not in (valid if attempt.is_counted else seen)
        offers.append(Offer(attempt=attempt, prior=prior, is_new=is_new))
        seen.add(attempt.measurement)
        if attempt.is_counted:
            valid.add(attempt.measurement)
    return offers


def store_offers(offers: Iterable[Offer], store: Store, run_id: str = "") -> list[Attempt]:
    """Copy the offered attempts that are new into ``store``, and return the copies.

    If ``run_id`` is given, it replaces the original run ID in each copy.
    """
    stored = []
    for offer in offers:
        if offer.is_new:
            adopted = store.adopt(offer.attempt, run_id or offer.attempt.run_id)
            store_prior_claims(adopted, offer.prior)
            stored.append(adopted)
    return stored


def _validate(attempt: Attempt, claims: history.ClaimFile) -> Attempt:
    reasons = [*claims.exclusion_reasons, *attempt.environment.invalid_reasons]
    return replace(attempt, is_counted=not (attempt.quick or reasons), exclusion_reasons=tuple(reasons))
