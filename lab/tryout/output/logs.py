"""Print the end of a container's log."""

from __future__ import annotations

from collections.abc import Mapping

from rich.text import Text

from lab.core.texts import printable
from lab.stages.watch.observation import WatchedContainer
from lab.terminal import console

STORED_LINES = 50
"""``TAIL_LINES`` of node-scripts/pod_watch.py."""
_PREFIX = "  │ "


def show(containers: Mapping[str, WatchedContainer]) -> None:
    """Print each distinct log of a container once. The keys say where it ran, such as ``on v1.37.1``."""
    places_by_log: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for place, container in containers.items():
        if container.was_created:
            places_by_log.setdefault((_choose_title(container), tuple(_list_lines(container))), []).append(place)
    for (title, lines), places in places_by_log.items():
        console.show(f"  {title} {' and '.join(places)}:", "dim")
        for line in lines:
            console.show(f"{_PREFIX}{line}")


def show_end(place: str, container: WatchedContainer, rows: int) -> None:
    """Print a heading and the end of a log that has lines, in at most so many rows of the terminal."""
    lines = _list_lines(container)
    shown = lines[1 - rows :]
    more = " (--verbose shows more)" if len(shown) < len(lines) else ""
    console.show(printable(f"  {_choose_title(container)} {place}{more}:"), "dim")
    for line in shown:
        console.show(f"{_PREFIX}{line}")


def _choose_title(container: WatchedContainer) -> str:
    return "log before the last exit" if container.is_running and container.exit_code is not None else "log"


def _list_lines(container: WatchedContainer) -> list[str]:
    """Return the lines as they fit the terminal."""
    if container.tail is None:
        return ["(not available)"]
    lines = list(container.tail) or ["(empty)"]
    if len(lines) >= STORED_LINES:
        lines.insert(0, f"… (only the last {STORED_LINES} lines are stored)")
    output = console.output()
    wrapped = []
    for line in lines:
        text = Text(printable(line.rstrip("\r").expandtabs(4)))
        wrapped += [part.plain for part in text.wrap(output, max(output.width - len(_PREFIX), 20))]
    return wrapped
