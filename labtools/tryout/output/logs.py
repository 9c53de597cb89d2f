"""Select the log that can explain a failure, and print its end."""

from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

from rich.text import Text

from lab.core.model import Raw
from lab.core.partial_text import TextReader
from lab.core.texts import printable
from lab.parsers.lines import filter_by_kind, parse_records
from lab.terminal import console
from lab.workload_stages.pod_history.container_logs import ContainerLog
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.watch.observation import WatchedContainer

STORED_LINES = 50
"""``TAIL_LINES`` of node-scripts/pod_watch.py."""
_PREFIX = "  │ "


class Log(NamedTuple):
    """The last lines of one instance, or None if they were not stored. ``moment`` says which instance that is."""

    tail: Sequence[str] | None
    moment: str = ""


def find_failed_exit(container: WatchedContainer) -> Event | None:
    exits = [event for event in container.events if event.kind is Kind.TERMINATED and event.exit_code]
    return exits[-1] if exits else None


def select(container: WatchedContainer, raw: Raw) -> Log:
    """Return the log of the instance that failed last. If none has, return that of the last termination or run."""
    failure = find_failed_exit(container)
    if failure and container.exit_code == 0:
        return Log(_read_tail(raw, failure.container_id), f" before it exited with code {failure.exit_code}")
    has_restarted = container.is_running and container.exit_code is not None
    return Log(container.tail, " before the last exit" if has_restarted else "")


def _read_tail(raw: Raw, container_id: str) -> Sequence[str] | None:
    records = parse_records(raw["watch-1.jsonl"], "pod-watch")
    container_records = [record for record in records if record.get("id") == container_id]
    if not filter_by_kind(container_records, "instance"):
        return None
    return ContainerLog.from_records(filter_by_kind(container_records, "log"), TextReader.from_raw(raw)).tail


def show(logs: Mapping[str, Log]) -> None:
    """Print each distinct log of a container once. The keys say where it ran, such as ``on v1.37.1``."""
    places_by_log: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for place, log in logs.items():
        places_by_log.setdefault((log.moment, tuple(_wrap(_list_lines(log)))), []).append(place)
    for (moment, lines), places in places_by_log.items():
        console.show(f"  log{moment} {' and '.join(places)}:", "dim")
        for line in lines:
            console.show(f"{_PREFIX}{line}")


def show_end(place: str, log: Log, rows: int) -> None:
    """Print the end of a log in at most so many rows. A whole log of the last instance may need no heading."""
    title = f"  log of {place}{log.moment}"
    if not log.tail:
        console.show(printable(f"{title}: {_list_lines(log)[0]}"), "dim")
        return
    lines = _wrap(_merge_repetitions(_list_lines(log)))
    named = [printable(f"  {place} │ {line}") for line in lines]
    if not log.moment and len(named) < rows and max(map(len, named)) <= console.output().width:
        console.show("\n".join(named))
        return
    shown = lines[1 - rows :]
    more = " (--verbose shows more)" if len(shown) < len(lines) else ""
    console.show(printable(f"{title}{more}:"), "dim")
    for line in shown:
        console.show(f"{_PREFIX}{line}")


def _list_lines(log: Log) -> list[str]:
    if log.tail is None:
        return ["(not available)"]
    lines = list(log.tail) or ["(empty)"]
    if len(lines) >= STORED_LINES:
        lines.insert(0, f"… (only the last {STORED_LINES} lines are stored)")
    return [line.rstrip("\r") for line in lines]


def _merge_repetitions(lines: Sequence[str]) -> list[str]:
    merged = []
    for line, group in groupby(lines):
        times = len(list(group))
        merged.append(f"{line} ({times} times)" if times > 1 and line else line)
    return merged


def _wrap(lines: Sequence[str]) -> list[str]:
    output = console.output()
    wrapped = []
    for line in lines:
        text = Text(printable(line.expandtabs(4)))
        wrapped += [part.plain for part in text.wrap(output, max(output.width - len(_PREFIX), 20))]
    return wrapped
