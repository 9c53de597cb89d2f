"""Build the arguments of the `lab run` that measures what a run has left incomplete."""

from __future__ import annotations

import os
from collections.abc import Collection
from dataclasses import fields, replace
from pathlib import Path

from lab.cli.provider_options import NodeFlags, format_flag
from lab.cli.run_options import Flags

_NOT_REPEATED = ("folder", "as_json", "quiet", "verbose", "junit")
"""A JUnit file with only the repeated stages would replace the one that has the failures of the others."""


def list_arguments(
    flags: Flags, nodes: NodeFlags, *, provider: str, stages: Collection[str], reuses: bool, one_at_a_time: bool
) -> list[str]:
    """Return the user's own arguments, narrowed to these stages. ``reuses`` adds ``--missing``.

    The provider is always named, because a token in the environment changes the default.
    """
    again = replace(flags, stages=[",".join(stages)], missing=reuses)
    if one_at_a_time and not flags.is_remote:
        again = replace(again, parallel=1)
    from_environment = os.environ.get("LAB_ARTIFACTS")
    if from_environment and flags.artifacts == Path(from_environment):
        again = replace(again, artifacts=None)
    arguments = ["run", str(flags.folder)] if flags.folder else ["run"]
    for field in fields(Flags):
        value = getattr(again, field.name)
        if field.name not in _NOT_REPEATED and value != field.default:
            arguments += _format_option(field.name, value)
    for name, value in {"provider": provider, **nodes.given}.items():
        arguments += _format_option(name, value)
    return arguments


def _format_option(name: str, value: object) -> list[str]:
    flag = format_flag(name)
    if isinstance(value, bool):
        return [flag] if value else []
    arguments = []
    values = value if isinstance(value, list) else [value]
    for item in values:
        arguments += [flag, str(item)]
    return arguments
