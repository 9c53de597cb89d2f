"""The program behind `make experiments`. Its arguments are versions or folders of binaries."""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Sequence
from pathlib import Path

from lab.cli.experiments import closing
from lab.cli.experiments.changes import Findings
from lab.cli.experiments.comparison import compare_claims
from lab.cli.experiments.jobs import SURVEY, plan_jobs
from lab.cli.experiments.pairs import Pair, plan_pairs
from lab.cli.experiments.rounds import Rounds
from lab.cli.setup import open_releases, warn_about_real_images
from lab.core import model
from lab.core.files import explain_os_error
from lab.core.model import Interrupted, LabError, UsageError
from lab.terminal import console

_LASTING_FAILURES = (model.EXIT_USAGE, model.EXIT_RESULTS, model.EXIT_LEFT_BEHIND, model.EXIT_BUG)


def main(arguments: Sequence[str]) -> int:
    """Return the most severe exit code of all runs, with the meanings of `lab run`."""
    try:
        return _check_versions(" ".join(arguments).replace(",", " ").split())
    except LabError as error:
        console.print_error(str(error))
        return error.exit_code
    except Interrupted as error:
        console.print_error(f"{error}; the same command continues with what is missing")
        return error.exit_code
    except OSError as error:
        console.print_error(explain_os_error(error))
        return model.EXIT_NODE
    except KeyboardInterrupt:
        return model.EXIT_INTERRUPTED
    except Exception:
        # Python's own exit code would mean that a claim is falsified.
        console.print_error(traceback.format_exc())
        return model.EXIT_BUG


def _check_versions(texts: Sequence[str]) -> int:
    artifacts = Path(os.environ["LAB_ARTIFACTS"]) if os.environ.get("LAB_ARTIFACTS") else None
    versions = _resolve_versions(texts)
    console.say("reading the experiments and their stored results")
    jobs, skipped = plan_jobs(versions, artifacts)
    if not jobs:
        closing.show_omissions(jobs, {}, skipped)
        raise UsageError("no experiment can run")
    if any(job.lab.experiment.node.real_images for job in jobs):
        warn_about_real_images(artifacts)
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
        codes += _list_failures(exit_codes.get(job.title, []))
    # Baselines and repetitions decide no claim, but no node may be left behind in silence.
    codes += [model.EXIT_LEFT_BEHIND for history in exit_codes.values() if model.EXIT_LEFT_BEHIND in history]
    codes += [model.get_exit_code(entry.now.verdict or "") for entry in comparisons if entry.now]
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


def _list_failures(history: Sequence[int]) -> list[int]:
    """A second run can make up for a failed node, but not for one that was left behind."""
    codes = [code for code in history if code in _LASTING_FAILURES]
    return [*codes, model.EXIT_NODE] if history and history[-1] == model.EXIT_NODE else codes


def _resolve_versions(texts: Sequence[str]) -> list[str]:
    """Look up each minor version once. A folder stays as it is, because each run registers it."""
    if not texts:
        raise UsageError("no version given; for example: make experiments VERSIONS=v1.37.1")
    releases = open_releases()
    resolved = {releases.version(text): text for text in texts}
    return [text if "/" in text else version for version, text in resolved.items()]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
