"""Word what the tables of a grid do not show: gaps, trials, other stages, and results that cannot be mixed."""

from collections.abc import Iterable, Sequence

from lab.core.formatting import count, group_pairs, wrap
from lab.core.model import Cell
from lab.report.reruns import advise_reruns, plan_missing, read_sampling
from lab.results.choice import Candidate, format_attempt, get_facts, get_position, rank
from lab.results.edits import name_edits
from lab.results.grid import ResultGrid
from lab.results.standing import State
from lab.results.store import QUICK_RUN, Attempt
from lab.results.tables import name_kind
from lab.stages import by_name

MESSAGE_COLUMNS = 80
"""A terminal would break a longer line of an error inside a word."""


def format_detail(text: str) -> str:
    """Indent and wrap a sentence that follows the first line of an error."""
    return "\n".join(wrap(text, MESSAGE_COLUMNS, indent="  ", hang=2))


def describe_stages(lead: str, places: Iterable[tuple[Cell, str]]) -> list[str]:
    """Return lines such as ``Not measured on v1.36.5, v1.37.1: cpu, eviction.``."""
    by_cell = group_pairs(places)
    by_stages = group_pairs((", ".join(stages), cell.label) for cell, stages in by_cell.items())
    return [f"{lead} {', '.join(labels)}: {stages}." for stages, labels in by_stages.items()]


def describe_gaps[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    """Name the stages that the user has measured on no kind of node, or only with another release of the lab."""
    gaps = [(standing.cell, standing.stage) for standing in grid.standings if standing.state is State.MISSING]
    apart = [standing for standing in grid.standings if standing.state is State.OTHER_RELEASE and standing.needs_run]
    places = dict.fromkeys((standing.cell, standing.stage) for standing in apart)
    return describe_stages("Not measured on", gaps) + describe_stages("Measured by another release on", places)


def suggest_missing[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    """Return the sentences of a report about the gaps, and about the command for all that needs a run."""
    reruns = plan_missing(grid)
    advice = [f"To measure what is missing, {advise_reruns(reruns, missing=True)}"] if reruns else []
    return describe_gaps(grid) + advice


def describe_omissions[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    """Return sentences about the attempts that no table shows because of their inputs or their stages."""
    texts = [*_describe_trials(grid), _describe_undone(grid)]
    if stages := grid.removed_stages:
        texts.append(f"Stored, but not among the experiment's stages: {', '.join(stages)}.")
    if grid.unknown:
        names = ", ".join(map(format_attempt, grid.unknown))
        texts.append(f"Not shown, because this release of the lab has no such stage: {names}.")
    return [text for text in texts if text]


def _describe_trials[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    trials = sorted(grid.trials, key=get_position)
    lines = []
    for sampling, attempts in group_pairs((tuple(read_sampling(trial).items()), trial) for trial in trials).items():
        flags = " ".join(f"{flag} {value}" for flag, value in sampling if value != "alternate")
        places = dict.fromkeys((attempt.cell, attempt.stage) for attempt in attempts)
        lines += describe_stages(f"Counted, but in no stage's table, as measured with {flags} on", places)
    return lines


def _describe_undone[Stored: Attempt](grid: ResultGrid[Stored]) -> str:
    newer = []
    for winner in grid.winners:
        later = [other for other in grid.candidates[winner.key] if rank(other.attempt) < rank(winner.attempt)]
        newer += [other.attempt for other in later if other.changes and not winner.changes]
    if not newer:
        return ""
    stages = ", ".join(sorted({attempt.stage for attempt in newer}))
    attempts = count(len(newer), "newer attempt")
    return f"Earlier results of {stages} fit today's files, so they replace {attempts} with other inputs."


def describe_set_aside[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    """Return a sentence about the attempts of the reference that do not fit the user's inputs, if there are any."""
    if not grid.set_aside:
        return []
    attempts = [attempt for attempt, _ in grid.set_aside]
    inputs = [name for _, names in grid.set_aside for name in names]
    edits = name_edits(inputs, attempts, grid.experiment)
    return [f"Not shown: {count(len(attempts), 'attempt')} of the reference with other inputs ({edits})."]


def describe_mixed[Stored: Attempt](grid: ResultGrid[Stored]) -> list[str]:
    """Return the refusal to mix, with a sentence for each kind of node. It is empty if nothing is mixed."""
    by_kind = group_pairs((get_facts(table[0].attempt), table) for table in grid.mixed)
    details = [format_detail(_describe_tables(tables, grid)) for tables in by_kind.values()]
    return ["results of different inputs cannot share a table", *details] if details else []


def _describe_tables[Stored: Attempt](tables: Sequence[Sequence[Candidate[Stored]]], grid: ResultGrid[Stored]) -> str:
    inputs = [name for table in tables for other in table for name in table[0].compare(other)]
    attempts = sorted((candidate.attempt for table in tables for candidate in table), key=get_position)
    versions = ", ".join(dict.fromkeys(attempt.cell.label for attempt in attempts))
    stages = ", ".join(stage for stage in by_name if any(attempt.stage == stage for attempt in attempts))
    kind = name_kind(attempts[0].environment.must_agree)
    return f"{stages} of {versions} on {kind} differ in {name_edits(inputs, attempts, grid.experiment)}"


def sort_for_display[Stored: Attempt](attempts: Iterable[Stored]) -> list[Stored]:
    """Sort attempts by cell and stage, the oldest first."""
    return sorted(attempts, key=lambda attempt: (get_position(attempt), attempt.started_unix, attempt.number))


def group_invalid[Stored: Attempt](grid: ResultGrid[Stored]) -> dict[str, list[str]]:
    """Return the names of the attempts that do not count, by reason."""
    attempts = sort_for_display(grid.invalid)
    return group_pairs(
        ("; ".join(attempt.exclusion_reasons) or QUICK_RUN, format_attempt(attempt)) for attempt in attempts
    )
