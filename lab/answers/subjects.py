"""Name many differences in one line."""

from __future__ import annotations

import re
from collections.abc import Iterable

MAX_SUBJECTS = 8


def join_subjects(subjects: Iterable[str], most: int = MAX_SUBJECTS) -> str:
    """Name the first few subjects, and count the others. The new items of one list share its name."""
    distinct = list(dict.fromkeys(re.sub(r"\[\w+\](?= \(node\))", "", subject) for subject in subjects))
    names = ", ".join(distinct[:most])
    others = len(distinct) - most
    return f"{names}, and {others} more" if others > 0 else names
