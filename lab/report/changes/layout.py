"""Lay out entries as lines: briefly, with one example for each, or with every pod and the whole of both values."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from lab.core.formatting import count, group_pairs
from lab.core.markdown import escape_block_start, escape_literal
from lab.core.texts import printable
from lab.report.changes.effects import Change, Effect
from lab.report.changes.entries import ChangeEntry
from lab.report.changes.quantities import Quantity
from lab.report.changes.subjects import NODE
from lab.report.changes.wording import choose_example, describe_sent, format_whole, join_names, write_title
from lab.responses.differences import LEARNT_FIELD, OUTCOME
from lab.responses.paths import ABSENT

HEADINGS = {
    Effect.REJECTED: "Newly rejected",
    Effect.STOPPED: "No longer runs, or is evicted",
    Effect.CLASS: "Another QoS class",
    Effect.LIMITS: "Other limits, scores or usage",
    Effect.BEHAVIOUR: "Other behaviour at run time",
    Effect.WARNED: "New warnings",
    Effect.DROPPED: "Kept before, now dropped",
    Effect.KEPT: "Dropped before, now kept",
    Effect.STORED: "Stored with another value",
    Effect.ACCEPTED: "Newly accepted",
    Effect.STARTED: "Runs now, and did not before",
    Effect.DEFAULT: "Defaults and settings",
    Effect.SETTING: "Defaults and settings",
    Effect.REPORT: "Statuses, events and messages",
}
_VERBS = {
    Effect.REJECTED: ("is newly rejected", "are newly rejected"),
    Effect.STOPPED: ("no longer runs", "no longer run"),
    Effect.CLASS: ("gets another class", "get another class"),
    Effect.LIMITS: ("has other limits, scores or usage", "have other limits, scores or usage"),
    Effect.BEHAVIOUR: ("behaves differently", "behave differently"),
    Effect.WARNED: ("gets a new warning", "get a new warning"),
    Effect.DROPPED: ("loses a field", "lose a field"),
    Effect.KEPT: ("keeps a field that was dropped", "keep a field that was dropped"),
    Effect.STORED: ("is stored with another value", "are stored with another value"),
    Effect.ACCEPTED: ("is newly accepted", "are newly accepted"),
    Effect.STARTED: ("runs now", "run now"),
}
MAX_CLAUSES = 3
MAX_NAMES = 4
MAX_CONSEQUENCES = 8
TIMED = "(seen once)"
TIMED_LEGEND = f"{TIMED}: a side has one measurement, so timing can be the cause."
_ON_ONE_LINE = (Effect.KEPT, Effect.DROPPED)
_MOST_ENTRIES = {Effect.LIMITS: 6, Effect.BEHAVIOUR: 6, Effect.KEPT: 3, Effect.STORED: 3}
"""A brief list only names the topics of the further entries under these headings."""


class Line(NamedTuple):
    """A heading or a paragraph at depth 0, an entry at depth 1, or one of its details."""

    text: str
    depth: int = 0
    is_heading: bool = False
    is_worse: bool = False
    command: str = ""
    """Follows the text on the terminal. It is never wrapped, so that a copy has all of its flags."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """How a command lists its entries."""

    is_brief: bool = True
    names_all: bool = False
    """Whether a brief list has every entry, and names every pod that it counts."""
    headings: Mapping[Effect, str] = field(default_factory=dict)
    """These replace the usual ones."""
    mark: Callable[[Quantity], str] = lambda quantity: ""
    """Returns a remark for an entry, such as that it comes from the reference."""
    locate_evidence: Callable[[Quantity], str] = lambda quantity: ""
    all_details: str = "--verbose lists them."


def summarize(entries: Iterable[ChangeEntry]) -> str:
    """Count the pods under the first headings, as in ``2 pods are newly rejected, and 1 gets another class``."""
    members = [((entry.effect, owner.noun), owner) for entry in entries for owner, _ in entry.members]
    members = [(key, owner) for key, owner in members if key[0] in _VERBS]
    # What changes on the node mostly follows from its pods, and so does the rejection of a step that creates one.
    members = [(key, owner) for key, owner in members if owner != NODE] or members
    of_pods = {effect for (effect, noun), _ in members if noun == "pod"}
    members = [(key, owner) for key, owner in members if owner.noun != "step" or key[0] not in of_pods]
    clauses = []
    last_noun = ""
    for (effect, noun), owners in list(group_pairs(members).items())[:MAX_CLAUSES]:
        number = len(set(owners))
        subject = str(number) if noun == last_noun else count(number, noun)
        singular, plural = _VERBS[effect]
        clauses.append(f"{NODE.name if noun == NODE.noun else subject} {singular if number == 1 else plural}")
        last_noun = noun
    return ", and ".join(filter(None, [", ".join(clauses[:-1]), *clauses[-1:]]))


def lay_out(entries: Sequence[ChangeEntry], layout: Layout, remarks: Sequence[str] = ()) -> list[Line]:
    """Return the entries under their headings, and a closing paragraph that ends with the ``remarks``."""
    reports = [entry for entry in entries if layout.is_brief and entry.effect is Effect.REPORT]
    listed = entries[: len(entries) - len(reports)]
    headings = {**HEADINGS, **layout.headings}
    lines = []
    for heading, group in group_pairs((headings[entry.effect], entry) for entry in listed).items():
        lines.append(Line(heading, is_heading=True, is_worse=group[0].is_worse))
        lines += _lay_out_briefly(group, layout) if layout.is_brief else _lay_out_fully(group, layout)
    closing = [TIMED_LEGEND] if any(entry.is_timed for entry in listed) else []
    if reports:
        closing.append(_fold_reports(reports, layout))
    if closing := [*closing, *remarks]:
        lines.append(Line(" ".join(closing)))
    return [line._replace(text=printable(line.text)) for line in lines]


def _lay_out_briefly(entries: Sequence[ChangeEntry], layout: Layout) -> Iterator[Line]:
    most = _MOST_ENTRIES.get(entries[0].effect, len(entries))
    shown = entries if layout.names_all or len(entries) <= most + 2 else entries[:most]
    for entry in shown:
        yield from _write_brief_entry(entry, layout)
    if rest := entries[len(shown) :]:
        topics = join_names([entry.first.topic for entry in rest], 2 * MAX_NAMES)
        first, *others = dict.fromkeys(owner for entry in rest for owner, _ in entry.members)
        more = f" and {len(others)} more" if others else ""
        yield Line(f"Also {topics}, in {first.cite()}{more}", 1)


def _write_brief_entry(entry: ChangeEntry, layout: Layout) -> Iterator[Line]:
    example = choose_example(entry)
    title = _write_marked_title(entry, example, layout)
    where = _locate(entry, example, layout)
    if entry.effect is Effect.SETTING:
        yield Line(title, 1)
    elif entry.effect is Effect.DEFAULT:
        owners = {owner for owner, _ in entry.members}
        who = example.owner.name if len(owners) == 1 else count(len(owners), example.owner.noun)
        yield Line(f"{title} where it is not set ({who})", 1)
    elif entry.effect in _ON_ONE_LINE:
        yield Line(f"{title}, in {where}", 1)
    else:
        yield Line(title, 1)
        yield Line(where, 2)
        yield from (Line(text, 2) for text in _describe_example(example))
        yield from (Line(text, 2) for text in _count_other_reasons(entry, example))
        yield from (Line(text, 2) for text in _describe_consequences(entry))
        yield from (Line(text, 2) for text in _list_caveats(entry))
    if entry.effect < Effect.DEFAULT and (evidence := layout.locate_evidence(example.quantity)):
        yield Line(f"Evidence: {evidence}", 2)


def _write_marked_title(entry: ChangeEntry, example: Change, layout: Layout) -> str:
    title = write_title(entry, example)
    if entry.effect is Effect.DEFAULT and set(example.a) == {ABSENT}:
        title = f"New default: {example.topic} is {example.b[0]}"
    elif entry.effect is Effect.DEFAULT:
        title = f"Default of {title}"
    elif entry.effect is Effect.SETTING:
        title = f"Every kubelet: {title}"
    elif entry.effect is Effect.ACCEPTED and example.words and example.name != OUTCOME:
        title = f"Was rejected: {title}"
    versions = ", ".join(dict.fromkeys(version for _, version in entry.members))
    remarks = [f"(on {versions})" if versions and entry.effect is Effect.SETTING else "", layout.mark(example.quantity)]
    return " ".join(filter(None, [title, *remarks, TIMED if entry.is_timed else ""]))


def _cite(change: Change) -> str:
    keys, _ = change.find_sent()
    place = change.owner.cite(keys)
    return f"{place} on {change.version}" if change.version else place


def _locate(entry: ChangeEntry, example: Change, layout: Layout) -> str:
    """Name the example, with its steps and containers, and count or name the other pods."""
    member_changes = [change for change in entry.changes if change.member == example.member]
    parts = [_cite(example)]
    if len({change.name for change in entry.changes}) > 1:
        parts.append(join_names([change.quantity.description.owner for change in member_changes], MAX_NAMES))
    # The moments of other stages are only the names of their raw files.
    steps = [f'"{change.step}"' for change in member_changes if change.step and change.quantity.key[0] == "steps"]
    if steps and example.owner.noun != "step":
        parts.append(f"at step {join_names(steps, 1)}")
    text = ", ".join(filter(None, parts))
    others = {change.member: change for change in reversed(entry.changes) if change.member != example.member}
    if not others:
        return text
    has_other_words = len({change.words for change in entry.changes}) > 1 and example.name != OUTCOME
    remark = " for the same field" if has_other_words else ""
    if all(owner == example.owner for owner, _ in others):
        return f"{text}; also on {', '.join(version for _, version in reversed(others))}"
    if layout.names_all:
        return f"{text}; also{remark}: {', '.join(map(_cite, reversed(others.values())))}"
    return f"{text}{',' if any(parts[1:]) else ''} and {len(others)} more{remark}"


def _describe_example(example: Change) -> Iterator[str]:
    if example.name == OUTCOME and example.words:
        label = "Message before" if example.effect in (Effect.ACCEPTED, Effect.STARTED) else "Message"
        yield f"{label}: {example.words}"
    if sent := describe_sent(example):
        yield f"Sent: {sent}"


def _list_caveats(entry: ChangeEntry) -> list[str]:
    caveats = {change.owner.caveat for change in entry.changes if entry.effect is Effect.REJECTED}
    return sorted(filter(None, caveats))


def _count_other_reasons(entry: ChangeEntry, example: Change) -> Iterator[str]:
    """An object can have several invalid values in one list. Its entry quotes only the first of them."""
    reasons = {(change.member, change.words) for change in entry.changes}
    if entry.effect is Effect.REJECTED and example.words and len(reasons) > len(entry.members):
        yield f"{len(reasons)} such reasons in all; --verbose lists them."


def _describe_consequences(entry: ChangeEntry) -> Iterator[str]:
    """Yield a sentence for each set of pods that have the same further changes."""
    shown = entry.consequences[:MAX_CONSEQUENCES]
    by_members = group_pairs((frozenset(below.members), below) for below in shown)
    for members, group in sorted(by_members.items(), key=lambda item: -len(item[0])):
        if len(members) == len(entry.members):
            prefix = "Also"
        elif len(members) == 1:
            prefix = f"In {min(members)[0].name}"
        else:
            prefix = f"In {len(members)} of them"
        yield f"{prefix}: {'; '.join(write_title(below, choose_example(below)) for below in group)}"
    if rest := entry.consequences[len(shown) :]:
        yield f"Also changed: {join_names([below.first.topic for below in rest], MAX_NAMES)}"


def _fold_reports(entries: Sequence[ChangeEntry], layout: Layout) -> str:
    """Name what timing cannot explain, and count the rest."""
    quantities = {id(change.quantity) for entry in entries for change in entry.changes}
    total = f"{count(len(quantities), 'difference')} in statuses and messages"
    certain = [_name_report(entry.first) for entry in entries if not entry.is_timed]
    certain.sort(key=lambda name: name != LEARNT_FIELD)
    if not certain:
        return f"{total}, which timing can cause. {layout.all_details}".strip()
    return f"{total}, such as {certain[0]}. {layout.all_details}".strip()


def _name_report(change: Change) -> str:
    """The new items of one list share its name."""
    return change.topic.removesuffix("]").rpartition("[")[0] if change.topic.endswith("]") else change.topic


def _lay_out_fully(entries: Sequence[ChangeEntry], layout: Layout) -> Iterator[Line]:
    for entry in entries:
        yield Line(_write_marked_title(entry, choose_example(entry), layout), 1)
        for changes in group_pairs((change.member, change) for change in entry.list_all()).values():
            yield Line(_cite(changes[0]), 2)
            details = [*_describe_example(changes[0]), *map(format_whole, changes)]
            yield from (Line(text, 3) for text in dict.fromkeys(details))
        yield from (Line(text, 2) for text in _list_caveats(entry))


def format_markdown(lines: Sequence[Line]) -> str:
    """Return the lines as headings, paragraphs and nested lists."""
    parts = []
    previous = Line("")
    for line in lines:
        text = escape_literal(line.text)
        if line.depth:
            separator = "\n" if previous.depth else "\n\n"
            parts.append(f"{separator}{'  ' * (line.depth - 1)}- {escape_block_start(text)}")
        else:
            parts.append(f"\n\n### {text}" if line.is_heading else f"\n\n{escape_block_start(text)}")
        previous = line
    return "".join(parts).lstrip("\n")
