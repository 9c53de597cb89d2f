"""What the API servers say about the objects of the input, and how that changes from each version to the next."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus
from itertools import pairwise

from lab.answers.differences import Impact, compare_answers
from lab.answers.documents import Answer, Answers, Request, read_answers
from lab.core.model import JSON, Cell
from lab.core.version import rank_version
from lab.report.changes.effects import Effect
from lab.report.changes.entries import Entry, list_entries
from lab.report.quantities import Quantity
from lab.report.subjects import Subject
from lab.stages import dry_run
from lab.tools.tryout.objects.reading import InputObject, Unjudged
from lab.tools.tryout.objects.submitting import Result

STAGE = "objects"
_NO_COMPLAINT: JSON = {"rejection": None, "warnings": []}


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """The response of one version to one object."""

    obj: InputObject
    result: Result
    status: int | None
    request: Request
    answer: Answer

    @property
    def reasons(self) -> Sequence[str]:
        """Why it is rejected, if it is."""
        return list(self.answer.content["rejection"] or ())

    @property
    def warnings(self) -> Sequence[str]:
        """The API server's warnings."""
        return list(self.answer.content["warnings"])


ByKey = Mapping[str, Verdict]


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectChanges:
    """The objects on a version, compared with those on the version ``before`` it, if there is one."""

    before: Cell | None
    now: Cell
    compared: int
    entries: Sequence[Entry]
    standing: Sequence[Entry] = ()
    """The rejections and warnings that are not new."""
    one_sided: Sequence[tuple[Cell, Subject]] = ()
    """The objects that a chart renders for only one of the two."""
    rendered_differently: Sequence[Subject] = ()
    """Only their rejections and warnings are compared, because their other differences are the chart's."""

    @property
    def has_new_rejection(self) -> bool:
        """With one version, every rejection is new."""
        return any(entry.effect is Effect.REJECTED for entry in self.entries)


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdicts:
    """The judged objects of each version, oldest first, and the rest of the input."""

    by_version: Mapping[Cell, ByKey]
    unjudged: Sequence[Unjudged]

    @classmethod
    def read(cls, objects: Sequence[InputObject], records: Mapping[Cell, str], unread: Sequence[Unjudged]) -> Verdicts:
        """A kind that only some versions know is rejected by the others."""
        cells = sorted(records, key=lambda cell: rank_version(cell.version))
        read = {
            cell: _read_records([obj for obj in objects if obj.is_for(cell.minor)], records[cell]) for cell in cells
        }
        known = {key for own in read.values() for key, verdict in own.items() if verdict.result is not Result.UNDEFINED}
        unjudged = {}
        for cell, own in read.items():
            for key, verdict in own.items():
                if key not in known or verdict.result is Result.FAILED:
                    unjudged[key] = _explain(verdict, cell)
        by_version = {cell: {key: own[key] for key in own if key not in unjudged} for cell, own in read.items()}
        return cls(by_version=by_version, unjudged=[*unread, *unjudged.values()])

    def count_judged(self) -> int:
        """Count the objects that have a verdict."""
        return len({key for own in self.by_version.values() for key in own})

    def compare(self) -> list[ObjectChanges]:
        """Compare each version with the next. A single one gets its rejections and warnings."""
        if len(self.by_version) == 1:
            [(cell, own)] = self.by_version.items()
            return [ObjectChanges(before=None, now=cell, compared=len(own), entries=_list_complaints(own))]
        return [self._compare_pair(*cells) for cells in pairwise(self.by_version)]

    def _compare_pair(self, before: Cell, now: Cell) -> ObjectChanges:
        old = self.by_version[before]
        new = self.by_version[now]
        common = [key for key in new if key in old]
        changed = [key for key in common if _is_rendered_differently(old[key].obj, new[key].obj)]
        worsened = {key: verdict for key in common if (verdict := _keep_new_fields(old[key], new[key]))}
        quantities = list(_compare(_gather_without_complaints(worsened), worsened))
        for quantity in _compare(_gather(old), {key: new[key] for key in new if key not in worsened}):
            is_the_charts = (
                quantity.key[1] in changed and quantity.impact is not Impact.REJECTION and not quantity.words
            )
            if not is_the_charts:
                quantities.append(quantity)
        # An object that only the later version gets was never rejected before.
        added = {key: verdict for key, verdict in new.items() if key not in old}
        quantities += _compare(_gather_without_complaints(added), added)
        return ObjectChanges(
            before=before,
            now=now,
            compared=len(common),
            entries=list_entries(quantities),
            standing=_list_complaints({key: _keep_standing(old[key], new[key]) for key in common}),
            one_sided=[*_list_lacking(before, old, new), *_list_lacking(now, new, old)],
            rendered_differently=[new[key].obj.subject for key in changed],
        )


def _read_records(objects: Sequence[InputObject], text: str) -> dict[str, Verdict]:
    by_key = {obj.key: obj for obj in objects}
    records = {record["pod"]: record for record in map(json.loads, text.splitlines())}
    verdicts = {}
    for request, answer in read_answers({dry_run.FILE: text}).by_request.items():
        key = request.pod
        result = Result(records[key]["result"])
        status = records[key]["status"]
        verdicts[key] = Verdict(obj=by_key[key], result=result, status=status, request=request, answer=answer)
    assert verdicts.keys() == by_key.keys()
    return verdicts


def _explain(verdict: Verdict, cell: Cell) -> Unjudged:
    subject = verdict.obj.subject
    if verdict.result is Result.UNDEFINED:
        return Unjudged(
            subject=subject, reason="no CustomResourceDefinition of the input serves the kind", is_failure=False
        )
    return Unjudged(subject=subject, reason=f"the request to {cell.label} failed", detail="; ".join(verdict.reasons))


def _is_rendered_differently(old: InputObject, new: InputObject) -> bool:
    return old.item is not new.item and old.item.value != new.item.value


def _gather(verdicts: ByKey) -> Answers:
    return Answers({verdict.request: verdict.answer for verdict in verdicts.values()}, (), {})


def _gather_without_complaints(verdicts: ByKey) -> Answers:
    return Answers({verdict.request: Answer(_NO_COMPLAINT, "") for verdict in verdicts.values()}, (), {})


def _compare(old: Answers, new: ByKey) -> Iterator[Quantity]:
    for difference in compare_answers(old, _gather(new)):
        yield Quantity.from_answer(difference, STAGE, new[difference.request.pod].obj.subject)


def _list_complaints(verdicts: ByKey) -> list[Entry]:
    return list_entries(_compare(_gather_without_complaints(verdicts), verdicts))


def _list_new_fields(old: Verdict, new: Verdict) -> list[str]:
    """Return the later reasons that are about another field, if both versions find an object invalid.

    A placeholder such as ``${VERSION}`` in a label would otherwise hide them. Only a new wording is no new reason.
    """
    if not old.status == new.status == HTTPStatus.UNPROCESSABLE_ENTITY:
        return []
    fields = {reason.partition(": ")[0] for reason in old.reasons}
    return [reason for reason in new.reasons if reason.partition(": ")[0] not in fields]


def _keep_new_fields(old: Verdict, new: Verdict) -> Verdict | None:
    reasons = _list_new_fields(old, new)
    return _replace_complaints(new, reasons, []) if reasons else None


def _keep_standing(old: Verdict, new: Verdict) -> Verdict:
    """Return the later verdict with only the rejection and the warnings that the earlier one has too."""
    reasons = [reason for reason in new.reasons if old.reasons and reason not in _list_new_fields(old, new)]
    return _replace_complaints(new, reasons, [warning for warning in new.warnings if warning in old.warnings])


def _replace_complaints(verdict: Verdict, reasons: Sequence[str], warnings: Sequence[str]) -> Verdict:
    content = {"rejection": reasons or None, "warnings": warnings}
    return replace(verdict, answer=Answer(content, verdict.answer.file))


def _list_lacking(cell: Cell, own: ByKey, other: ByKey) -> list[tuple[Cell, Subject]]:
    return [(cell, verdict.obj.subject) for key, verdict in own.items() if key not in other]
