"""The values of a container in the watch and steps stages, each with the starvation that can decide it."""

from collections.abc import Callable
from operator import attrgetter

from lab.parsers.starvation import Starvation, to_unknown_part
from lab.stages.common.values.declarations import Field
from lab.workload_stages.pod_history.containers import ContainerRecord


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
        why_unknown=lambda container: to_unknown_part(find_starvation(container)),
    )


def _read_started(container: ContainerRecord) -> bool | None:
    return container.status.started if container.status else None


READY = _declare("ready", lambda container: container.starvation)
STARTED = _declare("started", lambda container: container.starvation, read=_read_started)
RESTARTS = _declare("restarts", lambda container: container.starvation)
REASON = _declare("reason", lambda container: container.end_starvation)
ENDED = _declare("ended", lambda container: container.end_starvation)
EXIT_CODE = _declare("exit_code", lambda container: container.end_starvation or container.late_kill)
RUN_TIME = _declare("run_s", lambda container: container.starvation or container.timing_starvation, unit="s")
OOM_KILLS = _declare("oom_kills", lambda container: None)
