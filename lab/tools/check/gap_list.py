"""List the parts that were not judged."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from lab.report.changes.layout import Line
from lab.report.changes.wording import join_names
from lab.terminal import console
from lab.tools.check.closing import count_nouns
from lab.tools.check.parts import Gap
from lab.tools.check.results import Result
from lab.tools.check.verdict import Verdict
from lab.tools.check.wording import WORDS

MAX_NAMED = 3


def list_gaps(verdict: Verdict, program: str, gate: str) -> Iterator[Line]:
    """Yield every part that fails the ``gate``, with its cause. Count the others, unless they are few."""
    groups = verdict.group_gaps()
    for fails, heading in ((True, f"Not judged, which fails {gate}"), (False, "Not judged")):
        own = {gap: members for gap, members in groups.items() if verdict.is_failure(gap) is fails}
        is_whole = fails or console.is_verbose()
        is_few = sum(map(len, own.values())) <= 2 * MAX_NAMED
        if own:
            yield Line(
                heading if is_whole or is_few else f"{heading} (--verbose lists all)", is_heading=True, is_worse=fails
            )
        for gap, members in own.items():
            words = WORDS[gap]
            advice = words.advise(program)
            remedy = f" {advice[0].upper()}{advice[1:]}" if advice else ""
            if is_whole or is_few:
                yield Line(f"Because {words.reason}.{remedy}", 1)
                yield from (Line(_describe(result), 2) for result in members)
            else:
                yield Line(f"Because {words.reason}: {_name_briefly(gap, members)}.{remedy}", 1)


def _describe(result: Result) -> str:
    part = result.part
    place = f"{part.file}:{part.line}" if part.line and not part.title else part.subject.cite()
    return f"{place}: {result.detail}" if result.detail else place


def _name_briefly(gap: Gap, members: Sequence[Result]) -> str:
    if gap is Gap.NO_DEFINITION:
        kinds = Counter(result.part.value["kind"] for result in members)
        return f"{count_nouns(members)} ({join_names([kind for kind, _ in kinds.most_common()], MAX_NAMED)})"
    files = sorted((result.part.file for result in members), key=len)
    return f"{count_nouns(members)} ({join_names(files, MAX_NAMED if gap.fails() else 1)})"
