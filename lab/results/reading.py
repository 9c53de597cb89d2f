"""Parse attempts, and judge the claims in CLAIM.md against them.

Parsed values and verdicts are never stored, so a fix in a parser also applies to existing results.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any

from lab.claims import history, ranges
from lab.claims.judge import judge
from lab.core.blame import Blame
from lab.core.model import EXIT_UNKNOWN, Judgement, Raw, Verdict, combine_exit_codes, get_exit_code
from lab.core.old_rules import OldRule
from lab.core.reads import Read
from lab.experiment.model import Experiment
from lab.parsers.starvation import PROVIDER, Starvation
from lab.results.blame import Inquiry
from lab.results.earlier.claim_ranges import list_earlier_ranges
from lab.results.earlier.migration import find_prior_claims
from lab.results.earlier.old_rules import add_caveats, read_with_rules
from lab.results.identity.stored import compare_with_today, identify, read_unedited
from lab.results.stand_ins import find_ended_doubts, find_written, plan_edited
from lab.results.store import Attempt
from lab.stages import by_name

SUBSTITUTED_KEYS = "substituted_keys"
"""The key in ``Attempt.extra`` for a list of warnings about what the stage did not apply as the user wrote it.

Examples are a setting in cases.toml that the stage overrode, and a LimitRange that applied to no pod.
"""


class Verdicts:
    """The verdicts of a stage on one version, and the ``problem`` with which it failed, if any."""

    __slots__ = ()
    problem: str
    judgements: tuple[Judgement, ...]

    @property
    def is_complete(self) -> bool:
        """Whether the stage ended without a problem and no verdict is UNKNOWN."""
        if self.problem:
            return False
        return all(judgement.verdict is not Verdict.UNKNOWN for judgement in self.judgements)

    @property
    def exit_code(self) -> int:
        """The exit code that a run would have if this were its only result.

        A failed stage gives the code for UNKNOWN (3), even if CLAIM.md has no claim about the stage.
        """
        codes = [get_exit_code(judgement.verdict) for judgement in self.judgements]
        if not self.is_complete:
            codes.append(EXIT_UNKNOWN)
        return combine_exit_codes(codes)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading(Attempt, Verdicts):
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
    blame: Blame | None = None
    """Who can have caused the ``problem``."""
    decided_effects: frozenset[str] = frozenset()
    decided_usage: frozenset[str] = frozenset()
    starvation: Starvation | None = None
    """The evidence that other work or steal time starved the node in any step or window. Otherwise it was quiet."""

    @property
    def counts(self) -> bool:
        """Whether the stage ended without a problem, or with one that the pods may have caused."""
        return self.blame is None or self.blame.counts

    @property
    def falsifies(self) -> bool:
        return any(judgement.verdict is Verdict.FALSIFIED and judgement.counts for judgement in self.judgements)


def read(attempt: Attempt, claims: history.ClaimFile, experiment: Experiment | None = None) -> Reading:
    """Parse an attempt, and judge the claims in CLAIM.md against it.

    A claim that was written after the attempt started is FALSIFIED or UNKNOWN, unless the run used ``--quick``.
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
    edited = partial(plan_edited, attempt, experiment)
    judge_raw = partial(
        judge, stage, attempt.cell, claims=claims.claims, later=later, find_written=written, plan_edited=edited
    )
    judged = judge_raw(raw)
    inquiry = Inquiry(stage=stage, raw=raw, judged=judged, ended=find_ended_doubts(attempt.stage, judged, experiment))
    judgements = add_caveats(judged.judgements, raw, claims.text, judge_raw)
    if later and experiment and _has_todays_method(attempt, raw, experiment):
        judgements = tuple(map(_admit_counterexample, judgements))
    starvation = None
    if stage.find_starvation and judged.observation is not None:
        starvation = stage.find_starvation(judged.observation, Read())
    return Reading(
        **stored,
        decided_effects=judged.decided_effects,
        decided_usage=judged.decided_usage,
        observation=judged.observation,
        view=judged.view,
        problem=judged.problem,
        blame=inquiry.failure if judged.problem else None,
        judgements=tuple(replace(entry, blame=inquiry.blame_verdict(entry)) for entry in judgements),
        cause=judged.cause,
        starvation=starvation,
        claims_assumed=bool(is_assumed and judged.judgements),
    )


def _has_todays_method(attempt: Attempt, raw: Raw, experiment: Experiment) -> bool:
    """Return whether the lab measures and reads the stage as it did then, so that a later claim means those values."""
    identity = identify(attempt, experiment)
    if identity.experiment_error or any(rule in raw for rule in OldRule):
        return False
    return not compare_with_today(attempt, identity, experiment).release


def _admit_counterexample(judgement: Judgement) -> Judgement:
    """A claim cannot pass on an earlier attempt, but it can be falsified by one."""
    hindsight = judgement.in_hindsight
    return hindsight if hindsight and hindsight.verdict is Verdict.FALSIFIED else judgement


def read_all(
    attempts: Iterable[Attempt], claims: history.ClaimFile, experiment: Experiment | None = None
) -> list[Reading]:
    """Parse each attempt, and judge the claims in CLAIM.md against it."""
    return [read(attempt, claims, experiment) for attempt in attempts]
