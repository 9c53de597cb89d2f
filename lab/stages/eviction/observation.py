"""The observation of the eviction stage: all repetitions, and the names that claims use."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from lab.core.model import Raw
from lab.stages.eviction.repetition import Repetition, parse_repetition, shorten_names


@dataclass(frozen=True, slots=True, kw_only=True)
class Evictions:
    """All repetitions. ``pods`` maps pod names to the short names used in orders."""

    pods: Mapping[str, str]
    repetitions: tuple[Repetition, ...]


def parse(raw: Raw) -> Evictions:
    """Parse every repetition."""
    plan = json.loads(raw["plan.json"])
    return Evictions(
        pods={name.partition("/")[2]: short for name, short in shorten_names(plan["cases"]).items()},
        repetitions=tuple(parse_repetition(raw, number, plan["cases"]) for number in range(1, plan["repetitions"] + 1)),
    )


T = TypeVar("T")


def require_all(samples: Sequence[T | None]) -> list[T] | None:
    """Return the values of all repetitions, or None if any is missing."""
    known = [value for value in samples if value is not None]
    return known if known and len(known) == len(samples) else None


def view(evictions: Evictions) -> dict[str, Any]:
    """Return the names for claims. ``orders`` and ``models`` are None unless the hog always held its target."""
    entries = evictions.repetitions
    held = require_all([entry.held for entry in entries])
    is_held = held is not None and all(held)
    orders = require_all([entry.order for entry in entries]) if is_held else None
    fitting = require_all([entry.models for entry in entries]) if is_held else None
    rankings = require_all([entry.first_ranking for entry in entries])
    kills, last = (
        require_all([entry.oom_kills for entry in entries]),
        require_all([entry.critical_last for entry in entries]),
    )
    return {
        # Lists, as claims compare them with lists.
        "orders": None if orders is None else [list(order) for order in orders],
        "rankings": None if rankings is None else [list(ranked) for ranked in rankings],
        "models": None if fitting is None else sorted(set.intersection(*map(set, fitting))),
        "oom_kills": None if kills is None else sum(kills),
        "critical_last": None if last is None else all(last),
        "held": held,
    }
