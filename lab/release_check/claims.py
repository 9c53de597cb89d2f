"""Put each claim of a job beside its verdict on the newest earlier release."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lab.claims import language
from lab.claims.language import Claim
from lab.core.model import Verdict
from lab.core.version import RELEASE, Version
from lab.release_check.jobs import Job
from lab.results.contrast import Contrast, contrast, list_doubts
from lab.results.identity.compare import compare
from lab.results.identity.stored import identify
from lab.results.pool import Pool
from lab.results.store import Attempt


@dataclass(frozen=True, slots=True, kw_only=True)
class ComparedClaim:
    """A claim on the version of a job, and on the earlier release. None means that there is no such attempt.

    Each attempt has only the judgement of this claim, or none if the claim does not apply to its version.
    """

    job: Job
    claim: Claim
    now: Pool | None
    before: Pool | None
    contrast: Contrast
    """Of the two attempts, with the warnings of this claim alone."""

    @property
    def holds(self) -> bool:
        """Whether it was measured, and held."""
        return get_verdict(self.now) is Verdict.HELD


def compare_claims(job: Job) -> Iterator[ComparedClaim]:
    """Yield the claims that apply to the version of a job. Only the user's own attempts count for that version."""
    chosen = job.lab.build_grid().chosen
    readings = job.read_stages()
    for stage in job.plan.stages:
        attempts = [attempt for attempt in chosen if attempt.stage == stage.name]
        now = readings.get(stage.name)
        before = _read_earlier(attempts, job, now) if now else None
        for claim in job.lab.claims.claims:
            if claim.stage == stage.name and language.applies(claim, job.cell):
                yield _compare_claim(claim, before, now, job)


def _compare_claim(claim: Claim, before: Pool | None, now: Pool | None, job: Job) -> ComparedClaim:
    differences = Contrast()
    if now:
        now = _keep_verdict(claim, now)
        differences = list_doubts(now)
    if now and before:
        before = _keep_verdict(claim, before)
        differences = contrast(before, now, job.lab.experiment)
    return ComparedClaim(job=job, claim=claim, now=now, before=before, contrast=differences)


def _keep_verdict(claim: Claim, reading: Pool) -> Pool:
    return replace(reading, judgements=tuple(entry for entry in reading.judgements if entry.claim == claim.id))


def get_verdict(attempt: Pool | None) -> Verdict | None:
    return attempt.judgements[0].verdict if attempt and attempt.judgements else None


def _read_earlier(attempts: Sequence[Attempt], job: Job, now: Pool) -> Pool | None:
    """Of equal versions, prefer a comparable attempt, then the user's own, and then the newest."""
    measured = Version.parse(job.cell.version)
    earlier = []
    for attempt in attempts:
        version = _get_release(attempt)
        is_release = RELEASE.fullmatch(version.plain) and not attempt.cell.is_custom_build
        if is_release and not attempt.cell.gates and version < measured:
            earlier.append(attempt)
    current = identify(now.shown, job.lab.experiment)

    def rate(before: Attempt) -> tuple[bool, Version, bool]:
        difference = compare(identify(before, job.lab.experiment), current)
        is_comparable = not (difference.environment or difference.setup or difference.release)
        return not difference.inputs, _get_release(before), is_comparable

    return job.lab.pool_with_others(job.lab.read(max(earlier, key=rate))) if earlier else None


def _get_release(attempt: Attempt) -> Version:
    return Version.parse(Version.parse(attempt.cell.version).plain)
