"""The values of the watch stage. A lower bound is missing, and so is whatever may be an invalid timing."""

import itertools
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import Extended
from lab.core.partial_text import UNKNOWN_KEYS, UnknownPart, find_unknown_part
from lab.core.printed import PrintedFloat, PrintedInt
from lab.parsers.raw_lines import RawLine
from lab.parsers.starvation import to_unknown_part
from lab.stages.common.values.declarations import (
    NOT_COMPARED,
    SAMPLED,
    Alias,
    Collection,
    Field,
    Include,
    Record,
    locate_by_title,
    locate_repetition,
)
from lab.workload_stages.pod_history import container_values
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.containers import ContainerRecord, sum_restarts
from lab.workload_stages.watch.observation import Usage, Watched, WatchedContainer, WatchedPod

POD_TITLE = "(pod)"


@dataclass(frozen=True, slots=True)
class WatchedPodContainer:
    pod: WatchedPod
    watched: WatchedContainer

    @property
    def exact_usage(self) -> Usage:
        """Its counters, unless they are lower bounds."""
        return self.watched.usage if self.watched.usage.is_exact else Usage()

    @property
    def record(self) -> WatchedContainer:
        """Its record, without a run time that is invalid."""
        return replace(self.watched, run_s=None) if self.pod.invalid else self.watched

    @property
    def log(self) -> ContainerLog | None:
        """Its log, unless the values in it, which may be timings, are invalid."""
        return None if self.pod.invalid else self.watched.log


def _include(*fields: Field[ContainerRecord], table_order: int = 0) -> Include[WatchedPodContainer]:
    record = Record([replace(field, table_order=table_order) for field in fields])
    return Include(record, lambda item: item.record)


def _check_starvation(pod: WatchedPod) -> UnknownPart | None:
    return to_unknown_part(pod.container_starvation)


def _locate_usage(item: WatchedPodContainer) -> str:
    return item.watched.usage.source


def _select_containers(pod: WatchedPod) -> dict[str, WatchedPodContainer]:
    return {name: WatchedPodContainer(pod, container) for name, container in pod.containers.items()}


def _check_phase(pod: WatchedPod) -> UnknownPart | None:
    if pod.status and pod.status.is_phase_outdated(pod.spec):
        return UnknownPart("was read before the kubelet had updated it", "watch for longer")
    return _check_starvation(pod)


def _locate_status(pod: WatchedPod) -> RawLine:
    return pod.status_source


def _count_restarts(pod: WatchedPod) -> int | None:
    return sum_restarts(list(pod.containers.values()))


def _combine_runs(watched: Watched) -> Any:
    return _combine([RUN.build_view(run)["pods"] for run in watched.runs])


def _combine(values: Sequence[Any], name: str = "") -> Any:
    """Return the median of quantities, and any other value only if all repetitions agree.

    >>> _combine([40, 90, 42], "peak_mib")
    42
    >>> _combine(["Completed", "OOMKilled"], "reason") is None
    True

    A failure in only some repetitions has no median:

    >>> _combine([0, 0, 3], "restarts") is None
    True
    """
    if all(isinstance(value, dict) for value in values):
        return _combine_records(values)
    unknowns = [unknown for unknown in map(find_unknown_part, values) if unknown]
    # Whether the repetitions agree depends on what is hidden.
    if unknowns and len(values) > 1:
        return unknowns[0]
    if all(value == values[0] for value in values):
        return values[0]
    # A median of 0 would hide the repetitions in which the container failed.
    if name in ("restarts", "oom_kills") and 0 in values:
        return None
    is_quantity = name != "exit_code" and all(type(value) in (int, float, PrintedInt, PrintedFloat) for value in values)
    return statistics.median(values) if is_quantity else None


def _combine_records(records: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Combine the records of all repetitions, key by key. A key that one of them lacks has no value.

    >>> _combine_records([{"peak_mib": 40, "ready": True, "exit_code": 1}, {"peak_mib": 44, "ready": True}])
    {'peak_mib': 42.0, 'ready': True, 'exit_code': None}

    A record with ``UNKNOWN_KEYS`` comes from a log that is partly hidden, so a key that it lacks is unknown instead.
    The ``extras`` of an ``Extended`` record, which claims read only by name, are combined in the same way.
    """
    combined: dict[str, Any] = {}
    for key in itertools.chain(*records):
        if key not in combined:
            values = [record.get(key, record.get(UNKNOWN_KEYS)) for record in records]
            combined[key] = _combine(values, key)
    extras = [record.extras for record in records if isinstance(record, Extended)]
    return Extended(combined, _combine(extras)) if extras else combined


CONTAINER = Record[WatchedPodContainer](
    [
        _include(
            container_values.READY,
            container_values.RESTARTS,
            container_values.REASON,
            container_values.EXIT_CODE,
            table_order=2,
        ),
        Field(
            "peak_mib",
            lambda item: item.exact_usage.peak_mib,
            _locate_usage,
            unit="MiB",
            rule=SAMPLED,
            table_order=2,
        ),
        _include(container_values.OOM_KILLS, replace(container_values.RUN_TIME, rule=SAMPLED), table_order=2),
        Field(
            "throttled_periods",
            lambda item: None if item.pod.invalid else item.exact_usage.throttled_periods,
            _locate_usage,
            rule=SAMPLED,
            table_order=2,
        ),
        Field(
            "log",
            lambda item: item.log and item.log.values,
            applies=lambda item: item.log is not None,
            table_order=2,
            view=lambda item: item.log and item.log.view,
        ),
    ],
    extras=[
        _include(replace(container_values.ENDED, rule=NOT_COMPARED), container_values.STARTED),
        Field(
            "kind",
            lambda item: item.pod.status and item.watched.kind,
            lambda item: item.pod.status_source,
            rule=NOT_COMPARED,
        ),
        Field(
            "log_tail",
            lambda item: item.watched.log and item.watched.log.join_tail(),
            lambda item: item.watched.log.source if item.watched.log else "",
            rule=NOT_COMPARED,
        ),
    ],
    locate=locate_by_title("{}"),
)

POD = Record[WatchedPod](
    [
        Collection("containers", CONTAINER, _select_containers, "container"),
        Field("qos", lambda pod: pod.qos, lambda pod: pod.qos_source),
        Field(
            "peak_mib",
            lambda pod: pod.usage.peak_mib if pod.usage.is_exact else None,
            lambda pod: pod.usage.source,
            unit="MiB",
            rule=SAMPLED,
            table_order=1,
        ),
    ],
    extras=[
        Alias(Field("status_class", lambda pod: pod.qos)),
        Alias(Field("class", lambda pod: pod.qos)),
        Field("phase", lambda pod: pod.status and pod.status.phase, _locate_status, why_unknown=_check_phase),
        Field("reason", lambda pod: pod.status and pod.status.reason, _locate_status),
        Field("message", lambda pod: pod.message, _locate_status, rule=NOT_COMPARED),
        Field("ready", lambda pod: pod.status and pod.status.is_ready, _locate_status, why_unknown=_check_starvation),
        Field("restarts", _count_restarts, _locate_status, rule=NOT_COMPARED, why_unknown=_check_starvation),
    ],
    locate=lambda place, name, pod: replace(place, pod=name, title=POD_TITLE),
)

RUN = Record[Mapping[str, WatchedPod]](
    [Collection("pods", POD, lambda run: run, "pod")],
    locate=locate_repetition,
)

RECORD = Record[Watched](
    [
        Alias(Field("pods", _combine_runs, shape=lambda keys: RUN.describe(keys)["pods"])),
        Collection("runs", RUN, lambda watched: dict(enumerate(watched.runs, start=1))),
    ]
)
