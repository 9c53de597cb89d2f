"""Prepare the docstring of a subcommand for a terminal of any width."""

from __future__ import annotations

import inspect
import re

_SOFT_BREAK = re.compile(r"(?<=\S)\n(?=\S)")


def format_description(docstring: str) -> str:
    """Join the lines of each paragraph, so that only the terminal wraps them. Indented lines stay as they are."""
    return _SOFT_BREAK.sub(" ", inspect.cleandoc(docstring))
