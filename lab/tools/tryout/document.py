"""The JSON document of `lab try --json`."""

from __future__ import annotations

from collections.abc import Sequence

from lab.core.model import JSON, Cell
from lab.report.changes.effects import Change
from lab.report.changes.entries import Entry
from lab.report.changes.wording import choose_example, write_title
from lab.report.quantities import format_points
from lab.report.subjects import Subject
from lab.tools.tryout.objects.verdicts import ObjectChanges, Verdicts
from lab.tools.tryout.pod_changes import PodChanges


def build_document(
    verdicts: Verdicts, objects: Sequence[ObjectChanges], pods: Sequence[PodChanges], failures: Sequence[str]
) -> JSON:
    """Return the document. ``failures`` are the reasons for which ``--strict`` fails."""
    entries = []
    uncompared = []
    for changes in objects:
        entries += [_describe_entry(entry, changes.before, changes.now) for entry in changes.entries]
        for cell, subject in changes.one_sided:
            uncompared.append({**_describe_subject(subject), "reason": f"it is rendered only for {cell.label}"})
    for measured in pods:
        entries += [_describe_entry(entry, measured.before, measured.now) for entry in measured.entries]
        reason = f"its pod lacks an answer on {measured.before.label} or {measured.now.label}"
        uncompared += [{**_describe_subject(subject), "reason": reason} for subject in measured.uncompared]
    unjudged = []
    for part in verdicts.unjudged:
        details = {"reason": part.reason, "error": part.detail or None, "fails_strict": part.is_failure}
        unjudged.append(_describe_subject(part.subject) | details)
    return {
        "versions": [cell.label for cell in verdicts.by_version],
        "strict_failures": list(failures),
        "entries": entries,
        "not_judged": unjudged,
        "not_compared": uncompared,
        "objects": _describe_objects(verdicts),
    }


def _describe_subject(subject: Subject) -> JSON:
    if subject.noun in ("object", "pod", "node"):
        return {"name": subject.name, "file": subject.file or None, "line": subject.line}
    return {"name": subject.noun, "file": subject.name, "line": None}


def _describe_entry(entry: Entry, before: Cell | None, now: Cell) -> JSON:
    return {
        "from": before.label if before else None,
        "to": now.label,
        "effect": entry.effect.name.lower(),
        "title": write_title(entry, choose_example(entry)),
        "changes": [_describe_change(change, has_before=before is not None) for change in entry.list_all()],
    }


def _describe_change(change: Change, *, has_before: bool) -> JSON:
    keys, _ = change.find_sent()
    old, new = (format_points(points, change.quantity.unit) for points in (change.a, change.b))
    return {
        **_describe_subject(change.owner),
        "field_line": change.owner.find_line(keys),
        "quantity": change.name,
        "a": old if has_before else None,
        "b": new,
        "message": change.words or None,
    }


def _describe_objects(verdicts: Verdicts) -> list[JSON]:
    objects: dict[str, JSON] = {}
    for cell, own in verdicts.by_version.items():
        for key, verdict in own.items():
            described = objects.setdefault(key, {**_describe_subject(verdict.obj.subject), "answers": {}})
            answer = {"accepted": not verdict.reasons, "reasons": verdict.reasons, "warnings": verdict.warnings}
            described["answers"][cell.label] = answer
    return list(objects.values())
