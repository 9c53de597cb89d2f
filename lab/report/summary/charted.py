"""Decide which stages have a chart, and which attempts it shows."""

from lab.core.sampled_quantities import RATE_LISTS
from lab.report.analysis import Analysis
from lab.report.tables.pivot import list_claimed
from lab.results.pool import Pool


def select_sampled(analysis: Analysis, stage: str) -> list[Pool]:
    """Return the shown attempts of a stage that have values over time, those with feature gate overrides last."""
    attempts = analysis.group.tables[stage].attempts
    sampled = [attempt for attempt in attempts if analysis.stages[stage].has_samples(attempt.shown.observation)]
    return sorted(sampled, key=lambda attempt: attempt.cell.changes)


def describe_cpu_caveat(analysis: Analysis) -> list[str]:
    """Return a sentence if a claim reads samples of CPU usage that were taken under User-Mode Linux."""
    stages = [stage for stage in analysis.measured_stages if select_sampled(analysis, stage)]
    reads_usage = any(RATE_LISTS & list_claimed(analysis, stage) for stage in stages)
    is_user_mode = analysis.group.facts.get("engine") == "user-mode"
    return (
        ["CPU usage and throttling are unrepresentative under User-Mode Linux"] if reads_usage and is_user_mode else []
    )


def has_chart_file(analysis: Analysis, stage: str) -> bool:
    """Return whether ``summary.md`` shows the chart of a stage, from a file beside it."""
    return analysis.stages[stage].has_chart_file or bool(select_sampled(analysis, stage))


def get_title(analysis: Analysis, stage: str) -> str:
    return "Resource usage over time" if select_sampled(analysis, stage) else analysis.stages[stage].title
