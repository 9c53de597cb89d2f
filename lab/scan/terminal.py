"""The answer to a scan for people, in lines that fit their terminal."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence

from lab.rules.cgroups import BEST_EFFORT
from lab.scan.advice import nearest
from lab.scan.answer import Cause, Line, Report, title
from lab.scan.diagnosis import RUNNER_CONFIG

MAX_ROWS = 20
"""Causes under one fix, and texts under one heading, that are shown without --details."""

_INDENT = " " * 6
_HARM = (
    "Such a pod gets little CPU next to busy pods, is among the first to be killed when memory runs out, and a quota "
    "may refuse it."
)


def lines(report: Report, width: int, *, details: bool) -> Iterator[Line]:
    """The answer, in lines of ``width``; words longer than that, such as paths, stay whole, and so do commands."""
    if report.is_incomplete and not report.objects:
        # The errors say it all.
        return
    headline, style = report.headline()
    yield from _wrapped(headline, width, style=style)
    for diagnosis in report.warnings:
        warning = f"warning: {diagnosis.where}  {title(diagnosis)}: {diagnosis.warning}"
        yield from _wrapped(warning, width, "  ", style="possible", hang=4)
    if not report.hits and not report.later_hits:
        yield from _runners(report, width)
    by_fix: dict[tuple[str, ...], list[Cause]] = {}
    for cause in report.causes([*report.hits, *report.later_hits]):
        by_fix.setdefault(cause.fixes if details else nearest(cause.fixes), []).append(cause)
    for fixes, causes in by_fix.items():
        yield "", "plain"
        shown = causes if details else causes[:MAX_ROWS]
        yield from _rows(shown, width)
        if len(shown) < len(causes):
            yield f"  … and {len(causes) - len(shown)} more: --details", "plain"
        yield from _fixes(report, fixes, causes, width)
        if details:
            yield from _details(causes, width)
    if any(diagnosis.affected and diagnosis.wrong == BEST_EFFORT for diagnosis in report.diagnoses):
        yield "", "plain"
        yield from _wrapped(_HARM, width)
    if report.hits and not details:
        yield "More: --details (effects, what does not help), -o json", "plain"
    if cure := report.cure():
        yield "", "plain"
        yield from _wrapped(cure[0], width)
        yield f"  {cure[1]}", "fix"


def _rows(causes: Sequence[Cause], width: int) -> Iterator[Line]:
    """A row for each cause in columns, or in lines of their own where the columns do not fit."""
    cells = [(cause.place, cause.title, cause.should_be) for cause in causes]
    first, second = (max(len(row[column]) for row in cells) for column in (0, 1))
    for cause, (place, name, should_be) in zip(causes, cells, strict=True):
        style = "affected" if cause.diagnoses[0].affected else "possible"
        row = f"  {place:<{first}}  {name:<{second}}  {should_be}".rstrip()
        if 2 + first + 2 + second + 2 + len("should be Guaranteed") <= width:
            yield row, style
        else:
            yield f"  {place}", style
            yield from _wrapped(", ".join(part for part in (name, should_be) if part), width, _INDENT)
        if cause.diagnoses[0].affected is None or cause.diagnoses[0].depends:
            yield from _wrapped(cause.diagnoses[0].note, width, _INDENT)


def _runners(report: Report, width: int) -> Iterator[Line]:
    """Why configurations of GitLab Runner are fine: it depends on settings that somebody may have just made."""
    runners = [
        diagnosis for diagnosis in report.diagnoses if diagnosis.reason == RUNNER_CONFIG and not diagnosis.warning
    ]
    for diagnosis in runners[:MAX_ROWS]:
        yield from _wrapped(f"{diagnosis.where}  {title(diagnosis)}: {diagnosis.note}", width, "  ", hang=4)


def _fixes(report: Report, fixes: Sequence[str], causes: Sequence[Cause], width: int) -> Iterator[Line]:
    """What fixes these causes, with the commands for those that need only a restart."""
    for number, fix in enumerate(fixes):
        text, *to_paste = fix.split("\n")
        yield from _wrapped(text if number else f"fix: {text}", width, _INDENT, style="fix")
        yield from ((f"{_INDENT}{line}", "fix") for line in to_paste)
    names: dict[str, list[str]] = {}
    for namespace, name in filter(None, (cause.restarts for cause in causes)):
        names.setdefault(namespace, []).append(name)
    for namespace, restarted in names.items():
        yield f"{_INDENT}{report.kubectl('rollout', 'restart', '-n', namespace, *restarted)}", "fix"


def _details(causes: Sequence[Cause], width: int) -> Iterator[Line]:
    """Effects, what does not help and notes, each text once for all causes of a fix."""
    for heading, name in (("effects", "effects"), ("does not help", "no_help"), ("note", "note")):
        # The note of what is possibly affected stands in its row.
        known = [cause for cause in causes if name != "note" or cause.diagnoses[0].affected]
        texts = list(dict.fromkeys(text for cause in known for text in cause.texts(name)))
        if texts:
            yield f"{_INDENT}{heading}:", "plain"
        for text in texts[:MAX_ROWS]:
            yield from _wrapped(f"- {text}", width, f"{_INDENT}  ", hang=2)


def _wrapped(text: str, width: int, indent: str = "", *, style: str = "plain", hang: int = 0) -> Iterator[Line]:
    later = indent + " " * hang
    for line in textwrap.wrap(
        text, width, initial_indent=indent, subsequent_indent=later, break_long_words=False, break_on_hyphens=False
    ):
        yield line, style
