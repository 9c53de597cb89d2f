"""The JSON document of a verdict."""

from collections.abc import Iterator

from lab.core.model import JSON, Cell
from lab.report.changes.effects import Change
from lab.report.changes.entries import ChangeEntry
from lab.report.changes.quantities import format_sides
from lab.report.changes.subjects import Subject
from lab.report.changes.wording import choose_example, write_title
from labtools.check.comparing import Comparison
from labtools.check.results import PartResult
from labtools.check.server_answers import ServerAnswer
from labtools.check.verdict import CheckVerdict
from labtools.reader.parts import ObjectPart
from labtools.unjudged.gaps import Unjudged
from labtools.unjudged.wording import get_words


def build_document(verdict: CheckVerdict) -> JSON:
    entries = []
    for comparison in verdict.comparisons:
        entries += [describe_entry(entry, comparison.before, comparison.now) for entry in comparison.entries]
    judged = verdict.judged
    objects = [result for result in judged if result.is_object]
    coverage = verdict.measure_coverage()
    return {
        "passed": not verdict.exit_code,
        "failures": verdict.list_failures(),
        "versions": [cell.label for cell in verdict.versions],
        "unanswered": [cell.label for cell in verdict.unanswered],
        "coverage": {"objects": coverage.total, "compared": coverage.compared},
        "entries": entries,
        "node_changes": [entry for comparison in verdict.comparisons for entry in _describe_node_changes(comparison)],
        "not_judged": [_describe_gap(part, verdict) for part in verdict.unjudged],
        "not_compared": [_describe_one_sided(obj) for obj in objects if len(obj.answers) < len(verdict.versions)],
        "objects": list(map(_describe_answers, objects)),
        "pods": [_describe_answers(result) for result in judged if not result.is_object],
    }


def describe_subject(subject: Subject) -> JSON:
    """Return the name and the place of an object or a pod."""
    return {"name": subject.name, "file": subject.file or None, "line": subject.line}


def describe_entry(entry: ChangeEntry, before: Cell | None, now: Cell) -> JSON:
    return {
        "from": before.label if before else None,
        "to": now.label,
        "effect": entry.effect.name.lower(),
        "title": write_title(entry, choose_example(entry)),
        "changes": [_describe_change(change, has_before=before is not None) for change in entry.list_all()],
    }


def _describe_change(change: Change, *, has_before: bool) -> JSON:
    keys, _ = change.find_sent()
    old, new = format_sides(change.a, change.b, change.quantity.unit)
    return {
        **describe_subject(change.owner),
        "field_line": change.owner.find_line(keys),
        "value_in": change.owner.trace(keys) or None,
        "quantity": change.name,
        "a": old if has_before else None,
        "b": new,
        "message": change.words or None,
    }


def _describe_node_changes(comparison: Comparison) -> Iterator[JSON]:
    for change, workloads in comparison.node_changes.items():
        yield {
            "from": comparison.before.label if comparison.before else None,
            "to": comparison.now.label,
            "title": change.text,
            "experiment": change.experiment,
            "pull_request": change.url,
            "workloads": [_describe_part(workload.part) for workload in workloads],
        }


def _describe_part(part: ObjectPart) -> JSON:
    place = {"file": part.item.file, "line": part.line}
    return {"name": part.title, **place, "values": part.unit.values or None, "overlay": part.unit.overlay}


def _describe_gap(part: Unjudged, verdict: CheckVerdict) -> JSON:
    return {
        "name": part.title or part.noun,
        "file": part.file,
        "line": part.line,
        "values": part.values or None,
        "overlay": part.overlay,
        "gap": part.gap.name.lower(),
        "reason": get_words(part, is_about_pods=False).reason,
        "error": part.error or None,
        "fails": verdict.is_failure(part.gap),
    }


def _describe_one_sided(result: PartResult) -> JSON:
    labels = ", ".join(cell.label for cell in result.answers)
    return _describe_part(result.part) | {"reason": f"it is rendered only for {labels}"}


def _describe_answers(result: PartResult) -> JSON:
    answers = {cell.label: _describe_answer(answer) for cell, answer in result.answers.items()}
    return _describe_part(result.part) | {"answers": answers}


def _describe_answer(answer: ServerAnswer) -> JSON:
    return {
        "accepted": not answer.causes,
        "reasons": [cause.text for cause in answer.causes],
        "causes": [{"field": cause.field or None, "type": cause.type} for cause in answer.causes],
        "warnings": list(answer.warnings),
        "class": answer.qos,
    }
