"""Say on which attempts the verdicts and the tables rest: how many count, which are left out, and where they are."""

import textwrap
from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from lab.claims.judge import CRASH
from lab.core.blame import Blame
from lab.core.formatting import count, group_pairs, join_with_and
from lab.core.markdown import protect
from lab.core.model import Judgement, Verdict
from lab.report.versions import join_names, name_exactly
from lab.results import recorded
from lab.results.pool import Pool
from lab.results.reading import Reading

MAX_FOLDERS = 3
MAX_PROBLEM_CHARS = 200
MORE_TIME = "If a step only needs more time, raise its `deadline_s`."
STILL_COUNTS = "An attempt counts until you move its folder out of the results."
STARVED_AGAIN = "The node was starved again, so only a quieter machine can confirm that result."
_NO_PASS = (Verdict.FALSIFIED, Verdict.UNKNOWN)

Locate = Callable[[Reading], str]


def locate_in_results(attempt: Reading) -> str:
    """Return an attempt's folder for a report, which must have no path of this machine."""
    return attempt.location


def format_share(result: Pool, claim: str) -> str:
    """Return what follows a claim's verdict, as in ``falsified in 1 of 12``. It is empty for a single attempt."""
    tally = result.tallies.get(claim)
    if len(result.members) == 1 or not (tally and tally.counted):
        return ""
    return f" in {len(tally.deciding)} of {len(tally.counted)}"


def format_reason(result: Pool, judgement: Judgement) -> str:
    """Return the reason of a verdict for a format without other places for the attempts, such as JUnit."""
    tally = result.tallies.get(judgement.claim)
    if tally is None or len(result.members) == 1:
        return judgement.reason
    clauses = [judgement.reason]
    if share := format_share(result, judgement.claim):
        clauses.append(f"{judgement.verdict.lower()}{share} attempts")
    for blame, number in Counter(tally.left_out).items():
        clauses.append(f"{count(number, 'attempt')} left out, because {blame.value}")
    return "; ".join(clauses)


def list_deciding(result: Pool, claim: str) -> Sequence[Reading]:
    """Return the user's stored attempts that keep a claim from passing."""
    tally = result.tallies.get(claim)
    return tally.deciding if tally and tally.verdict in _NO_PASS and _can_be_moved(result) else ()


def _can_be_moved(result: Pool) -> bool:
    return result.shown.is_counted and not result.is_reference


def name_folders(attempts: Sequence[Reading], locate: Locate = locate_in_results) -> str:
    """Name the folders of the newest attempts in Markdown, and count the others."""
    names = [f"`{locate(attempt)}`" for attempt in attempts[:MAX_FOLDERS]]
    if len(attempts) > MAX_FOLDERS:
        names.append(f"{len(attempts) - MAX_FOLDERS} more, which `lab judge` lists")
    return join_with_and(names)


def describe_folders(results: Sequence[Pool], locate: Locate = locate_in_results) -> list[str]:
    """Return lines such as ``Falsified in `upstream-v1.37.1/steps/0001-7c1e09ab`: `race`.``, and then what to do."""
    lines = []
    for result in results:
        pairs = []
        for judgement in result.judgements:
            if attempts := list_deciding(result, judgement.claim):
                lead = f"{judgement.verdict.capitalize()} in {name_folders(attempts, locate)}"
                pairs.append((lead, f"`{judgement.claim}`"))
        lines += [f"{lead}: {', '.join(claims)}." for lead, claims in group_pairs(pairs).items()]
        named = {attempt.path for claim in result.tallies for attempt in list_deciding(result, claim)}
        if failed := [attempt for attempt in _list_failed(result) if attempt.path not in named]:
            lines.append(f"The stage `{result.stage}` failed in {name_folders(failed, locate)}.")
            if result.has_unconfirmed_failure and (starvation := failed[0].starvation):
                lines[-1] += f" That is not confirmed, because {starvation.describe()}."
        lines += _quote_crashes(result, locate)
    failures = [attempt for result in results for attempt in _list_failed(result) if not attempt.starvation]
    return [*lines, MORE_TIME] if any(attempt.blame is Blame.UNFINISHED_STEP for attempt in failures) else lines


def _quote_crashes(result: Pool, locate: Locate) -> Iterator[str]:
    """Yield the first line of each crash that counts. A worse verdict of another attempt would otherwise hide it."""
    crashed = [attempt for attempt in result.failed if attempt.blame is Blame.CRASH]
    pairs = []
    for attempt in crashed:
        crash = recorded.read_json(attempt, f"raw/{CRASH}")
        first_line, _, _ = crash.get("dump", "").partition("\n")
        pairs.append(((crash.get("component", "a component"), first_line), attempt))
    for (component, first_line), attempts in group_pairs(pairs).items():
        quote = protect(textwrap.shorten(first_line, MAX_PROBLEM_CHARS).rstrip("."))
        yield f"In {name_folders(attempts, locate)}, {component} crashed: {quote}."


def advise_on_attempts(results: Sequence[Pool]) -> list[str]:
    """Tell the author what can end a verdict that is no pass. The readers of a report are not told."""
    lines = []
    own = [result for result in results if _can_be_moved(result)]
    if any(map(_has_confirmed_failure, own)):
        lines.append(STILL_COUNTS)
    if any(map(_was_starved_again, own)):
        lines.append(STARVED_AGAIN)
    return lines


def _has_confirmed_failure(result: Pool) -> bool:
    """Return whether a quiet attempt has failed, or keeps a claim from passing."""
    deciding = [attempt for claim in result.tallies for attempt in list_deciding(result, claim)]
    return not all(attempt.starvation for attempt in (*deciding, *result.failed))


def _was_starved_again(result: Pool) -> bool:
    """Return whether an unconfirmed result has outlasted a further run, whose node was starved too."""
    newest = result.members[0]
    unconfirmed = [attempt for tally in result.tallies.values() if tally.is_unconfirmed for attempt in tally.deciding]
    if result.has_unconfirmed_failure:
        unconfirmed += result.failed
    return newest.starvation is not None and any(attempt.run_id != newest.run_id for attempt in unconfirmed)


def _list_failed(result: Pool) -> list[Reading]:
    return result.failed if _can_be_moved(result) else []


def describe_left_out(results: Sequence[Pool]) -> list[str]:
    """Return lines such as ``Left out on v1.37.1: 1 of 3 attempts of `steps`, because the machine was busy…``."""
    texts = [(text, name_exactly(result.cell)) for result in results for text in _describe_left_out(result)]
    return [f"Left out on {join_names(versions)}: {text}." for text, versions in group_pairs(texts).items()]


def _describe_left_out(result: Pool) -> Iterator[str]:
    if len(result.members) == 1:
        # The reason of its verdict has the cause.
        return
    counts = {claim: Counter(tally.left_out) for claim, tally in result.tallies.items()}
    pairs = [(entry, f"`{claim}`") for claim, by_blame in counts.items() for entry in by_blame.items()]
    for (blame, number), claims in group_pairs(pairs).items():
        scope = "" if len(claims) == len(counts) else f" for {', '.join(claims)}"
        yield f"{number} of {len(result.members)} attempts of `{result.stage}`{scope}, because {blame.value}"
    named = {blame for (blame, _), _ in pairs}
    failures = [((attempt.blame, attempt.problem), attempt) for attempt in result.members if not attempt.counts]
    for (cause, problem), failed in group_pairs(failures).items():
        error = protect(textwrap.shorten(problem, MAX_PROBLEM_CHARS).rstrip("."))
        because = f", because {cause.value}" if cause and cause not in named else ""
        yield f"the failure of `{result.stage}` in {name_folders(failed)}{because}: {error}"


def describe_shown(results: Sequence[Pool], locate: Locate = locate_in_results, subject: str = "values") -> list[str]:
    """Say for each version with several attempts which one has the values that a stage's tables and charts show."""
    repeated = [result for result in results if len(result.members) > 1]
    by_choice = group_pairs(
        ((result.stage, _explain_choice(result)), f"`{locate(result.shown)}`") for result in repeated
    )
    return [
        f"The {subject} of `{stage}` are those of {join_with_and(folders)}, {'each ' if folders[1:] else ''}{choice}."
        for (stage, choice), folders in by_choice.items()
    ]


def _explain_choice(result: Pool) -> str:
    shown = result.shown
    others = [attempt for attempt in result.members if attempt.stamp.digest == shown.stamp.digest]
    flags = "" if len(others) == len(result.members) else " with the same flags"
    if len(others) == 1:
        return f"the only attempt{flags} as the table"
    if shown.falsifies:
        return f"the newest that falsified a claim, of {len(others)} attempts{flags}"
    return f"the newest {'' if shown is others[0] else 'complete one '}of {len(others)} attempts{flags}"


def describe_changed_verdicts(own: Pool, result: Pool) -> list[str]:
    """Return both verdicts of each claim whose verdict in one run is not the ``result`` with the earlier attempts."""
    version = name_exactly(own.cell)
    overall = {judgement.claim: judgement.verdict for judgement in result.judgements}
    pairs = []
    for judgement in own.judgements:
        if (verdict := overall[judgement.claim]) is not judgement.verdict:
            text = f"{judgement.verdict} in this run, but {verdict}{format_share(result, judgement.claim)} with the"
            cause = f" In this run: {judgement.reason}." if judgement.verdict is Verdict.UNKNOWN else ""
            pairs.append((f"{text} earlier attempts.{cause}", judgement.claim))
    lines = [f"{', '.join(claims)} on {version}: {text}" for text, claims in group_pairs(pairs).items()]
    if own.problem and own.problem != result.problem and not any(own.problem in line for line in lines):
        lines.append(f"In this run, the stage {own.stage} failed on {version}: {own.problem}")
    return lines
