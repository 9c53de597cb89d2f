"""Stored attempts to what they say: raw texts, read by today's parsers and judged by today's claims.

Whoever looks at results comes through :func:`read`. Nothing of this is stored, so a better parser or a changed claim
is all that it takes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from typing import Any

from lab.claims import history
from lab.claims.judge import judge
from lab.core.model import Verdict
from lab.results.migration import find_prior_claims
from lab.results.store import Attempt
from lab.stages import by_name


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading(Attempt):
    """An attempt with what it says; the four are those of :class:`lab.claims.judge.Judged`."""

    observation: Any | None
    view: Mapping[str, Any] | None
    problem: str
    verdicts: tuple[Verdict, ...]
    claims_assumed: bool = False
    """Whether nothing shows which claims stood when it began."""


def read(attempt: Attempt, claims: history.ClaimFile) -> Reading:
    """One attempt, read and judged. A claim that was written later than it began is UNKNOWN.

    But not for a quick run: it never counts, and is for claims that are still being written.
    """
    prior = None if attempt.quick else find_prior_claims(attempt, claims)
    later = {claim.id for claim in claims.claims if prior and claim.digest not in prior.digests}
    found = judge(by_name[attempt.stage], attempt.cell, attempt.raw(), claims.claims, later)
    return Reading(
        **{field.name: getattr(attempt, field.name) for field in fields(Attempt)},
        observation=found.observation,
        view=found.view,
        problem=found.problem,
        verdicts=found.verdicts,
        claims_assumed=bool(prior and prior.assumed and found.verdicts),
    )


def read_all(attempts: Iterable[Attempt], claims: history.ClaimFile) -> list[Reading]:
    """Several attempts, read and judged."""
    return [read(attempt, claims) for attempt in attempts]
