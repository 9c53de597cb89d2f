"""Parse attempts, and judge the claims in CLAIM.md against them.

Parsed values and verdicts are never stored, so a fix in a parser also applies to existing results.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from functools import partial
from typing import Any

from lab.claims import history, ranges
from lab.claims.judge import judge
from lab.core.model import EXIT_UNKNOWN, Judgement, Verdict, combine_exit_codes, get_exit_code
from lab.experiment.model import Experiment
from lab.parsers.starvation import PROVIDER
from lab.results.earlier.claim_ranges import list_earlier_ranges
from lab.results.earlier.migration import find_prior_claims
from lab.results.earlier.old_rules import add_caveats, read_with_rules
from lab.results.identity.stored import read_unedited
from lab.results.stand_ins import find_written, has_ended_doubt
from lab.results.store import Attempt
from lab.stages import by_name

SUBSTITUTED_KEYS = "substituted_keys"
"""The key in ``Attempt.extra`` for a list of warnings about what the stage did not apply as the user wrote it.

Examples are a setting in cases.toml that the stage overrode, and a LimitRange that applied to no pod.
"""
UNSTARTABLE = "unstartable.txt"
"""The name of the raw file in which a failed stage lists the pods that Kubernetes cannot run as they are written."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading(Attempt):
    """One attempt of a stage, with the values and the verdicts that were computed from its raw output.

    The fields for those values and verdicts are explained in :class:`lab.claims.judge.Judged`.
    """

    observation: object | None
    view: Mapping[str, Any] | None
    problem: str
    judgements: tuple[Judgement, ...]
    claims_assumed: bool = False
    """True if there is no proof that the predictions in CLAIM.md were written before this attempt.

    A prediction gets a verdict only if it was written first. In this case, the lab assumes that it was.
    """
    cause: str = ""
    has_later_claims: bool = False
    decided_effects: frozenset[str] = frozenset()
    has_ended_doubt: bool = False
    """Whether the current files would give a verdict that a stand-in has made UNKNOWN."""

    @property
    def lacks_only_cluster(self) -> bool:
        """Whether the stage ended without a problem, and only stand-ins make any verdict UNKNOWN."""
        unknown = [judgement for judgement in self.judgements if judgement.verdict is Verdict.UNKNOWN]
        return not self.problem and all(judgement.stand_in for judgement in unknown)

    @property
    def would_fail_again(self) -> bool:
        """Whether the stage failed or has an UNKNOWN verdict, and measuring again would not change that.

        This is True if the cause lies in the pods or in CLAIM.md, for example if a pod cannot start. It is False if the
        cause is temporary, such as a busy machine.
        """
        if self.is_complete or self.has_later_claims:
            return False
        if self.problem:
            return f"raw/{UNSTARTABLE}" in self.files
        stage = by_name[self.stage]
        if stage.is_final(self.observation):
            return True
        values = stage.values(self.observation)
        if any(value.is_withheld for value in values) or stage.find_disturbance(self.observation):
            return False
        return all(value.value is not None for value in values)

    @property
    def is_complete(self) -> bool:
        """Whether the stage ended without a problem and no verdict is UNKNOWN."""
        if self.problem:
            return False
        return all(judgement.verdict is not Verdict.UNKNOWN for judgement in self.judgements)

    @property
    def exit_code(self) -> int:
        """The exit code that a run would have if this were its only attempt.

        A failed stage gives the code for UNKNOWN (3), even if CLAIM.md has no claim about the stage.
        """
        codes = [get_exit_code(judgement.verdict) for judgement in self.judgements]
        if not self.is_complete:
            codes.append(EXIT_UNKNOWN)
        return combine_exit_codes(codes)


def read(attempt: Attempt, claims: history.ClaimFile, experiment: Experiment | None = None) -> Reading:
    """Parse an attempt, and judge the claims in CLAIM.md against it.

    A claim that was written after the attempt started gets the verdict UNKNOWN, unless the run used ``--quick``.
    ``experiment`` has the current files, which tell what an earlier release has not recorded.
    """
    stored = {field.name: getattr(attempt, field.name) for field in fields(Attempt)}
    if attempt.stage not in by_name:
        return Reading(**stored, observation=None, view=None, problem="the lab has no such stage", judgements=())
    later: set[str] = set()
    is_assumed = False
    if not attempt.quick:
        prior = find_prior_claims(attempt, claims)
        list_earlier = partial(list_earlier_ranges, attempt, claims)
        newer = ranges.find_later(claims, attempt.stage, attempt.cell, prior.digests, list_earlier)
        later = {claim.id for claim in newer}
        is_assumed = prior.assumed
    stage = by_name[attempt.stage]
    provider = attempt.environment.must_agree.get("provider", "")
    raw = {**read_with_rules(attempt, partial(read_unedited, attempt, claims.path.parent)), PROVIDER: provider}
    written = partial(find_written, attempt, experiment)
    judge_raw = partial(judge, stage, attempt.cell, claims=claims.claims, later=later, find_written=written)
    judged = judge_raw(raw)
    judgements = add_caveats(judged.judgements, raw, claims.text, judge_raw)
    is_doubt_ended = False
    if experiment and judged.stand_ins and any(judgement.decided for judgement in judgements):
        is_doubt_ended = has_ended_doubt(attempt.stage, judgements, judged.stand_ins, experiment)
    return Reading(
        **stored,
        decided_effects=judged.decided_effects,
        has_ended_doubt=is_doubt_ended,
        observation=judged.observation,
        view=judged.view,
        problem=judged.problem,
        judgements=judgements,
        has_later_claims=bool(later),
        cause=judged.cause,
        claims_assumed=bool(is_assumed and judged.judgements),
    )


def read_all(
    attempts: Iterable[Attempt], claims: history.ClaimFile, experiment: Experiment | None = None
) -> list[Reading]:
    """Parse each attempt, and judge the claims in CLAIM.md against it."""
    return [read(attempt, claims, experiment) for attempt in attempts]
