"""The last line of `lab check`: the verdict, what it rests on, and the remedy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from lab.core.formatting import count
from lab.report.changes.effects import Effect
from lab.tools.check.verdict import CheckVerdict
from lab.tools.check.wording import RENDERERS, WORDS
from lab.tools.reader.walk import STDIN
from lab.tools.unjudged.gaps import CHART, KUSTOMIZATION, Gap, Unjudged

_RENDERED_NOUNS = (CHART, KUSTOMIZATION, "Helm release", "source")
_FAULTS = (Gap.TOOL_MISSING, Gap.TOOL_FAILED, Gap.NO_VERDICT)
_DOWNLOADS = {Gap.REMOTE_BASE, Gap.REMOTE_DEPENDENCY}


def write_last_line(verdict: CheckVerdict) -> str:
    """Return a line such as ``Passed: 29 of 432 objects compared; 403 lack their CRD; no pod was judged.``."""
    failures = verdict.list_failures()
    if verdict.unanswered:
        failures.insert(0, f"no answer from {', '.join(cell.label for cell in verdict.unanswered)}")
    word = "Failed" if failures else "Passed"
    clauses = "; ".join(filter(None, [", ".join(failures), *_list_grounds(verdict)]))
    sentence = f"{'Incomplete' if verdict.fault_code else word}: {clauses}."
    return " ".join(filter(None, [sentence, advise(verdict, "lab check"), name_renderers(verdict, "lab check")]))


def _list_grounds(verdict: CheckVerdict) -> Iterator[str]:
    coverage = verdict.measure_coverage()
    activity = "compared" if len(verdict.versions) > 1 else "judged"
    yield f"{coverage.compared} of {count(coverage.total, 'object')} {activity}"
    standing = [entry for own in verdict.comparisons for entry in own.standing if entry.effect is Effect.REJECTED]
    if rejected := {member for entry in standing for member in entry.members}:
        yield f"{len(rejected)} rejected by both versions"
    for gap, number in coverage.gaps.items():
        singular, plural = WORDS[gap].counted
        yield f"{number} {singular if number == 1 else plural}"
    if coverage.one_sided:
        yield f"{coverage.one_sided} rendered for only some versions"
    others = [part for part in verdict.unjudged if part.gap is not Gap.EMPTY and part.noun != "object"]
    if unrendered := [part for part in others if part.noun in _RENDERED_NOUNS]:
        is_piped = all(part.file == STDIN for part in unrendered)
        yield f"{count_nouns(unrendered)} {'left to the pipe to render' if is_piped else 'not rendered'}"
    if nouns := count_nouns(part for part in others if part.noun not in _RENDERED_NOUNS):
        yield f"{nouns} not judged"
    if verdict.judged and not any(result.part.group_kind == ("", "Pod") for result in verdict.judged):
        yield "no pod was judged"


def count_nouns(parts: Iterable[Unjudged]) -> str:
    """Return a phrase such as ``2 Helm charts and 1 file``."""
    # A file can have several errors.
    distinct = {(part.noun, index if part.title else part.file): part.noun for index, part in enumerate(parts)}
    counts = [count(total, noun) for noun, total in Counter(distinct.values()).items()]
    return " and ".join(filter(None, [", ".join(counts[:-1]), *counts[-1:]]))


def advise(verdict: CheckVerdict, program: str) -> str:
    """Return the remedy for the gravest reason to fail, or nothing if there is none."""
    gaps = verdict.group_gaps()
    failing = set(filter(verdict.is_failure, gaps))
    if verdict.unanswered:
        return "The error above has the cause."
    if fault := next((gap for gap in _FAULTS if gap in gaps), None):
        return f"{gaps[fault][0].error}: {WORDS[fault].advise(program)}"
    if verdict.list_harms():
        return "Correct that before the upgrade." if len(verdict.versions) > 1 else "Correct what is rejected."
    if not verdict.judged:
        remedies = [WORDS[gap].advise(program) for gap in gaps if WORDS[gap].remedy and (gap in failing or not failing)]
        return f"To judge an object, {remedies[0] if remedies else 'correct the parts above.'}"
    if not failing:
        return ""
    if failing <= _DOWNLOADS:
        return "Add --download to fetch what is missing, or --allow-unjudged to pass without it."
    return "Correct the parts above, or add --allow-unjudged to pass without them."


def name_renderers(verdict: CheckVerdict, program: str) -> str:
    """Return a sentence with the pipe that renders what Flux or Argo CD deploys, unless the input is a pipe."""
    deployed = [part for part in verdict.unjudged if part.gap in (Gap.RELEASE, Gap.GIT_SOURCE)]
    groups = {part.group for part in deployed if part.file != STDIN}
    pipes = [pipe for ending, pipe in RENDERERS.items() if any(group.endswith(ending) for group in groups)]
    return f"For the releases and sources: {'; '.join(pipes).format(program=program)}" if pipes else ""
