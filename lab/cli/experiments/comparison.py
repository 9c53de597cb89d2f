"""Put each claim of a job beside its verdict on the newest earlier release."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.claims import language
from lab.claims.language import Claim
from lab.cli.experiments.jobs import Job
from lab.core.model import Verdict
from lab.core.version import RELEASE, Version
from lab.results.choice import choose, get_facts
from lab.results.identity.stored import list_changes
from lab.results.reading import Reading, read
from lab.results.store import Attempt


@dataclass(frozen=True, slots=True)
class Measured:
    """The verdict of a claim in an attempt. It is None if the claim does not apply to that version."""

    attempt: Attempt
    verdict: Verdict | None

    @property
    def evidence(self) -> str:
        """The folder of the attempt."""
        return os.path.relpath(self.attempt.path)


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """A claim on the version of a job, and on the earlier release. None means that there is no such attempt."""

    job: Job
    claim: Claim
    now: Measured | None
    before: Measured | None

    @property
    def holds(self) -> bool:
        """Whether it was measured, and held."""
        return self.now is not None and self.now.verdict is Verdict.HELD


def compare_claims(job: Job) -> Iterator[Comparison]:
    """Yield the claims that apply to the version of a job. Only the user's own attempts count for that version."""
    experiment = job.lab.experiment
    chosen = choose(job.lab.store.attempts(), experiment).chosen
    current = [attempt for attempt in chosen if not list_changes(attempt, experiment)]
    finished = {reading.stage: reading for reading in job.list_finished()}
    for stage in job.plan.stages:
        attempts = [attempt for attempt in current if attempt.stage == stage.name]
        now = finished.get(stage.name) or _read_incomplete(attempts, job)
        before = _read_earlier(attempts, job, now)
        for claim in job.lab.claims.claims:
            if claim.stage == stage.name and language.applies(claim, job.cell):
                yield Comparison(job=job, claim=claim, now=_look_up(claim, now), before=_look_up(claim, before))


def _read_incomplete(attempts: Sequence[Attempt], job: Job) -> Reading | None:
    """A complete attempt that the job does not count as finished is from another kind of node, or another release."""
    own = [attempt for attempt in attempts if attempt.cell == job.cell and not attempt.is_reference]
    reading = read(own[0], job.lab.claims) if own else None
    return reading if reading and not reading.is_complete else None


def _read_earlier(attempts: Sequence[Attempt], job: Job, now: Reading | None) -> Reading | None:
    """Of equal versions, prefer the same kind of node, then the user's own attempt, and then the newest."""
    measured = Version.parse(job.cell.version)
    earlier = []
    for attempt in attempts:
        version = _get_release(attempt)
        is_release = RELEASE.fullmatch(version.plain) and not attempt.cell.is_custom_build
        if is_release and not attempt.cell.gates and version < measured:
            earlier.append(attempt)
    earlier.sort(key=lambda attempt: now is not None and get_facts(attempt) != get_facts(now))
    newest = max(earlier, key=_get_release, default=None)
    return read(newest, job.lab.claims) if newest else None


def _get_release(attempt: Attempt) -> Version:
    return Version.parse(Version.parse(attempt.cell.version).plain)


def _look_up(claim: Claim, reading: Reading | None) -> Measured | None:
    if reading is None:
        return None
    verdicts = {judgement.claim: judgement.verdict for judgement in reading.judgements}
    return Measured(reading, verdicts.get(claim.id))
