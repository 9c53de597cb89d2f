"""Declare the cpu stage's values for CLAIM.md, reports and exports: each pod's cores, and the ratio between pods."""

import statistics
from collections.abc import Callable
from dataclasses import replace

from lab.stages.common.values.declarations import (
    NOT_COMPARED,
    SAMPLED,
    Alias,
    Collection,
    Field,
    Include,
    Place,
    Record,
    Rule,
    locate_pod,
    locate_repeated_pod,
)
from lab.stages.cpu.observation import Shares, ValidWindow, compute_ratio, group_cores, is_complete, select_valid


def _select_pod_cores(shares: Shares) -> dict[str, list[float] | None]:
    """Return the cores that each pod received in each repetition; None for all pods if any measurement is missing."""
    if not is_complete(shares):
        return dict.fromkeys(shares.compare)
    return dict(group_cores(shares))


def _compute_median(cores: list[float] | None) -> float | None:
    return statistics.median(cores) if cores else None


def _read_cores(shares: Shares, position: int) -> list[float] | None:
    return _select_pod_cores(shares)[shares.compare[position]]


def _select_windows(shares: Shares) -> dict[tuple[int, str], ValidWindow | None]:
    return dict(zip(shares.turns, select_valid(shares), strict=True))


def _select_compared_pod(shares: Shares) -> dict[str, Shares]:
    if len(shares.compare) < 2:
        return {}
    return {shares.compare[-1]: shares}


def _select_rounds(shares: Shares) -> dict[str, Shares]:
    return {part.neighbour: part for part in shares.rounds}


def _locate_round(place: Place, neighbour: str, shares: Shares) -> Place:
    return replace(place, title=f"beside {neighbour}:") if shares.is_one_of_several else place


def _declare_usage(read: Callable[[ValidWindow], float | None], quantity: str) -> Field[ValidWindow | None]:
    return Field(
        "",
        lambda window: read(window) if window else None,
        lambda window: window.source if window else "",
        quantity=quantity,
        unit="cores",
        rule=SAMPLED,
    )


WINDOW = Record[ValidWindow | None](
    [
        _declare_usage(lambda window: window.cores, "CPU received"),
        _declare_usage(lambda window: window.usage.cores["neighbour-pod"], "CPU of the neighbour"),
    ],
    locate=locate_repeated_pod,
)
POD = Record[list[float] | None](
    [
        Field("cores", _compute_median, quantity="CPU received, median", unit="cores", rule=NOT_COMPARED),
        Alias(Field("all", lambda cores: cores)),
    ],
    locate=locate_pod,
)
COMPARED_POD = Record[Shares](
    [Field("", compute_ratio, quantity="CPU against the first pod", rule=Rule(is_sampled=True, is_aggregate=True))],
    locate=locate_pod,
)
ROUND = Record[Shares](
    [
        Collection("", WINDOW, _select_windows),
        Collection("", COMPARED_POD, _select_compared_pod),
        Collection("pods", POD, _select_pod_cores, "pod"),
        Alias(Field("ratio", compute_ratio)),
    ],
    locate=_locate_round,
)
RECORD = Record[Shares](
    [
        Collection("", ROUND, _select_rounds),
        Alias(Collection("neighbours", ROUND, _select_rounds, "neighbour")),
        # Without the name of a neighbour, a claim reads the values beside the first one.
        Alias(Include(ROUND, lambda shares: shares)),
        # The claims that earlier releases shipped read these names.
        Alias(Field("control", lambda shares: _compute_median(_read_cores(shares, 0)))),
        Alias(Field("empty", lambda shares: _compute_median(_read_cores(shares, -1)))),
    ]
)
