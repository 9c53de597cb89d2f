"""Build the `lab run` commands that the terminal shows, so that they can be pasted."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

from lab.cli.installed import format_program
from lab.cli.provider_options import NodeFlags, format_flag
from lab.cli.run_options import Flags
from lab.nodes import PROVIDERS, find_provider
from lab.report.reruns import DEFAULTS, Rerun, has_upgrade_path, plan_reruns
from lab.results.choice import MESSAGE_COLUMNS, MixedInputsError
from lab.results.store import Attempt
from lab.runner.validation import choose_distro

_RENTS = "These results are from {nodes}, so the next command rents {nodes} again."
_MOVE_THEM = "No single run replaces them. Move the older attempts to another results folder."


def explain_refusal(error: MixedInputsError, flags: Flags, nodes: NodeFlags | None) -> str:
    """Return the refusal to mix, with the commands that end it.

    They name all cells of the mixed tables, and ``--missing`` then selects those that do not fit today's files.
    """
    lines = [str(error)]
    tables = [table for table in error.tables if all(map(_can_repeat, table))]
    if len(tables) < len(error.tables):
        lines.append(_MOVE_THEM)
    attempts = [attempt for table in tables for attempt in table]
    # Of two commands, the first would end with the refusal again.
    lines += advise(attempts, "To measure the outdated results again", flags, nodes, fills_gaps=True)
    return "\n".join(lines)


def advise(
    attempts: Sequence[Attempt], purpose: str, flags: Flags, nodes: NodeFlags | None, *, fills_gaps: bool = False
) -> list[str]:
    """Return sentences and commands that measure those of the attempts again that are not current.

    ``flags`` and ``nodes`` are those of the user's command; ``nodes`` is None if it only reads results.
    """
    lines = []
    for rerun in plan_reruns(filter(_can_repeat, attempts), fills_gaps=fills_gaps):
        lines += _describe_rerun(rerun, purpose, flags, nodes)
    return lines


def _can_repeat(attempt: Attempt) -> bool:
    """Early releases had other providers, and each ``--path`` has steps of its own."""
    return attempt.environment.must_agree.get("provider") in PROVIDERS and not has_upgrade_path(attempt)


def _describe_rerun(rerun: Rerun, purpose: str, flags: Flags, nodes: NodeFlags | None) -> list[str]:
    provider = find_provider(rerun.provider)
    advice = f"{purpose}, run:"
    if nodes is None or provider.name != ("local" if flags.is_remote else nodes.choose().name):
        # Results do not record options such as --host and --size.
        flags = Flags(folder=flags.folder, results=flags.results, artifacts=flags.artifacts, max_cost=flags.max_cost)
        given = {provider.needs: provider.placeholder} if provider.needs else {}
        nodes = NodeFlags(provider=provider.name, given=given)
        if not provider.is_local:
            advice = f"{purpose}, run this with your options for the nodes:"
    distro = rerun.cells[0].distro
    sampling = DEFAULTS | dict(rerun.sampling)
    selection: dict[str, Any] = {
        "versions": [rerun.versions] if rerun.versions else None,
        "gate_leg": rerun.gate_legs,
        "distro": None if distro == choose_distro(provider) else distro,
        "reps": None if sampling["--reps"] == DEFAULTS["--reps"] else sampling["--reps"],
        "order": sampling["--order"],
    }
    again = replace(narrow(flags, rerun.stages), preset=None, gate=None, path=None, missing=True, **selection)
    warnings = [_RENTS.format(nodes=provider.title.lower())] if provider.is_rented else []
    return [*warnings, advice, _fold_command(list_arguments(again, nodes, provider.name))]


def narrow(flags: Flags, stages: Sequence[str]) -> Flags:
    """Return the flags for only these stages. Their JUnit file would replace one with the failures of the others."""
    return replace(flags, stages=[",".join(stages)], junit=None)


def format_command(arguments: Sequence[str]) -> str:
    """Return a command of the lab as an indented line."""
    return f"  {format_program()} {shlex.join(arguments)}"


def list_arguments(flags: Flags, nodes: NodeFlags, provider: str) -> list[str]:
    """Return the arguments of a run. They name the provider, because a token in the environment changes the default."""
    from_environment = os.environ.get("LAB_ARTIFACTS")
    if from_environment and flags.artifacts == Path(from_environment):
        flags = replace(flags, artifacts=None)
    arguments = ["run", str(flags.folder)] if flags.folder else ["run"]
    for field in fields(Flags):
        value = getattr(flags, field.name)
        if field.name != "folder" and value != field.default:
            arguments += _format_option(field.name, value)
    for name, value in {"provider": provider, **nodes.given}.items():
        arguments += _format_option(name, value)
    return arguments


def _format_option(name: str, value: object) -> list[str]:
    flag = "--json" if name == "as_json" else format_flag(name)
    if isinstance(value, bool):
        return [flag] if value else []
    arguments = []
    values = value if isinstance(value, list) else [value]
    for item in values:
        arguments += [flag, str(item)]
    return arguments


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
