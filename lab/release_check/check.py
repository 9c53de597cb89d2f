"""The whole check: the survey, the other experiments, their repetitions, and the closing tables."""

from collections.abc import Sequence

from lab.core import model
from lab.core.model import UsageError
from lab.release_check import closing
from lab.release_check.changes import Findings
from lab.release_check.claims import compare_claims, get_verdict
from lab.release_check.jobs import SURVEY, Job, Skipped
from lab.release_check.pairs import Pair, plan_pairs
from lab.release_check.rounds import Rounds
from lab.terminal import console

_LASTING_FAILURES = (model.EXIT_USAGE, model.EXIT_RESULTS, model.EXIT_LEFT_BEHIND, model.EXIT_BUG)


def check_jobs(jobs: Sequence[Job], skipped: Sequence[Skipped]) -> int:
    """Measure what is missing, print the closing tables, and return the most severe exit code of all runs."""
    if not jobs:
        closing.show_omissions(jobs, {}, skipped)
        raise UsageError("no experiment can run")
    pairs, unpaired = plan_pairs(jobs)
    rounds = Rounds()
    first = [pair for pair in pairs if pair.now.folder == SURVEY]
    later = [pair for pair in pairs if pair.now.folder != SURVEY]
    surveyed = _run_survey(rounds, first)
    rounds.measure_versions(jobs, later, len(skipped))
    console.say("comparing the results with those of the earlier release")
    comparisons = [comparison for job in jobs for comparison in compare_claims(job)]
    try:
        findings = rounds.confirm_changes(later, surveyed)
    finally:
        # The verdicts do not depend on the repetitions.
        closing.show_claims(comparisons, skipped)
    exit_codes = rounds.runner.exit_codes
    closing.show_changes([*first, *later], findings, [*unpaired, *rounds.unavailable])
    closing.show_omissions(rounds.started, exit_codes, skipped)
    codes = [entry.exit_code for entry in skipped]
    for job in jobs:
        # A second run can make up for a failed node, but not for one that was left behind.
        history = exit_codes.get(job.title, [])
        codes += [code for code in history if code in _LASTING_FAILURES]
        if history[-1:] == [model.EXIT_NODE]:
            codes.append(model.EXIT_NODE)
    # Baselines and repetitions decide no claim, but no node may be left behind in silence.
    codes += [model.EXIT_LEFT_BEHIND for history in exit_codes.values() if model.EXIT_LEFT_BEHIND in history]
    codes += [model.get_exit_code(get_verdict(entry.now) or "") for entry in comparisons]
    if any(len(job.list_finished()) < len(job.plan.stages) for job in jobs):
        codes.append(model.EXIT_UNKNOWN)
    if any(job.plan_rest().stages for job in rounds.started):
        console.show("\nThe same command measures what is missing or unknown again.")
    return model.combine_exit_codes(codes)


def _run_survey(rounds: Rounds, pairs: Sequence[Pair]) -> list[Findings]:
    """Measure and confirm the survey, which takes minutes, and print its table before the others take hours."""
    if not pairs:
        return []
    console.say("the survey comes first")
    rounds.measure_versions([pair.now for pair in pairs], pairs, skipped=0)
    findings = rounds.confirm_changes(pairs)
    console.show("\nThe survey is done. The other experiments follow, and the closing table has all changes.")
    closing.show_changes(pairs, findings, rounds.unavailable)
    console.show("")
    return findings
