"""The values of a container in the watch and steps stages, each with the starvation that can decide it."""

from __future__ import annotations

from collections.abc import Callable
from operator import attrgetter

from lab.observe.containers import ContainerRecord
from lab.observe.starvation import Starvation, to_gap
from lab.stages.common.declarations import Field


def _declare(
    name: str,
    find_starvation: Callable[[ContainerRecord], Starvation | None],
    *,
    read: Callable[[ContainerRecord], object] | None = None,
    unit: str = "",
) -> Field[ContainerRecord]:
    return Field(
        name,
        read or attrgetter(name),
        lambda container: container.locate(name),
        unit=unit,
        doubt=lambda container: to_gap(find_starvation(container)),
    )


def _read_started(container: ContainerRecord) -> bool | None:
    return container.status.started if container.status else None


READY = _declare("ready", lambda container: container.delay)
STARTED = _declare("started", lambda container: container.delay, read=_read_started)
RESTARTS = _declare("restarts", lambda container: container.delay)
REASON = _declare("reason", lambda container: container.end_delay)
ENDED = _declare("ended", lambda container: container.end_delay)
EXIT_CODE = _declare("exit_code", lambda container: container.end_delay or container.late_kill)
RUN_TIME = _declare("run_s", lambda container: container.delay or container.slowdown, unit="s")
OOM_KILLS = _declare("oom_kills", lambda container: None)
