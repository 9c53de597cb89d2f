"""One result for each object and pod of the input. The text, the JSON and the exit code are functions of these."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from itertools import chain, pairwise

from lab.core.model import Cell
from lab.kubernetes.client.replies import REQUIRED, UNKNOWN_FIELD, RejectionCause
from lab.manifest.workloads import get_mapping
from labtools.check import gitops
from labtools.check.pairing import pair_parts
from labtools.check.planning import Questions
from labtools.check.server_answers import RequestOutcome, ServerAnswer
from labtools.check.subjects import build_subject
from labtools.fragments import is_patch_file
from labtools.reader import chart_gaps
from labtools.reader.parts import ObjectPart, PodPart, Role
from labtools.unjudged.gaps import Gap, Unjudged


@dataclass(frozen=True, slots=True, kw_only=True)
class Exchange:
    """What one version was asked, and its answers by the keys of the parts."""

    questions: Questions
    answers: Mapping[str, ServerAnswer]
    served: frozenset[tuple[str, str]] = frozenset()
    """The API versions and kinds of the server. Only an input with charts needs them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PartResult:
    """A part with the answer of each version that has it, oldest first, or with the ``gap`` that kept it from one."""

    part: ObjectPart
    """As the last of those versions has it."""
    answers: Mapping[Cell, ServerAnswer] = field(default_factory=dict)
    gap: Gap | None = None
    is_rendered_differently: bool = False
    """If so, the differences between the stored objects are the chart's."""

    @property
    def is_object(self) -> bool:
        """Whether it counts among the objects of the input, which the pod of a workload does not."""
        return not isinstance(self.part, PodPart)


def list_results(exchanges: Mapping[Cell, Exchange]) -> list[PartResult]:
    """Return the results in the order of the input. The versions must be in their order."""
    questions = {cell: exchange.questions.parts for cell, exchange in exchanges.items()}
    judged = [(parts, _judge(parts, exchanges)) for parts in pair_parts(questions)]
    results = {part.key: result for parts, result in judged for part in parts.values()}
    kept = [result for parts, result in judged if not _is_repetition(parts, results)]
    # A workload that only repeats another one still decides about its pod.
    return [separated for result in kept for separated in _separate_from_owner(result, results)]


def list_unjudged(results: Sequence[PartResult], exchanges: Mapping[Cell, Exchange]) -> list[Unjudged]:
    """Return all that has no verdict: objects, files, kustomizations, charts, and what controllers deploy."""
    *_, last = (exchange.questions for exchange in exchanges.values())
    renderings = {cell.label: exchange.questions.renderings for cell, exchange in exchanges.items()}
    histories = [dict(zip(renderings, versions, strict=True)) for versions in zip(*renderings.values(), strict=True)]
    rendered = [part for chart in chain.from_iterable(renderings.values()) for part in chart.parts]
    return [
        *(result.part.leave_unjudged(result.gap, _explain(result, last)) for result in results if result.gap),
        *dict.fromkeys(part for part in (*last.source.parts, *rendered) if isinstance(part, Unjudged)),
        *gitops.list_gaps([result.part for result in results], last.source.selection.listing.paths),
        *chart_gaps.list_gaps(histories),
    ]


def list_new_causes(old: ServerAnswer | None, new: ServerAnswer) -> list[RejectionCause]:
    """Return the causes that the earlier version does not have. Another wording about the same field is no new cause.

    So a placeholder such as ``${VERSION}`` in a label, which both versions reject, hides no new rejection of a port.
    A field that was unknown, and whose value is now invalid, is new: a client without strict validation got it through.
    """
    known = old.causes if old else ()
    added = []
    for cause in new.causes:
        earlier = [other for other in known if _has_same_subject(other, cause)]
        is_reworded = any(other not in new.causes for other in earlier)
        if cause not in earlier and not is_reworded:
            added.append(cause)
    return added


def _has_same_subject(old: RejectionCause, new: RejectionCause) -> bool:
    """Return whether two causes are about one field. Its path may gain or lose an index, but not change one."""
    if not old.field or UNKNOWN_FIELD in (old.type, new.type):
        return (old.field, old.type) == (new.field, new.type)
    shorter, longer = sorted((old.field, new.field), key=len)
    pattern = r"\.".join(rf"{re.escape(step)}(?:\[\d+\])*" for step in shorter.split("."))
    return re.fullmatch(pattern, longer) is not None


def _judge(parts: Mapping[Cell, ObjectPart], exchanges: Mapping[Cell, Exchange]) -> PartResult:
    *_, part = parts.values()
    answers = {cell: exchanges[cell].answers[copy.key] for cell, copy in parts.items() if copy.gap is None}
    if part.gap:
        return PartResult(part=part, gap=part.gap)
    is_different = any(copy.value is not part.value and copy.value != part.value for copy in parts.values())
    gap = _find_gap(part, answers, list(exchanges))
    return PartResult(part=part, answers=answers, gap=gap, is_rendered_differently=is_different)


def _find_gap(part: ObjectPart, answers: Mapping[Cell, ServerAnswer], cells: Sequence[Cell]) -> Gap | None:
    """Return why the answers are no verdict, which a new rejection always is."""
    outcomes = {answer.outcome for answer in answers.values()}
    is_validated = bool(outcomes & {RequestOutcome.JUDGED, RequestOutcome.AMBIGUOUS})
    if RequestOutcome.FAILED in outcomes:
        return Gap.NO_VERDICT
    if RequestOutcome.DEFINITION_REFUSED in outcomes:
        return Gap.DEFINITION_REFUSED
    if is_validated and any(list_new_causes(old, new) for old, new in pairwise(answers.values())):
        return None
    if RequestOutcome.AMBIGUOUS in outcomes:
        return Gap.DEFINITION_CONFLICT
    if not is_validated and not get_mapping(part.value, "metadata"):
        return Gap.TOOL_SETTINGS if all(answer.status is None for answer in answers.values()) else Gap.NOT_VALIDATED
    if outcomes == {RequestOutcome.UNDEFINED}:
        return Gap.NO_DEFINITION
    is_patch = all(map(_is_incomplete, answers.values())) if is_validated else is_patch_file(part.item.file)
    if part.role is Role.MAYBE_PATCH and is_patch:
        return Gap.PATCH
    if part.role is Role.BASE and cells[0] in answers and all(answer.causes for answer in answers.values()):
        return Gap.INCOMPLETE_BASE
    # With one version, it is a rejection like any other.
    if not is_validated and len(cells) > 1 and cells[-1] in answers:
        return Gap.NOT_VALIDATED
    return None


def _is_incomplete(answer: ServerAnswer) -> bool:
    return any(cause.type == REQUIRED for cause in answer.causes)


def _explain(result: PartResult, questions: Questions) -> str:
    gap = result.gap
    if gap is Gap.DEFINITION_CONFLICT:
        places = [build_subject(entry.copies[0]).cite() for entry in questions.definitions.choose(result.part)]
        return " or ".join(places)
    if gap is Gap.NO_VERDICT:
        cell, answer = next(entry for entry in result.answers.items() if entry[1].outcome is RequestOutcome.FAILED)
        return f"{cell.label}: {_join(answer.causes)}"
    if gap not in (Gap.NOT_VALIDATED, Gap.INCOMPLETE_BASE):
        return ""
    *_, last = result.answers.values()
    has_variable = last.status == HTTPStatus.BAD_REQUEST and "${" in str(result.part.value)
    return f"{_join(last.causes)}; substitute its variables first" if has_variable else _join(last.causes)


def _join(causes: Iterable[RejectionCause]) -> str:
    return "; ".join(cause.text for cause in causes)


def _is_repetition(parts: Mapping[Cell, ObjectPart], results: Mapping[str, PartResult]) -> bool:
    """Return whether a part has the answers of its original, on every version."""
    originals = {part.original for part in parts.values()}
    *_, part = parts.values()
    if len(originals) > 1 or part.original not in results:
        return False
    if part.role is Role.DEPLOYED and results[part.original].part.role is not Role.DEPLOYED:
        return False
    return _summarize(results[part.key]) == _summarize(results[part.original])


def _summarize(result: PartResult) -> dict[Cell, object]:
    return {cell: (answer.causes, answer.warnings, answer.qos) for cell, answer in result.answers.items()}


def _separate_from_owner(result: PartResult, results: Mapping[str, PartResult]) -> list[PartResult]:
    """Return the results. A pod keeps what its workload does not say: whether admission refuses it, and its class.

    The controller of a custom resource creates the pod even if the input lacks its definition.
    """
    if not isinstance(result.part, PodPart):
        return [result]
    owner = results[result.part.owner]
    if owner.gap not in (None, Gap.NO_DEFINITION) or result.gap is Gap.NOT_VALIDATED:
        return []
    answers = {}
    for cell, answer in result.answers.items():
        causes = tuple(cause for cause in answer.causes if cause.type != UNKNOWN_FIELD)
        is_owner_invalid = owner.gap is None and cell in owner.answers and _is_invalid(owner.answers[cell])
        answers[cell] = replace(answer, causes=causes, warnings=())
        if is_owner_invalid and causes:
            return []
    return [replace(result, answers=answers)]


def _is_invalid(answer: ServerAnswer) -> bool:
    return any(cause.type != UNKNOWN_FIELD for cause in answer.causes)
