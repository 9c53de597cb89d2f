"""End the refusal to mix with the `lab run` that makes the stored results comparable again."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from lab.cli import run_again
from lab.cli.installed import format_program
from lab.cli.provider_options import NodeFlags
from lab.cli.run_options import Flags
from lab.core.formatting import group_pairs
from lab.experiment.upgrade_path import recover_path
from lab.nodes import PROVIDERS, find_provider
from lab.results.choice import MESSAGE_COLUMNS, MixedInputsError, get_facts, get_sort_key, rank
from lab.results.identity.recorded import read_steps
from lab.results.store import Attempt
from lab.runner.validation import choose_distro
from lab.stages import by_name
from lab.stages.common.contract import Options

_FLAG_BY_PARAMETER = {"pairs": "reps", "repetitions": "reps", "order": "order"}
_RENTS = "These results are from {nodes}, so the next command rents {nodes} again."
_MOVE_THEM = "No single run replaces them. Move the older attempts to another results folder."


def explain_refusal(error: MixedInputsError, flags: Flags, nodes: NodeFlags | None) -> str:
    """Return the error with a command for each environment that it concerns.

    A command names all cells of the mixed tables and has ``--missing``, so it measures exactly those that do not fit
    today's files, even if the newest attempt is among them. ``flags`` and ``nodes`` are those of the refused command;
    ``nodes`` is None if it only reads results.
    """
    attempts: list[Attempt] = []
    for table in error.tables:
        attempts += table
    attempts.sort(key=rank)
    lines = [str(error)]
    by_environment = group_pairs(((get_facts(attempt), attempt.cell.distro), attempt) for attempt in attempts)
    for members in by_environment.values():
        lines += _advise(members, flags, nodes)
    return "\n".join(lines)


def _advise(attempts: Sequence[Attempt], flags: Flags, nodes: NodeFlags | None) -> list[str]:
    """Return a sentence and a command for the attempts of one environment, which come newest first."""
    name = attempts[0].environment.must_agree.get("provider", "")
    # Early releases had other providers, and each --path has steps of its own.
    if name not in PROVIDERS or any(recover_path(read_steps(attempt), attempt.cell) for attempt in attempts):
        return [_MOVE_THEM]
    provider = find_provider(name)
    advice = "To measure the outdated results again, run:"
    if nodes is None or name != ("local" if flags.is_remote else nodes.choose().name):
        # Results do not record options such as --host and --size.
        flags = Flags(folder=flags.folder, results=flags.results, artifacts=flags.artifacts, max_cost=flags.max_cost)
        nodes = NodeFlags(provider=name, given={provider.needs: provider.placeholder} if provider.needs else {})
        if not provider.is_local:
            advice = "To measure the outdated results again, run this with your options for the nodes:"
    cells = sorted({attempt.cell for attempt in attempts}, key=get_sort_key)
    versions = ",".join(cell.version for cell in cells if not cell.changes)
    selection: dict[str, Any] = {
        "versions": [versions] if versions else None,
        "gate_leg": [cell.leg for cell in cells if cell.changes],
        "distro": None if cells[0].distro == choose_distro(provider) else cells[0].distro,
        **_recover_repetitions(attempts),
    }
    measured = {attempt.stage for attempt in attempts}
    arguments = run_again.list_arguments(
        replace(flags, preset=None, gate=None, path=None, **selection),
        nodes,
        provider=name,
        stages=[stage for stage in by_name if stage in measured],
        reuses=True,
        one_at_a_time=False,
    )
    warnings = [_RENTS.format(nodes=provider.title.lower())] if provider.is_rented else []
    return [*warnings, advice, _fold_command(arguments)]


def _recover_repetitions(attempts: Sequence[Attempt]) -> dict[str, Any]:
    """Return the ``--reps`` and ``--order`` of the newest attempt of each stage."""
    values = {"reps": None, "order": Options().order}
    by_stage = group_pairs((attempt.stage, attempt) for attempt in attempts)
    for stage, (newest, *_) in reversed(by_stage.items()):
        defaults = by_name[stage].params(Options())
        for parameter, flag in _FLAG_BY_PARAMETER.items():
            stored = newest.stamp.inputs.get(f"param/{parameter}")
            if stored is not None and stored != defaults.get(parameter):
                values[flag] = stored
    return values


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
