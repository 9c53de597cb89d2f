"""Render a scan report for the terminal."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from rich.cells import cell_len

from lab.core.formatting import align, group_pairs, wrap
from lab.manifest.unevaluated import format_groups
from lab.rules.cgroups import BEST_EFFORT
from lab.scan.advice import select_primary
from lab.scan.answer import Cause, Line, Report, title
from lab.scan.diagnosis import RUNNER_CONFIG

MAX_ROWS = 20
"""The most causes per fix (without --details), and the most entries per heading."""

_INDENT = " " * 6
_HARM = (
    "Such a pod gets little CPU next to busy pods, is among the first to be killed when memory runs out, and a quota "
    "may reject it."
)


def render_lines(report: Report, width: int, *, details: bool) -> Iterator[Line]:
    """Yield the report wrapped to ``width``. Paths and commands are never broken."""
    if report.is_incomplete and not (report.objects or report.unevaluated):
        # Only the errors are printed.
        return
    headline, style = report.headline()
    yield from _wrap(headline, width, style=style)
    for diagnosis in report.warnings:
        warning = f"warning: {diagnosis.where}  {title(diagnosis)}: {diagnosis.warning}"
        yield from _wrap(warning, width, "  ", style="possible", hang=4)
    if not report.hits and not report.later_hits:
        yield from _render_runners(report, width)
    listed = report.causes([*report.hits, *report.later_hits])
    by_fix = group_pairs((cause.fixes if details else select_primary(cause.fixes), cause) for cause in listed)
    for fixes, causes in by_fix.items():
        yield "", "plain"
        shown = causes if details else causes[:MAX_ROWS]
        yield from _render_rows(shown, width)
        if len(shown) < len(causes):
            yield f"  … and {len(causes) - len(shown)} more: --details", "plain"
        yield from _render_fixes(report, fixes, causes, width)
        if details:
            yield from _render_details(causes, width)
    if any(diagnosis.affected and diagnosis.wrong == BEST_EFFORT for diagnosis in report.diagnoses):
        yield "", "plain"
        yield from _wrap(_HARM, width)
    if report.hits and not details:
        yield "More: --details (effects, what does not help), -o json", "plain"
    if cure := report.cure():
        yield "", "plain"
        yield from _wrap(cure[0], width)
        yield f"  {cure[1]}", "fix"
    for line, is_heading in format_groups(report.unevaluated, details=details):
        yield from _wrap(line, width, style="possible") if is_heading else [(line, "plain")]


def _render_rows(causes: Sequence[Cause], width: int) -> Iterator[Line]:
    for cause, start in zip(causes, align([(cause.place, cause.title) for cause in causes]), strict=True):
        style = "affected" if cause.diagnoses[0].affected else "possible"
        if cell_len(f"{start}  should be Guaranteed") <= width:
            yield f"{start}  {cause.should_be}".rstrip(), style
        else:
            yield f"  {cause.place}", style
            yield from _wrap(", ".join(filter(None, (cause.title, cause.should_be))), width, _INDENT)
        for note in (*_list_row_notes(cause), *(f"with defaults from {name}" for name in cause.texts("defaults"))):
            yield from _wrap(note, width, _INDENT)


def _list_row_notes(cause: Cause) -> list[str]:
    """Return what an uncertain answer depends on, and the class that a recreated pod would get."""
    entries = (entry for entry in cause.diagnoses if entry.affected is None or entry.depends or entry.stored)
    return list(dict.fromkeys(entry.note for entry in entries if entry.note))


def _render_runners(report: Report, width: int) -> Iterator[Line]:
    """Explain why each runner is unaffected, so that the user can confirm a configuration change."""
    runners = [
        diagnosis for diagnosis in report.diagnoses if diagnosis.reason == RUNNER_CONFIG and not diagnosis.warning
    ]
    for diagnosis in runners[:MAX_ROWS]:
        yield from _wrap(f"{diagnosis.where}  {title(diagnosis)}: {diagnosis.note}", width, "  ", hang=4)


def _render_fixes(report: Report, fixes: Sequence[str], causes: Sequence[Cause], width: int) -> Iterator[Line]:
    for number, fix in enumerate(fixes):
        yield from _wrap(fix if number else f"fix: {fix}", width, _INDENT, style="fix")
    for namespace, restarted in group_pairs(cause.restarts for cause in causes if cause.restarts).items():
        yield f"{_INDENT}{report.kubectl('rollout', 'restart', '-n', namespace, *restarted)}", "fix"


def _render_details(causes: Sequence[Cause], width: int) -> Iterator[Line]:
    for heading, name in (("effects", "effects"), ("does not help", "no_help"), ("note", "note")):
        relevant = [cause for cause in causes if name != "note" or not _list_row_notes(cause)]
        texts = list(dict.fromkeys(text for cause in relevant for text in cause.texts(name)))
        if texts:
            yield f"{_INDENT}{heading}:", "plain"
        for text in texts[:MAX_ROWS]:
            yield from _wrap(f"- {text}", width, f"{_INDENT}  ", hang=2)


def _wrap(text: str, width: int, indent: str = "", *, style: str = "plain", hang: int = 0) -> Iterator[Line]:
    return ((line, style) for line in wrap(text, width, indent, hang))
