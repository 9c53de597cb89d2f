"""Build the `lab run` commands that the terminal shows, so that they can be pasted."""

import shlex
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Any

from lab.cli.installed import format_program
from lab.cli.options.run import Flags
from lab.cli.setup import get_artifacts
from lab.core.run_arguments import list_arguments
from lab.nodes import find_provider
from lab.report.omissions import MESSAGE_COLUMNS
from lab.report.reruns import Rerun, plan_missing
from lab.results.choice import get_facts
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.store import Attempt

_RENTS = "These results are from {nodes}, so the next command rents {nodes} again."
_MOVE_THEM = "No run here replaces them all. Move the older attempts to another folder."


def _has_kind_of(rerun: Rerun, run: Sequence[Attempt]) -> bool:
    """Return whether the options of a run give the kind of node that a command needs."""
    return any(get_facts(attempt) == get_facts(rerun.example) for attempt in run)


def _would_repeat(rerun: Rerun, run: Sequence[Attempt]) -> bool:
    """Return whether a command for another kind of node would only get the nodes of this run again."""
    if not run or _has_kind_of(rerun, run) or find_provider(rerun.provider).needs:
        return False
    is_same_distro = run[0].cell.distro == rerun.cells[0].distro
    return is_same_distro and replace(rerun, example=run[0]).list_arguments() == rerun.list_arguments()


def advise(grid: ResultGrid[Reading], flags: Flags, run: Sequence[Attempt]) -> list[str]:
    """Return the sentences and commands that end a refusal, or else measure what is missing."""
    if grid.stages is None:
        return ["Correct the experiment's files first."]
    reruns = [rerun for rerun in plan_missing(grid) if not _would_repeat(rerun, run)]
    lines = []
    if sum(len(rerun.stages) for rerun in reruns) < len(grid.mixed):
        lines.append(_MOVE_THEM)
    for rerun in reruns:
        provider = find_provider(rerun.provider)
        if provider.is_rented:
            lines.append(_RENTS.format(nodes=provider.title.lower()))
        lines += [_state_purpose(grid), format_rerun(rerun, flags, run, missing=True)]
    return lines


def _state_purpose(grid: ResultGrid[Reading]) -> str:
    if not grid.mixed:
        return "To measure what is missing, run:"
    if any(candidate.changes for table in grid.mixed for candidate in table):
        return "Measure the outdated results again with this command, or undo the edit:"
    return "To give all versions the same inputs, run:"


def format_rerun(rerun: Rerun, flags: Flags, run: Sequence[Attempt], *, missing: bool = False) -> str:
    """Return a command with what a report must not have: the user's paths and addresses."""
    kept = Flags(missing=missing, results=flags.results, artifacts=flags.artifacts, max_cost=flags.max_cost)
    options = None
    if _has_kind_of(rerun, run):
        kept = replace(kept, dask=flags.dask, parallel=flags.parallel)
        options = flags.nodes.given
    folder = [str(flags.folder)] if flags.folder else []
    return _fold_command(["run", *folder, *rerun.list_arguments(options, **_select_given(kept))])


def format_command(arguments: Sequence[str]) -> str:
    return f"  {format_program()} {shlex.join(arguments)}"


def format_run(flags: Flags, provider: str) -> str:
    """Return the command of a run. It names the provider, because a token in the environment changes the default."""
    return format_command(["run", *list_arguments({**_select_given(flags), "provider": provider, **flags.nodes.given})])


def _select_given(flags: Flags) -> dict[str, Any]:
    if flags.artifacts == get_artifacts():
        flags = replace(flags, artifacts=None)
    defaults = asdict(Flags(nodes=flags.nodes))
    return {name: value for name, value in asdict(flags).items() if value != defaults[name]}


def _fold_command(arguments: Sequence[str]) -> str:
    """Continue a long command on further lines, as a shell does. An option stays with its value."""
    parts = [format_program()]
    for argument in arguments:
        if argument.startswith("--"):
            parts.append(argument)
        else:
            parts[-1] += f" {shlex.quote(argument)}"
    lines = [f"  {parts[0]}"]
    for part in parts[1:]:
        if len(f"{lines[-1]} {part} \\") > MESSAGE_COLUMNS:
            lines.append(f"    {part}")
        else:
            lines[-1] += f" {part}"
    return " \\\n".join(lines)
