"""List the parts that were not judged."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from lab.core.formatting import group_pairs
from lab.report.changes.layout import Line
from lab.report.changes.wording import join_names
from lab.terminal import console
from labtools.check.commands import choose_words, fill_command
from labtools.check.verdict import CheckVerdict
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.wording import MAX_NAMED, count_nouns, describe_unjudged

MAX_LISTED = 10


def list_gaps(verdict: CheckVerdict, program: str, gate: str, *, is_terse: bool = False) -> Iterator[Line]:
    """Yield every part that fails the ``gate``, with its cause. Count the others, unless they are few."""
    groups = verdict.group_gaps()
    failing = {gap: members for gap, members in groups.items() if verdict.is_failure(gap)}
    others = {gap: members for gap, members in groups.items() if gap not in failing}
    if failing:
        yield Line(f"Not judged, which fails {gate}", is_heading=True, is_worse=True)
        yield from _list_whole(failing, verdict, program)
    if not others:
        return
    if console.is_verbose() or (sum(map(len, others.values())) <= MAX_LISTED and not is_terse):
        yield Line("Not judged", is_heading=True)
        yield from _list_whole(others, verdict, program)
        return
    yield Line("Not judged (--verbose lists all)", is_heading=True)
    folded = [gap for gap in others if is_terse and not gap.fails() and gap is not Gap.NO_DEFINITION]
    for members in _split_reasons({gap: members for gap, members in others.items() if gap not in folded}, verdict):
        yield _explain(f"{_name_briefly(members)}:", members, verdict, program)
    if folded:
        yield Line(f"For other reasons: {count_nouns(member for gap in folded for member in others[gap])}.", 1)


def _list_whole(groups: Mapping[Gap, Sequence[Unjudged]], verdict: CheckVerdict, program: str) -> Iterator[Line]:
    for members in _split_reasons(groups, verdict):
        yield _explain("Because", members, verdict, program)
        yield from (Line(describe_unjudged(member), 2) for member in members)


def _split_reasons(groups: Mapping[Gap, Sequence[Unjudged]], verdict: CheckVerdict) -> Iterable[list[Unjudged]]:
    """Return the parts by their reason. Archives have another one than the other files of their gap."""
    return group_pairs((choose_words(part, verdict), part) for members in groups.values() for part in members).values()


def _explain(opening: str, members: Sequence[Unjudged], verdict: CheckVerdict, program: str) -> Line:
    words = choose_words(members[0], verdict)
    text = f"{opening} {words.state_reason(members)}. {words.remedy[:1].upper()}{words.remedy[1:]}"
    return Line(text.rstrip(), 1, command=fill_command(words.command, verdict, program))


def _name_briefly(members: Sequence[Unjudged]) -> str:
    gap = members[0].gap
    if gap is Gap.NO_DEFINITION:
        kinds = Counter(part.subject.kind for part in members if part.subject)
        return f"{count_nouns(members)} ({join_names([kind for kind, _ in kinds.most_common()], MAX_NAMED)})"
    files = sorted((part.file for part in members), key=len)
    return f"{count_nouns(members)} ({join_names(files, MAX_NAMED if gap.fails() else 1)})"
