"""Parse the results of the eviction stage, and combine the values of its repetitions."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import Raw
from lab.stages.eviction.repetition import Repetition, parse_repetition, shorten_names


@dataclass(frozen=True, slots=True, kw_only=True)
class Evictions:
    """The parsed results of all repetitions of the eviction stage.

    ``pods`` maps each pod's name to the short name that the eviction orders use. A short name lacks the prefix that all
    pods share: ``evict-a`` and ``evict-b`` become ``a`` and ``b``.
    """

    pods: Mapping[str, str]
    repetitions: tuple[Repetition, ...]

    @property
    def held(self) -> list[bool] | None:
        """For each repetition, whether the lab kept the memory pressure as intended, with MemAvailable near its target.

        The value is None if the answer is unknown for any repetition.
        """
        return require_all([entry.held for entry in self.repetitions])

    @property
    def is_valid(self) -> bool:
        """Whether every repetition had the intended memory pressure, with MemAvailable near its target."""
        held = self.held
        return held is not None and all(held)

    @property
    def orders(self) -> list[tuple[str, ...]] | None:
        """The eviction order of the pods in each repetition. None if an order is unknown or ``is_valid`` is false."""
        if not self.is_valid:
            return None
        return require_all([entry.order for entry in self.repetitions])

    @property
    def spared(self) -> list[tuple[str, ...]] | None:
        """The pods that the kubelet refused to evict in each repetition. None if ``orders`` is None."""
        if self.orders is None:
            return None
        return [entry.spared for entry in self.repetitions]

    @property
    def rankings(self) -> list[tuple[str, ...]] | None:
        """For each repetition, the order in which the kubelet ranked the pods when the memory pressure began.

        The value is None if the ranking is missing for any repetition.
        """
        return require_all([entry.first_ranking for entry in self.repetitions])

    @property
    def models(self) -> list[str] | None:
        """The hypotheses on how the kubelet ranks pods, such as "by QoS class", that fit every repetition's results.

        Their names, such as ``class_tiers``, come from ``lab.rules.ranking.MODELS``. None means that the answer is
        unknown.
        """
        fitting = require_all([entry.models for entry in self.repetitions])
        if fitting is None or not self.is_valid:
            return None
        first, *others = fitting
        return sorted(set(first).intersection(*others))

    @property
    def oom_kills(self) -> int | None:
        """The total number of kernel OOM kills, or None if the number is unknown for any repetition."""
        kills = require_all([entry.oom_kills for entry in self.repetitions])
        return None if kills is None else sum(kills)

    @property
    def critical_last(self) -> bool | None:
        """Whether the kubelet always ranked the critical pods last."""
        answers = require_all([entry.critical_last for entry in self.repetitions])
        return None if answers is None else all(answers)


def parse(raw: Raw) -> Evictions:
    plan = json.loads(raw["plan.json"])
    cases = plan["cases"]
    pods = {name.partition("/")[2]: short for name, short in shorten_names(cases).items()}
    numbers = range(1, plan["repetitions"] + 1)
    repetitions = tuple(parse_repetition(raw, number, cases) for number in numbers)
    return Evictions(pods=pods, repetitions=repetitions)


def explain_missing(evictions: Evictions) -> str:
    """Return why some results of the eviction stage are unknown, or an empty string if there is no known reason.

    The reason is the main error of the first repetition that had one, such as an incomplete kubelet log. If there was
    no error, the reason may be that the pods were too similar to show how the kubelet ranks them.
    """
    for entry in evictions.repetitions:
        if entry.problems:
            return f"in repetition {entry.repetition}, {entry.problems[0]}"
    for entry in evictions.repetitions:
        if entry.undecided:
            return f"in repetition {entry.repetition}, {entry.undecided}"
    return ""


def require_all[T](samples: Sequence[T | None]) -> list[T] | None:
    """Return ``samples`` (one value per repetition) as a list, or None if it is empty or contains None."""
    known = [value for value in samples if value is not None]
    return known if known and len(known) == len(samples) else None
