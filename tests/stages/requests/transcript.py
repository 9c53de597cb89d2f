"""The text of a transcript: one line for each request, with long inputs abbreviated and repeated polls collapsed."""

import json
import re
import shlex
from collections.abc import Sequence

import yaml

from lab.core.model import sha256_text

SLEEP = "sleep "
LONGEST_POLL = 12
"""The most lines that one round of a poll may have."""


def compute_digest(text: str) -> str:
    return sha256_text(text)[:12]


def format_command(argv: Sequence[str], stdin: str = "") -> str:
    line = " ".join(map(_format_argument, argv))
    # The number of a journal entry depends on everything before it. Saved files show what was read.
    line = re.sub(r"--cursor \d+", "--cursor CURSOR", line)
    if not stdin:
        return line
    return f"{line} < {_summarize_input(stdin)} ({compute_digest(stdin)})"


def _format_argument(argument: str) -> str:
    if "\n" in argument:
        return f"SCRIPT({compute_digest(argument)})"
    return shlex.quote(argument)


def _summarize_input(stdin: str) -> str:
    try:
        objects = [obj for obj in yaml.safe_load_all(stdin) if obj]
        return ", ".join(f"{obj['kind']}/{obj['metadata']['name']}" for obj in objects)
    except yaml.YAMLError, KeyError, TypeError:
        return "text"


def format_file(path: str, mode: int, text: str) -> list[str]:
    """Show a JSON configuration with a line for each key, and any other file by its digest."""
    title = f"write {path} (mode {mode:o})"
    if not text.startswith("{") or path.endswith("kubeconfig"):
        return [f"{title} ({compute_digest(text)})"]
    settings = [f"    {key}: {json.dumps(value)}" for key, value in json.loads(text).items()]
    return [title, *settings]


def collapse_polls(lines: Sequence[str]) -> list[str]:
    """Replace consecutive copies of lines that include a sleep with one copy and their number."""
    collapsed = []
    start = 0
    while start < len(lines):
        length, count = _find_poll(lines, start)
        if count == 1:
            collapsed.append(lines[start])
        else:
            collapsed.append(f"{count} times:")
            collapsed += [f"    {line}" for line in lines[start : start + length]]
        start += length * count
    return collapsed


def _find_poll(lines: Sequence[str], start: int) -> tuple[int, int]:
    """Return the length and the number of rounds of the shortest poll at ``start``; (1, 1) if there is none."""
    for length in range(1, LONGEST_POLL + 1):
        first = lines[start : start + length]
        count = 1
        while lines[start + count * length : start + (count + 1) * length] == first:
            count += 1
        if count > 1 and any(line.startswith(SLEEP) for line in first):
            return length, count
    return 1, 1
