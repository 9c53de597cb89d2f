"""Render a scan report for the terminal."""

from collections.abc import Iterator, Sequence

from rich.cells import cell_len

from lab.core.formatting import align, group_pairs, wrap
from lab.rules.cgroups import BEST_EFFORT
from labtools.scan.advice import RUNNER_CHECK, RUNNER_PATCH, RUNNER_UPGRADE, needs_runner_upgrade, select_primary
from labtools.scan.answer import Culprit, Line, Report, format_subject
from labtools.scan.diagnosis import RUNNER_CONFIG
from labtools.scan.messages import format_overlays

MAX_ROWS = 20
"""The most causes per fix (without --details), and the most entries per heading."""

_INDENT = " " * 6
_HARM = (
    "Such a pod gets little CPU next to busy pods, is among the first to be killed when memory runs out, and a quota "
    "may reject it."
)
_DETAIL_NAMES = {"effects": "effects", "does not help": "what does not help", "note": "notes"}
_PATCH = "If you cannot upgrade, add what `lab cure --for runner` prints to each configuration above"
_JOB_PODS = (
    "Job pods do not show whether the workaround `lab cure --for runner` is safe. Use it only if a scan of the "
    "runner's configuration recommends it."
)


def render_lines(report: Report, width: int, *, details: bool) -> Iterator[Line]:
    """Yield the report wrapped to ``width``. Paths and commands are never broken."""
    if report.account.has_errors and not (report.objects or report.account.unevaluated):
        # Only the errors are printed.
        return
    headline, style = report.summarize()
    yield from _wrap(headline, width, style=style)
    for diagnosis in report.warnings:
        warning = f"warning: {diagnosis.where}  {format_subject(diagnosis)}: {diagnosis.warning}"
        yield from _wrap(warning, width, "  ", style="possible", hang=4)
    listed = report.group_by_cause([*report.hits, *report.later_hits])
    if not listed:
        yield from _render_unaffected_runners(report, width, details=details)
    yield from _render_causes(report, listed, width, details=details)
    if any(diagnosis.affected and diagnosis.wrong == BEST_EFFORT for diagnosis in report.diagnoses):
        yield "", "plain"
        yield from _wrap(_HARM, width)
    hidden = _name_details(listed)
    if hidden and not details:
        yield from _wrap(f"More: --details ({', '.join(hidden)}), -o json", width)
    if cure := report.suggest_cure():
        description, command = cure
        yield "", "plain"
        yield from _wrap(description, width)
        yield f"  {command}", "fix"


def _render_causes(report: Report, listed: Sequence[Culprit], width: int, *, details: bool) -> Iterator[Line]:
    """List the runners to upgrade, and then the other causes, grouped by their fixes."""
    runners = []
    by_fix: dict[tuple[str, ...], list[Culprit]] = {}
    for cause in listed:
        fixes = cause.fixes
        if needs_runner_upgrade(fixes):
            runners.append(cause)
            continue
        shown = fixes if details else select_primary(fixes)
        by_fix.setdefault(shown, []).append(cause)
    if runners:
        yield from _render_runners(runners, width, details=details)
    for fixes, causes in by_fix.items():
        yield "", "plain"
        yield from _render_list(causes, width, details=details)
        yield from _render_fixes(report, fixes, causes, width)
        if details:
            yield from _render_details(causes, width, _INDENT)


def _render_runners(causes: Sequence[Culprit], width: int, *, details: bool) -> Iterator[Line]:
    """State the upgrade once, above all runners that it fixes. The workaround follows them."""
    label = "Fix" if len(causes) == 1 else "Fix for all these runners"
    yield "", "plain"
    yield from _wrap(f"{label}: {RUNNER_UPGRADE}.", width, style="fix")
    yield from _render_list(causes, width, details=details)
    yield "", "plain"
    yield from _render_workarounds(causes, width)
    if details and _collect_details(causes):
        yield "", "plain"
        yield from _render_details(causes, width, "")


def _render_workarounds(causes: Sequence[Culprit], width: int) -> Iterator[Line]:
    """Say for which runners the patch is safe. The list of the others is never cut short."""
    by_advice = group_pairs((cause.fixes[-1], cause) for cause in causes)
    safe = by_advice.pop(RUNNER_PATCH, [])
    job_pods = by_advice.pop(RUNNER_CHECK, [])
    if safe:
        ending = ", except for those that follow." if by_advice else "."
        yield from _wrap(_PATCH + ending, width)
    for warning, unsafe in by_advice.items():
        sentence = warning[0].upper() + warning[1:]
        if len(unsafe) == len(causes):
            yield from _wrap(f"{sentence}.", width, style="possible")
            continue
        yield from _wrap(f"{sentence}. This applies to:", width, style="possible")
        for cause in unsafe:
            yield from _wrap(_identify_runner(cause), width, "  ", hang=4)
    if job_pods:
        yield from _wrap(_JOB_PODS, width)


def _identify_runner(cause: Culprit) -> str:
    first = cause.diagnoses[0]
    if first.file == "cluster":
        return cause.title
    # Runners in a quoted string share a line.
    return f"{cause.place} ({first.name})" if first.name else cause.place


def _render_list(causes: Sequence[Culprit], width: int, *, details: bool) -> Iterator[Line]:
    shown = causes if details else causes[:MAX_ROWS]
    starts = align([(cause.place, cause.title) for cause in shown])
    for cause, start in zip(shown, starts, strict=True):
        style = "affected" if cause.diagnoses[0].affected else "possible"
        if cell_len(f"{start}  should be Guaranteed") <= width:
            yield f"{start}  {cause.should_be}".rstrip(), style
        else:
            yield f"  {cause.place}", style
            parts = [part for part in (cause.title, cause.should_be) if part]
            yield from _wrap(", ".join(parts), width, _INDENT)
        if cause.overlays:
            yield from _wrap(format_overlays(cause.overlays), width, _INDENT)
        for note in _list_row_notes(cause):
            yield from _wrap(note, width, _INDENT)
        for name in cause.list_texts("defaults"):
            yield from _wrap(f"with defaults from {name}", width, _INDENT)
    if len(shown) < len(causes):
        yield f"  … and {len(causes) - len(shown)} more: --details", "plain"


def _list_row_notes(cause: Culprit) -> list[str]:
    """Return what an uncertain answer depends on, and the class that a recreated pod would get."""
    notes = []
    for diagnosis in cause.diagnoses:
        is_uncertain = diagnosis.affected is None or diagnosis.depends
        if diagnosis.note and (is_uncertain or diagnosis.stored):
            notes.append(diagnosis.note)
    return list(dict.fromkeys(notes))


def _render_unaffected_runners(report: Report, width: int, *, details: bool) -> Iterator[Line]:
    """Explain why runners are unaffected, so that the user can confirm a change. Like runners share a line."""
    runners = [
        diagnosis for diagnosis in report.diagnoses if diagnosis.reason == RUNNER_CONFIG and not diagnosis.warning
    ]
    groups = group_pairs(((runner.producer, runner.note), runner) for runner in runners)
    for (producer, note), members in groups.items():
        if len(members) > 1 and not details:
            yield from _wrap(f"{producer} ({len(members)} configurations): {note}", width, "  ", hang=4)
            continue
        for runner in members:
            yield from _wrap(f"{runner.where}  {format_subject(runner)}: {note}", width, "  ", hang=4)


def _render_fixes(report: Report, fixes: Sequence[str], causes: Sequence[Culprit], width: int) -> Iterator[Line]:
    label = "fix" if len(causes) == 1 else f"fix for these {len(causes)}"
    for number, fix in enumerate(fixes):
        text = f"{label}: {fix}" if number == 0 else fix
        yield from _wrap(text, width, _INDENT, style="fix")
    by_namespace = group_pairs(cause.restarts for cause in causes if cause.restarts)
    for namespace, names in by_namespace.items():
        command = report.format_kubectl("rollout", "restart", "-n", namespace, *names)
        yield f"{_INDENT}{command}", "fix"


def _collect_details(causes: Sequence[Culprit]) -> dict[str, list[str]]:
    """Return the texts that only --details shows, by heading. A heading without texts is left out."""
    without_row_notes = [cause for cause in causes if not _list_row_notes(cause)]
    sections = {
        "effects": _merge_texts(causes, "effects"),
        "does not help": _merge_texts(causes, "no_help"),
        "note": _merge_texts(without_row_notes, "note"),
    }
    return {heading: texts for heading, texts in sections.items() if texts}


def _merge_texts(causes: Sequence[Culprit], name: str) -> list[str]:
    texts = []
    for cause in causes:
        texts += cause.list_texts(name)
    return list(dict.fromkeys(texts))


def _name_details(causes: Sequence[Culprit]) -> list[str]:
    names = [_DETAIL_NAMES[heading] for heading in _collect_details(causes)]
    if any(cause.fixes != select_primary(cause.fixes) for cause in causes):
        names.append("other fixes")
    return names


def _render_details(causes: Sequence[Culprit], width: int, indent: str) -> Iterator[Line]:
    for heading, texts in _collect_details(causes).items():
        yield f"{indent}{heading}:", "plain"
        for text in texts[:MAX_ROWS]:
            yield from _wrap(f"- {text}", width, f"{indent}  ", hang=2)


def _wrap(text: str, width: int, indent: str = "", *, style: str = "plain", hang: int = 0) -> Iterator[Line]:
    return ((line, style) for line in wrap(text, width, indent, hang))
