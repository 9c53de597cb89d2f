"""How `lab scan`, `lab why` and `lab try` list the input that could produce or change a pod but was not evaluated."""

import sys
from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from lab.core.formatting import count, group_pairs, wrap
from lab.core.model import JSON
from lab.core.texts import printable
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import TEMPLATE, Gap, Unjudged
from labtools.unjudged.wording import MAX_NAMED, Words, count_nouns, describe_unjudged, get_words

SHOWN = 10
"""The most entries of a group without --details."""
ABOUT_PODS = (Gap.OTHER_VALUES, Gap.DISABLED, Gap.CUSTOM, Gap.CODE, Gap.SCOPE, Gap.ADMISSION)
"""These concern only pods. The check of the objects names all other input that is left out."""


def format_entry(entry: Unjudged) -> str:
    """Return the name, the place and the error of an entry, fit to print."""
    return printable(describe_unjudged(entry))


def format_advice(entry: Unjudged) -> str:
    reason = get_words(entry).reason
    return printable(f"{reason}: {entry.command}" if entry.command else reason)


def describe_unevaluated(entry: Unjudged) -> JSON:
    fields = {name: getattr(entry, name) for name in ("file", "line", "title", "namespace", "command")}
    return {"reason": format_advice(entry), **fields, "error": printable(entry.error) or None}


def name_files(files: Iterable[str], most: int = MAX_NAMED) -> str:
    """Name the first few of some files, and count the others."""
    names = sorted(set(files))
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return printable(", ".join(names[:most]) + more)


def format_omissions(account: InputAccount) -> str:
    """Return sentences that count what is left out on purpose; empty if nothing is."""
    sentences = []
    if account.excluded:
        sentences.append(f"Excluded: {count(len(account.excluded), 'path')}.")
    skipped = {"test file": account.list_files(Gap.TEST), "unparsable file": account.list_files(Gap.NO_OBJECT)}
    if parts := [count(len(files), noun) for noun, files in skipped.items() if files]:
        sentences.append(f"Skipped: {', '.join(parts)}.")
    return " ".join(sentences)


def format_remedies(entries: Iterable[Unjudged]) -> Iterator[tuple[str, list[str]]]:
    """Yield a text for each reason, with the number of its entries and the first file, and the commands to use."""
    for words, members in _group_by_reason(entries).items():
        first = min(members, key=lambda entry: entry.file)
        remedy = _state_remedy(words)
        files = name_files((entry.file for entry in members), 1)
        error = f": {printable(first.error).rstrip('.')}" if first.chart and first.error and len(members) == 1 else ""
        text = f"{count_nouns(members)} ({files}): {words.state_reason(members)}{error}. {remedy}"
        commands = sorted({printable(entry.command) for entry in members if entry.command})
        yield text.rstrip(), [] if remedy else commands


def _state_remedy(words: Words) -> str:
    """Return the sentence that closes a gap, unless that takes a command."""
    return "" if words.command else words.remedy[:1].upper() + words.remedy[1:]


def _group_by_reason(entries: Iterable[Unjudged]) -> dict[Words, list[Unjudged]]:
    return group_pairs((get_words(entry), entry) for entry in sorted(entries, key=lambda entry: entry.gap.value))


def format_groups(
    entries: Iterable[Unjudged], *, details: bool = False, width: int = sys.maxsize
) -> Iterator[tuple[str, bool]]:
    """Yield lines that list the entries by reason, and whether each is a heading. Other lines must not be wrapped."""
    for words, members in _group_by_reason(entries).items():
        yield "", False
        remedy = "" if members[0].command else _state_remedy(words)
        yield f"Not evaluated, because {words.state_reason(members)} ({len(members)}). {remedy}".rstrip(), True
        for line in _format_members(members, width, details=details):
            yield line, False


def _format_members(members: list[Unjudged], width: int, *, details: bool) -> Iterator[str]:
    shown = members if details else members[:SHOWN]
    is_shared = len({entry.command for entry in members}) == 1
    for entry in shown:
        yield from wrap(format_entry(entry), width, "  ", hang=4)
        if entry.command and not is_shared:
            yield f"    {printable(entry.command)}"
    if len(shown) < len(members):
        yield f"  and {len(members) - len(shown)} more (--details)"
    if is_shared and members[0].command:
        yield f"  Use: {printable(members[0].command)}"


def format_count(entries: Iterable[Unjudged], unreadable: Collection[str] = ()) -> str:
    """Return a sentence that counts the entries and the files with errors; empty if there are none."""
    errors = f"{count(len(unreadable), 'input')} with errors" if unreadable else ""
    text = "; ".join(filter(None, [count_nouns(entries), errors]))
    return f"Not evaluated: {text}." if text else ""


def format_problems(problems: Iterable[Unjudged], *, details: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield a message for each problem and whether it is harmless. Long runs of one kind are cut short."""
    seen: Counter[tuple[bool, bool]] = Counter()
    for problem in problems:
        is_harmless = problem.gap is not Gap.UNREADABLE
        key = (is_harmless, problem.noun == TEMPLATE)
        seen[key] += 1
        if details or seen[key] <= SHOWN:
            yield format_entry(problem), is_harmless
    for (is_harmless, is_template), total in seen.items():
        if total > SHOWN and not details:
            noun = "more template" if is_template else "other"
            yield f"and {count(total - SHOWN, noun)} (--details)", is_harmless
