"""Advice for the author of an experiment. The terminal prints it, because a summary is for the author's readers."""

from collections.abc import Sequence

from lab.report.analysis import Analysis
from lab.report.changes.shared_cores import format_commands
from lab.report.summary.method import list_chosen_thresholds
from lab.report.tables.pivot import build_grids
from lab.results.reading import Reading


def advise_on_threshold(analysis: Analysis) -> list[str]:
    """Return a line if the lab has chosen the kubelet's eviction threshold."""
    thresholds = " or ".join(list_chosen_thresholds(analysis))
    tip = f"To be sure of the same eviction threshold ({thresholds}), write it as evictionHard under [kubelet]."
    return [tip] if thresholds else []


def advise_on_times(analysis: Analysis, location: Sequence[str]) -> list[str]:
    """Return the commands for the stages whose tables compare times. ``location`` selects the experiment."""
    attempts: list[Reading] = []
    for stage, table in analysis.group.tables.items():
        if any(grid.compares_times for grids in build_grids(analysis, stage).values() for grid in grids):
            attempts += [result.shown for result in table.attempts]
    commands = [f"  {command}" for command in format_commands(attempts, location)]
    return ["To compare times between versions, measure one node at a time:", *commands] if commands else []
