"""Split the user's ``results/notes.md``. Reports show its "What to do" section near the top."""

from __future__ import annotations

import re

ADVICE = re.compile(r"^## What to do\n(?P<text>.*?)(?=^## |\Z)", flags=re.MULTILINE | re.DOTALL)


def extract_advice(notes: str) -> str:
    """Return the body of the "What to do" section, or an empty string."""
    match = ADVICE.search(notes)
    return match["text"].strip() if match else ""


def remove_advice(notes: str) -> str:
    """Return the notes without the "What to do" section."""
    return ADVICE.sub("", notes).strip()
