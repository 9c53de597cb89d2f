"""Decide which failures of helm leave objects unjudged."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from lab.core.formatting import group_pairs
from labtools.reader.parts import Fit, Role
from labtools.reader.rendering import ChartRendering
from labtools.unjudged.gaps import CHART, VALUES_FILE, Gap, Unjudged

History = Mapping[str, ChartRendering]
"""The renderings of a chart with the same values, by the labels of their versions, oldest first."""


def list_gaps(histories: Sequence[History], *, keeps_values: bool = False) -> Iterator[Unjudged]:
    """Yield a part for each chart that is empty, and for each rendering that failed. Defaults precede other values.

    A chart that fails with all values is one part. With ``keeps_values``, its deployed values files are parts too.
    """
    taken = _list_taken(histories)
    for variants in group_pairs((_get_last(history).job.chart.folder, history) for history in histories).values():
        kept = [history for history in variants if not _is_wrong_guess(history, variants[0], taken)]
        is_subchart = _get_last(variants[0]).job.chart.is_subchart
        yield from _list_subchart_gaps(kept) if is_subchart else _list_chart_gaps(kept, keeps_values)


def list_trial_gaps(trials: Sequence[History], defaults: Mapping[str, History]) -> Iterator[Unjudged]:
    """Yield a part for each further values file that failed. ``defaults`` are by the directory of their chart.

    Such files are only some of a chart's environments, so they do not excuse defaults that fail.
    """
    taken = _list_taken(trials)
    for history in trials:
        failure = _describe_variant(history)
        default = defaults[_get_last(history).job.chart.folder]
        is_about_values = failure and failure.noun == VALUES_FILE and failure.gap is not Gap.TOOL_MISSING
        if failure and is_about_values and not _is_wrong_guess(history, default, taken):
            yield _add_values(failure, history)


def _list_taken(histories: Sequence[History]) -> set[str]:
    """Return the values files with which some chart renders, unless they are unlikely for it."""
    jobs = [_get_last(history).job for history in histories if _has_objects(history)]
    return {job.variant.name for job in jobs if job.variant.fit is not Fit.UNLIKELY}


def _has_objects(history: History) -> bool:
    return not any(rendering.is_empty or rendering.error for rendering in history.values())


def _is_wrong_guess(history: History, defaults: History, taken: set[str]) -> bool:
    """Return whether a chart fails with values that seem to be another's.

    They are unlikely for it. Or another chart has ``taken`` them, and this one fails just as it does without them.
    """
    last = _get_last(history)
    variant = last.job.variant
    failure = _describe_variant(history)
    if variant.fit is Fit.CERTAIN or not failure or failure.gap is not Gap.VALUES_FAILED:
        return False
    return variant.fit is Fit.UNLIKELY or (variant.name in taken and last.error == _get_last(defaults).error)


def _list_chart_gaps(variants: Sequence[History], keeps_values: bool) -> list[Unjudged]:
    """Return the failures of a chart. Its defaults need not render if deployed values do."""
    first = _get_last(variants[0]).job
    if all(rendering.is_empty and not rendering.error for history in variants for rendering in history.values()):
        return [Unjudged(Gap.EMPTY, first.chart.folder, CHART)]
    failures = [_add_values(failure, history) for history in variants if (failure := _describe_variant(history))]
    rendered = [_get_last(history).job.variant for history in variants if _has_objects(history)]
    if any(variant.role is Role.DEPLOYED and variant.fit is not Fit.UNLIKELY for variant in rendered):
        return [part for part in failures if (part.gap, part.noun) != (Gap.VALUES_FAILED, CHART)]
    if len(failures) == len(variants) and len({part.gap for part in failures}) == 1:
        # All values have failed for one reason, which is thus the chart's.
        roles = (_get_last(history).job.variant.role for history in variants[1:])
        deployed = [part for part, role in zip(failures[1:], roles, strict=True) if role is Role.DEPLOYED]
        failures[1:] = deployed if keeps_values and failures[0].gap is Gap.VALUES_FAILED else []
    if all(_get_last(history).error for history in variants) and failures[0].gap is Gap.VALUES_FAILED:
        gap = Gap.CHART_FAILED if first.variant.role is Role.DEPLOYED else Gap.INCOMPLETE_BASE
        failures[0] = replace(failures[0], gap=gap, file=first.chart.folder, noun=CHART, is_deployed=False)
    return failures


def _add_values(failure: Unjudged, history: History) -> Unjudged:
    """Give a failure its chart and its values files, and tell whether those are deployed together.

    The values of ``-f`` may be for another chart. And a chart need not support old versions.
    """
    last = _get_last(history)
    variant = last.job.variant
    if failure.noun != VALUES_FILE:
        return replace(failure, chart=last.job.chart.folder)
    return replace(
        failure,
        chart=last.job.chart.folder,
        values_files=tuple(file.name for file in variant.files),
        is_deployed=failure.gap is not Gap.VALUES_FAILED or (variant.must_render and bool(last.error)),
    )


def _list_subchart_gaps(variants: Sequence[History]) -> Iterator[Unjudged]:
    """Yield the failures of a subchart alone. Its defaults need not render, because its parent completes them."""
    defaults, *others = map(_describe_variant, variants)
    # Helm ignores the kubeVersion of a subchart, and the dependencies of a disabled one.
    is_tool_fault = defaults and defaults.gap in (Gap.TOOL_MISSING, Gap.TOOL_FAILED)
    if defaults and (is_tool_fault or defaults in others):
        yield defaults
    yield from (failure for failure in others if failure and failure != defaults)


def _get_last(history: History) -> ChartRendering:
    *_, last = history.values()
    return last


def _describe_variant(history: History) -> Unjudged | None:
    """Return the part for values with which a chart does not render on some version."""
    errors = {label: rendering.error for label, rendering in history.items() if rendering.error}
    if not errors:
        return None
    # The last error names its version, unless every version has one.
    *_, label = errors
    error = errors[label] if len(errors) == len(history) else f"for {label}: {errors[label]}"
    is_new = any(new.error and not old.error for old, new in pairwise(history.values()))
    causes = (rendering.gap for rendering in history.values() if rendering.gap)
    gap = next(causes, Gap.NO_LONGER_RENDERS if is_new else Gap.VALUES_FAILED)
    last = _get_last(history).job
    if last.variant.files and gap not in (Gap.CHART_FAILED, Gap.REMOTE_DEPENDENCY):
        return Unjudged(gap, last.variant.name, VALUES_FILE, error)
    return Unjudged(gap, last.chart.folder, CHART, error)
