"""Leave out the invalid objects that nobody may deploy: those of incomplete defaults, and of a wrong guess."""

from collections.abc import Sequence
from http import HTTPStatus

from lab.core.formatting import group_pairs
from labtools.check.results import PartResult
from labtools.check.server_answers import RequestOutcome
from labtools.reader.parts import Fit, PodPart, Role
from labtools.unjudged.gaps import VALUES_FILE, Gap, Unjudged


def drop_undeployed(results: Sequence[PartResult]) -> tuple[list[PartResult], list[Unjudged]]:
    """Return the other results, and the values files that are named in place of their objects."""
    dropped: set[str] = set()
    gaps = []
    rendered = [result for result in results if result.part.unit.is_chart]
    for alternatives in group_pairs((_identify_template(result), result) for result in rendered).values():
        dropped.update(result.part.key for result in _list_completed_defaults(alternatives))
        for result in _list_failed_guesses(alternatives):
            dropped.add(result.part.key)
            if result.part.unit.fit is not Fit.UNLIKELY:
                gaps += _name_values(result)
    pods = [result.part for result in results if isinstance(result.part, PodPart)]
    dropped |= {pod.key for pod in pods if pod.owner in dropped}
    return [result for result in results if result.part.key not in dropped], gaps


def _identify_template(result: PartResult) -> tuple[object, ...]:
    return result.part.unit.folder, result.part.item.file, result.part.group_kind


def _list_completed_defaults(alternatives: Sequence[PartResult]) -> list[PartResult]:
    """Return the incomplete objects of the defaults, if their template was judged with deployed values."""
    judged = [result.part for result in alternatives if result.gap is None and result.part.unit.fit is not Fit.UNLIKELY]
    if not any(part.unit.values and part.role is Role.DEPLOYED for part in judged):
        return []
    return [result for result in alternatives if result.gap is Gap.INCOMPLETE_BASE and not result.part.unit.values]


def _list_failed_guesses(alternatives: Sequence[PartResult]) -> list[PartResult]:
    """Return the objects that show a guess to be wrong. One that a server decodes and rejects is none of them."""
    guesses = [result for result in alternatives if result.part.unit.fit is not Fit.CERTAIN]
    if len(guesses) < len(alternatives) and all(map(_is_invalid, alternatives)):
        # No values give a valid object, so the fault is the chart's.
        return []
    gaps = (Gap.NO_HEADER, Gap.NOT_VALIDATED, None)
    return [result for result in guesses if result.gap in gaps and _is_malformed(result)]


def _is_invalid(result: PartResult) -> bool:
    return all(answer.causes for answer in result.answers.values())


def _is_malformed(result: PartResult) -> bool:
    """Return whether no version could decode an object, for example because a list is a mapping."""
    outcomes = {(answer.outcome, answer.status) for answer in result.answers.values()}
    return result.gap is Gap.NO_HEADER or outcomes == {(RequestOutcome.NOT_VALIDATED, HTTPStatus.BAD_REQUEST)}


def _name_values(result: PartResult) -> list[Unjudged]:
    causes = [cause.text for answer in result.answers.values() for cause in answer.causes]
    error = ": ".join([result.part.title, *causes[-1:]])
    files = [result.part.unit.values, *result.part.repeated_with]
    return [Unjudged(Gap.VALUES_FAILED, file, VALUES_FILE, error) for file in files]
