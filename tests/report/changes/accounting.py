"""Checks that a list of changes hides nothing, and that each of its entries is true."""

import re
from collections import Counter

from lab.core.texts import printable
from lab.report.changes.effects import Effect
from lab.report.changes.entries import list_entries, read_numbers
from lab.report.changes.layout import Layout, lay_out
from lab.report.changes.quantities import format_sides
from lab.responses.differences import Direction


def check_full_list(rows, lines):
    """Each row of ``--json`` stands below its own pod, with the whole of both values."""
    by_pod = {}
    for line in lines:
        if line.depth == 2:
            details = by_pod.setdefault(line.text.partition(" (")[0], set())
        elif line.depth == 3:
            details.add(line.text)
    anywhere = set().union(*by_pod.values())
    for row in rows:
        details = by_pod[row["pod"]] if row["pod"] else anywhere
        old, new = format_sides(row["a"], row["b"], row["unit"], row["quantity"].rpartition(": ")[2])
        expected = printable(f"{row['quantity']}: {old} → {new}")
        assert expected in details or any(has_counts(text, row) for text in details)


def has_counts(text, row):
    """Return whether a line counts all values of a row but one, which it names."""
    counts = re.findall(rf" in (\d+) of {len(row['a'])}, and in (\d+) of {len(row['b'])};", text)
    expected = Counter((str(row["a"].count(value)), str(row["b"].count(value))) for value in {*row["a"], *row["b"]})
    is_complete = Counter(counts) < expected and len(counts) == expected.total() - 1
    return text.startswith(f"{row['quantity']}: ") and "; otherwise " in text and is_complete


def find_sign(change):
    old, new = read_numbers(change)
    return None if None in (old, new) else (new > old) - (new < old)


def check_brief_list(quantities):
    """Each quantity belongs to an entry that is shown with its number of pods, or that a line names or counts."""
    entries = list_entries(quantities)
    text = "\n".join(line.text for line in lay_out(entries, Layout()))
    assert {id(change.quantity) for entry in entries for change in entry.list_all()} == set(map(id, quantities))
    reports = {id(change.quantity) for entry in entries if entry.effect is Effect.REPORT for change in entry.changes}
    if reports:
        assert f"{len(reports)} difference" in text
    for entry in entries:
        for part in (entry, *entry.consequences):
            assert set(part.members) <= set(entry.members)
            assert len({change.quantity.direction for change in part.changes}) == 1
            if not part.first.words and part.effect not in (Effect.KEPT, Effect.DROPPED):
                assert len(set(map(find_sign, part.changes))) == 1
        if entry.effect is not Effect.REPORT:
            alone = "\n".join(line.text for line in lay_out([entry], Layout()))
            check_count(entry, alone)
            is_shown = alone.partition("\n")[2].partition("\n(seen once):")[0] in text
            assert is_shown or (entry.first.quantity.direction is not Direction.WORSE and "\nAlso " in text)


def check_count(entry, text):
    pods = {change.owner.name for change in entry.changes}
    if entry.effect is Effect.SETTING:
        assert entry.first.name in text
    elif entry.effect is Effect.DEFAULT and len(pods) > 1:
        assert f"({len(pods)} pods)" in text
    else:
        assert any(printable(pod) in text for pod in pods)
        assert len(pods) == 1 or f" and {len(pods) - 1} more" in text
