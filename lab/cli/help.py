"""Prepare the docstring of a subcommand for a terminal of any width."""

from __future__ import annotations

import inspect
import re

_SOFT_BREAK = re.compile(r"(?<=\S)\n(?=\S)")


def format_description(docstring: str) -> str:
    """Join the lines of each paragraph, so that only the terminal wraps them. Indented lines stay apart.

    They lose one level of indentation, which Typer would remove in some descriptions and keep in others.
    """
    joined = _SOFT_BREAK.sub(" ", inspect.cleandoc(docstring))
    return joined.replace("\n  ", "\n")
