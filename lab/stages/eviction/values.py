"""Declare the eviction stage's values for CLAIM.md, reports and exports, such as the eviction order and times."""

from dataclasses import dataclass

from lab.stages.common.values.declarations import (
    NOT_COMPARED,
    SAMPLED,
    Alias,
    Collection,
    Field,
    PodNames,
    Record,
    locate_repeated_pod,
    locate_repetition,
)
from lab.stages.eviction.observation import Evictions
from lab.stages.eviction.repetition import Evicted, Repetition


@dataclass(frozen=True, slots=True, kw_only=True)
class Victim:
    """A pod's outcome in one repetition of the eviction stage. ``position`` is 1 for the first pod to be evicted.

    ``position`` and ``eviction`` are None if the pod was not evicted.
    """

    repetition: Repetition
    short_name: str
    position: int | None
    eviction: Evicted | None

    def locate(self) -> str:
        """Return the file and line that show the pod's eviction, such as ``1-kubelet.log:42``, or an empty string."""
        if self.eviction is None:
            return ""
        return f"{self.repetition.repetition}-kubelet.log:{self.eviction.line}"


def _select_victims(evictions: Evictions) -> dict[tuple[int, str], Victim]:
    victims = {}
    for entry in evictions.repetitions:
        positions = {eviction.pod: position for position, eviction in enumerate(entry.evicted, start=1)}
        for name, short_name in evictions.pods.items():
            position = positions.get(name)
            eviction = entry.evicted[position - 1] if position else None
            victim = Victim(repetition=entry, short_name=short_name, position=position, eviction=eviction)
            victims[entry.repetition, name] = victim
    return victims


def _to_lists(orders: list[tuple[str, ...]] | None) -> list[list[str]] | None:
    """Convert tuples of pod names to lists, because CLAIM.md compares them with list literals. None stays None."""
    return None if orders is None else [list(order) for order in orders]


VICTIM = Record[Victim](
    [
        Field("", lambda pod: pod.position, Victim.locate, quantity="evicted as number", rule=SAMPLED),
        Field(
            "",
            lambda pod: pod.eviction.after_s if pod.eviction else None,
            Victim.locate,
            quantity="evicted after",
            unit="s",
            rule=SAMPLED,
        ),
        Field(
            "",
            lambda pod: pod.eviction.available_mib if pod.eviction else None,
            Victim.locate,
            quantity="available when evicted",
            unit="MiB",
            rule=SAMPLED,
        ),
        Field(
            "",
            lambda pod: pod.repetition.working_sets_mib.get(pod.short_name),
            quantity="working set",
            unit="MiB",
            rule=SAMPLED,
        ),
    ],
    locate=locate_repeated_pod,
)

REPETITION = Record[Repetition](
    [
        Field("", lambda entry: entry.first_reclaim_s, quantity="first reclaim after", unit="s", rule=SAMPLED),
        Field("", lambda entry: entry.oom_kills, quantity="kills by the kernel", rule=SAMPLED),
        # The diff compares the position of each pod instead.
        Field("", lambda entry: entry.order, quantity="order", rule=NOT_COMPARED),
        Field("", lambda entry: entry.first_ranking, quantity="first ranking"),
        Field("", lambda entry: entry.held, quantity="the hog held its target"),
    ],
    locate=locate_repetition,
)

RECORD = Record[Evictions](
    [
        Collection("", VICTIM, _select_victims),
        Collection("", REPETITION, lambda evictions: {entry.repetition: entry for entry in evictions.repetitions}),
        Alias(Field("orders", lambda evictions: _to_lists(evictions.orders), shape=lambda keys: PodNames(2))),
        Alias(Field("spared", lambda evictions: _to_lists(evictions.spared), shape=lambda keys: PodNames(2))),
        Alias(Field("rankings", lambda evictions: _to_lists(evictions.rankings), shape=lambda keys: PodNames(2))),
        Field("models", lambda evictions: evictions.models, quantity="ranking models that fit"),
        Field(
            "oom_kills",
            lambda evictions: evictions.oom_kills,
            quantity="kills by the kernel, all repetitions",
            rule=NOT_COMPARED,
        ),
        Field("critical_last", lambda evictions: evictions.critical_last, quantity="critical pods ranked last"),
        Alias(Field("held", lambda evictions: evictions.held)),
    ]
)
