"""Parse and judge stored attempts. Nothing derived is stored, so parser fixes apply to existing results."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from typing import Any

from lab.claims import history
from lab.claims.judge import judge
from lab.core.model import Verdict
from lab.results.migration import find_prior_claims
from lab.results.store import Attempt
from lab.stages import Observation, by_name


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading(Attempt):
    """An attempt with the fields of :class:`lab.claims.judge.Judged`."""

    observation: Observation | None
    view: Mapping[str, Any] | None
    problem: str
    verdicts: tuple[Verdict, ...]
    claims_assumed: bool = False
    """Whether there is no record of the claims that existed when the attempt started."""


def read(attempt: Attempt, claims: history.ClaimFile) -> Reading:
    """Parse and judge an attempt. Claims written after it started are UNKNOWN, except in a quick run."""
    prior = None if attempt.quick else find_prior_claims(attempt, claims)
    later = {claim.id for claim in claims.claims if prior and claim.digest not in prior.digests}
    judged = judge(by_name[attempt.stage], attempt.cell, attempt.raw(), claims.claims, later)
    return Reading(
        **{field.name: getattr(attempt, field.name) for field in fields(Attempt)},
        observation=judged.observation,
        view=judged.view,
        problem=judged.problem,
        verdicts=judged.verdicts,
        claims_assumed=bool(prior and prior.assumed and judged.verdicts),
    )


def read_all(attempts: Iterable[Attempt], claims: history.ClaimFile) -> list[Reading]:
    """Parse and judge several attempts."""
    return [read(attempt, claims) for attempt in attempts]
