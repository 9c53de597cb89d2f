"""Find the newest run by the start times in the stamps, and tell its results from earlier ones and the reference."""

import os
import shlex
from collections.abc import Sequence
from datetime import UTC, datetime

from lab.report.analysis import Analysis
from lab.report.omissions import describe_set_aside
from lab.results import reference
from lab.results.choice import rank
from lab.results.grid import ResultGrid
from lab.results.reading import Reading


def describe_newest_run(analysis: Analysis, grid: ResultGrid[Reading]) -> list[str]:
    """Return sentences about the user's newest run, unless the results of ``analysis`` are all from that run."""
    attempts = [result.members[0] for result in analysis.group.attempts]
    newest_valid = max(attempts, key=lambda attempt: attempt.started_unix)
    run_attempts = [attempt for attempt in attempts if attempt.run_id == newest_valid.run_id]
    sentences = []
    subject = "The newest run"
    stored = (*grid.pooled, *grid.replaced, *grid.invalid)
    newest = min((attempt for attempt in stored if not (attempt.quick or attempt.is_reference)), key=rank, default=None)
    if newest is not None and not newest.is_counted and newest.run_id != newest_valid.run_id:
        reasons = "; ".join(newest.exclusion_reasons)
        sentences.append(f"**The newest run ({_format_start([newest])}) does not count:** {reasons}")
        if not analysis.group.is_reference:
            sentences.append("All results here are from earlier runs")
        subject = "The newest valid run"
    elif newest is not None and newest.run_id != newest_valid.run_id:
        subject = "The newest run in these tables"
    if len(run_attempts) < len(attempts) and not analysis.group.is_reference:
        stages = analysis.name_stages(run_attempts)
        sentences.append(f"{subject} ({_format_start(run_attempts)}) measured {stages}")
        sentences.append("The rest is from earlier runs on the same kind of node")
    return sentences


def describe_reference(analysis: Analysis, grid: ResultGrid[Reading]) -> list[str]:
    """Say where the reference is, if ``analysis`` has the user's results. A summary of those leaves it out."""
    if analysis.group.is_reference:
        return describe_set_aside(grid)
    stored = [candidate.attempt for candidates in grid.candidates.values() for candidate in candidates]
    shipped = [attempt.path for attempt in stored if attempt.is_reference]
    folder = next((path.parents[2] for path in shipped if reference.is_in_folder(path)), None)
    if folder is None:
        return ["`lab judge` lists the reference results that come with the lab."] if shipped else []
    location = shlex.quote(os.path.relpath(folder, analysis.experiment.results.parent))
    command = f"`lab summary --results {location}`"
    return [f"In the experiment's folder, {command} shows the reference results that come with the lab."]


def _format_start(attempts: Sequence[Reading]) -> str:
    start = datetime.fromtimestamp(min(attempt.started_unix for attempt in attempts), UTC)
    return f"{start.day} {start:%B %Y, %H:%M} UTC"
