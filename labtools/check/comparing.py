"""How the answers change from each version to the next, as entries of the list that every comparison prints."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from lab.core.model import JSON, Cell
from lab.kubernetes.client.replies import RejectionCause
from lab.report.changes.effects import Change, Effect, parse_path, split_quantity
from lab.report.changes.entries import ChangeEntry, group_changes
from lab.report.changes.quantities import Quantity
from lab.responses import documents
from lab.responses.differences import (
    ACCEPTED,
    REJECTED,
    RESPONSE,
    Difference,
    Direction,
    Impact,
    Timing,
    compare_answers,
)
from lab.responses.noise import remove_object_noise
from lab.responses.paths import PathDifference, format_steps
from labtools.check.installed_releases import list_stranded
from labtools.check.node_changes import AffectedWorkload, NodeChange, match_node_changes
from labtools.check.results import Exchange, PartResult, list_new_causes
from labtools.check.server_answers import NOT_SERVED, ServerAnswer
from labtools.check.subjects import build_subject

STAGE = "objects"
_NOTHING = ServerAnswer()


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    """The judged parts on a version, compared with those on the version ``before`` it, if there is one."""

    before: Cell | None
    now: Cell
    entries: Sequence[ChangeEntry]
    standing: Sequence[ChangeEntry] = ()
    """The rejections and warnings that are not new."""
    node_changes: Mapping[NodeChange, Sequence[AffectedWorkload]] = frozendict()


def compare_versions(results: Sequence[PartResult], exchanges: Mapping[Cell, Exchange]) -> list[Comparison]:
    """Return the comparison of each version with the next. A single one gets its rejections and warnings."""
    judged = [result for result in results if result.gap is None]
    pairs: list[tuple[Cell | None, Cell]] = list(pairwise(exchanges)) or [(None, next(iter(exchanges)))]
    return [_compare_pair(judged, exchanges, before, now) for before, now in pairs]


def _compare_pair(
    results: Sequence[PartResult], exchanges: Mapping[Cell, Exchange], before: Cell | None, now: Cell
) -> Comparison:
    changes = list(_describe_stranded(exchanges[before], exchanges[now])) if before else []
    standing: list[Change] = []
    for result in results:
        new = result.answers.get(now)
        # What only the later version gets was never rejected before.
        old = result.answers.get(before, _NOTHING) if before else _NOTHING
        if new is not None:
            changes += _list_changes(result, old, new)
            standing += _list_standing(result, old, new)
    return Comparison(
        before=before,
        now=now,
        entries=group_changes(changes),
        standing=group_changes(standing),
        node_changes=match_node_changes(results, before, now) if before else {},
    )


def _describe_stranded(earlier: Exchange, later: Exchange) -> Iterator[Change]:
    """Yield a rejection for each object of an installed Helm release that the later version cannot read."""
    for part in list_stranded(earlier, later):
        text = (
            f'`helm upgrade` will fail, because the installed release has kind "{part.value["kind"]}" in version '
            f'"{part.value["apiVersion"]}", which is no longer served; first deploy a release without that version'
        )
        causes = (RejectionCause(field="apiVersion", type=NOT_SERVED, text=text),)
        new = ServerAnswer(causes=causes)
        yield from _describe_causes(PartResult(part=part), _NOTHING, new, causes, Direction.WORSE)


def _list_changes(result: PartResult, old: ServerAnswer, new: ServerAnswer) -> Iterator[Change]:
    added = list_new_causes(old, new)
    yield from _describe_causes(result, old, new, added, Direction.WORSE)
    if not new.causes:
        yield from _describe_causes(result, old, new, old.causes, Direction.BETTER)
    is_comparable = result.is_object and not (result.is_rendered_differently or old.causes or new.causes)
    if not (old.stored and new.stored):
        objects: list[JSON] = [{}, {}]
    elif is_comparable:
        objects = [remove_object_noise(answer.stored) for answer in (old, new)]
    else:
        objects = [{"status": {"qosClass": answer.qos}} for answer in (old, new)]
    # A version that rejects an object does not get to most of its warnings.
    has_same_verdict = bool(old.causes) == bool(new.causes) and not added
    warnings = [old.warnings, new.warnings] if has_same_verdict else [(), ()]
    yield from _compare_stored(result, warnings, objects)


def _list_standing(result: PartResult, old: ServerAnswer, new: ServerAnswer) -> Iterator[Change]:
    added = list_new_causes(old, new)
    yield from _describe_causes(
        result, old, new, [cause for cause in new.causes if cause not in added], Direction.WORSE
    )
    warnings = [warning for warning in new.warnings if warning in old.warnings]
    yield from _compare_stored(result, [(), warnings], [{}, {}])


def _compare_stored(result: PartResult, warnings: Sequence[Sequence[str]], objects: Sequence[JSON]) -> Iterator[Change]:
    """Yield the differences between two whole answers, as `lab diff` does."""
    if list(warnings[0]) == list(warnings[1]) and objects[0] == objects[1]:
        return
    request = documents.Request(documents.Source.DRY_RUN, result.part.key)
    sides = []
    for own_warnings, obj in zip(warnings, objects, strict=True):
        content = {"rejection": None, "warnings": sorted(own_warnings), "object": obj}
        sides.append(documents.Answers({request: documents.ClusterAnswer(content, "")}, (), {}))
    for difference in compare_answers(sides[0], sides[1]):
        yield from split_quantity(Quantity.from_answer(difference, STAGE, build_subject(result.part)), "")


def _describe_causes(
    result: PartResult, old: ServerAnswer, new: ServerAnswer, causes: Iterable[RejectionCause], direction: Direction
) -> Iterator[Change]:
    """Yield a change for each cause. Those of the same type about the same field share a topic."""
    for cause in causes:
        difference = Difference(
            request=documents.Request(documents.Source.DRY_RUN, result.part.key),
            found=PathDifference(RESPONSE, RESPONSE, _format_response(old), _format_response(new)),
            impact=Impact.REJECTION,
            timing=Timing.NONE,
            direction=direction,
            file="",
        )
        quantity = Quantity.from_answer(difference, STAGE, build_subject(result.part))
        steps = parse_path(cause.field)
        is_about_value = steps and cause.text.startswith(cause.field)
        yield Change(
            effect=Effect.REJECTED if direction is Direction.WORSE else Effect.ACCEPTED,
            topic=f"{format_steps(steps, is_general=True)}: {cause.type}" if is_about_value else cause.text,
            name=RESPONSE,
            a=quantity.a,
            b=quantity.b,
            quantity=quantity,
            version="",
            steps=steps,
            words=cause.text,
        )


def _format_response(answer: ServerAnswer) -> str:
    return f"{REJECTED}: {'; '.join(cause.text for cause in answer.causes)}" if answer.causes else ACCEPTED
