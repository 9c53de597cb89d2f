"""Progress on standard error: live rows on a terminal, plain lines in a pipe.

Cells and builds run in child processes. They send datagrams to one process that owns the terminal, so no lock or
thread is shared across a fork. It redraws once a second, far below the load that invalidates a CPU window.
"""

import json
import os
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any
lazy import logging
lazy from multiprocessing.reduction import DupFd

from rich.console import Console
from rich.text import Text
lazy from rich.live import Live
lazy from rich.table import Table

from lab.core.formatting import wrap
from lab.core.model import mask_secrets
from lab.core.progress import Display
from lab.core.rentals import Rental, describe_rentals
from lab.core.texts import printable
lazy from lab.core.children import Child

REDRAW_S = 1.0
COUNT_LINE_S = 30.0
"""Without live rows, a count such as the bytes of an upload gets at most one line in this time."""
MAX_DATAGRAM = 1 << 18


def sanitize(text: str) -> str:
    """Mask secrets and escape control characters other than line breaks."""
    lines = mask_secrets(text).expandtabs().split("\n")
    return "\n".join(map(printable, lines))


def write_stderr(text: str) -> None:
    """Write to standard error and never raise: a closed pipe or terminal must not abort a cleanup."""
    try:
        sys.stderr.write(text)
        sys.stderr.flush()
    except OSError, ValueError:
        # Otherwise the final flush fails too, and Python replaces the exit code with 120.
        with suppress(OSError, ValueError):
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())


@dataclass(slots=True)
class Task:
    """A build or a cell. ``due`` is when it should finish, on the monotonic clock; None while it is not running."""

    status: str = ""
    due: float | None = None


class _Channel(socket.socket):
    """A socket that a spawned process can receive."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore_channel, (DupFd(self.fileno()),)


def _restore_channel(descriptor: Any) -> _Channel:
    return _Channel(socket.AF_UNIX, socket.SOCK_DGRAM, fileno=descriptor.detach())


def _open_channels() -> tuple[_Channel, _Channel]:
    """Return a sender and its receiver."""
    first, second = socket.socketpair(type=socket.SOCK_DGRAM)
    sender = _Channel(fileno=first.detach())
    receiver = _Channel(fileno=second.detach())
    # The defaults of macOS are 2 and 4 KiB.
    sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MAX_DATAGRAM)
    receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, MAX_DATAGRAM)
    return sender, receiver


class TerminalDisplay(Display):
    def __init__(self) -> None:
        self.quiet = False
        self._started = time.monotonic()
        self._channel: socket.socket | None = None
        self._build_row = ""
        self._closing_line = ""
        self._rentals: list[Rental] = []
        self._statuses: dict[str, str] = {}
        self._next_counts_s: dict[str, float] = {}

    def say(self, text: str) -> None:
        """Print a line that stays on the screen, with the elapsed time. During a build, only warnings stay."""
        if self.quiet:
            return
        is_status = self._build_row and not text.startswith("warning:")
        if is_status and self._send("update", self._build_row, text):
            return
        self._print_line(text)

    def report_error(self, text: str) -> None:
        self._print_line(f"error: {text}")

    def notify(self, text: str) -> None:
        self._print_line(text)

    def end_with(self, text: str) -> None:
        self._closing_line = text

    def add_rental(self, rental: Rental) -> None:
        self._rentals.append(rental)

    def print_rentals(self) -> None:
        """Print what became of the nodes from :meth:`add_rental`, once, even if progress is switched off."""
        for line in describe_rentals(self._rentals):
            write_stderr(f"{line}\n")
        self._rentals = []

    def print_closing_line(self) -> None:
        if self._closing_line:
            write_stderr(f"{sanitize(self._closing_line)}\n")
        self._closing_line = ""

    def _print_line(self, text: str) -> None:
        elapsed = _format_duration(time.monotonic() - self._started)
        line = f"[{elapsed:>6}] {text}"
        if self._send("line", "", line):
            return
        line = sanitize(line)
        if sys.stderr.isatty():
            line = wrap_line(line, Console(stderr=True).width)
        write_stderr(f"{line}\n")

    def update(self, row: str, status: str, seconds_left: float | None = None, *, is_announced: bool = False) -> None:
        if self._send("update", row, status, seconds_left):
            return
        if not is_announced and status != self._statuses.get(row):
            self.say(f"{row}: {status}")
        self._statuses[row] = status

    def update_count(self, row: str, status: str) -> None:
        now_s = time.monotonic()
        if now_s >= self._next_counts_s.get(row, now_s):
            self._next_counts_s[row] = now_s + (REDRAW_S if self._channel else COUNT_LINE_S)
            self.update(row, status)

    def pause(self, row: str, status: str) -> None:
        self._send("pause", row, status)

    @contextmanager
    def build(self, row: str, seconds: float) -> Iterator[None]:
        self._send("update", row, "starting", seconds)
        self._build_row = row
        status = "stopped"
        try:
            yield
            status = "built"
        finally:
            self._build_row = ""
            self.pause(row, status)

    @contextmanager
    def live(self, *, fork: bool = False) -> Iterator[None]:
        is_logging = logging.getLogger("lab").isEnabledFor(logging.DEBUG)
        if self.quiet or is_logging or not sys.stderr.isatty() or not Console(stderr=True).is_interactive:
            yield
            return
        sender, receiver = _open_channels()
        painter = Child(partial(_paint, receiver, os.getpid(), self._started), fork=fork)
        with sender:
            self._channel = sender
            try:
                with receiver:
                    painter.start()
                yield
            finally:
                # On macOS, sending to a full buffer fails instead of blocking.
                while not self._send("end", "", "") and painter.process.is_alive():
                    painter.process.join(REDRAW_S)
                self._channel = None
                painter.join()

    def _send(self, kind: str, row: str, text: str, seconds_left: float | None = None) -> bool:
        """Pass a message to the live display; False if there is none, or it has exited."""
        if self._channel is None:
            return False
        try:
            self._channel.send(json.dumps([kind, row, sanitize(text), seconds_left]).encode())
        except OSError:
            return False
        return True


def _paint(receiver: socket.socket, parent: int, started: float) -> None:
    """Draw the rows until the parent ends the display or dies. Survives Ctrl-C, to show the cleanup."""
    receiver.settimeout(REDRAW_S)
    rows: dict[str, Task] = {}
    console = Console(stderr=True, highlight=False)
    with suppress(OSError), Live(console=console, auto_refresh=False, transient=True) as live:
        while os.getppid() == parent:
            live.update(render_rows(rows, started, time.monotonic()), refresh=True)
            try:
                kind, name, text, seconds_left = json.loads(receiver.recv(MAX_DATAGRAM))
            except TimeoutError:
                continue
            if kind == "end":
                return
            if kind == "line":
                console.print(Text(wrap_line(text, console.width)), soft_wrap=True)
            elif kind == "pause":
                rows[name] = Task(text)
            elif seconds_left is None:
                # Without a new estimate, the task keeps the old one.
                rows.setdefault(name, Task()).status = text
            else:
                rows[name] = Task(text, time.monotonic() + seconds_left)


def render_rows(rows: dict[str, Task], started: float, now: float) -> Table:
    """Lay out the rows: name, status and estimated time left."""
    table = Table.grid(padding=(0, 2))
    table.add_column(style="bold", overflow="fold")
    table.add_column()
    table.add_column(style="cyan", no_wrap=True)
    for name, row in rows.items():
        due = row.due
        if name == "run" and due:
            # The run cannot end before its cells, whose estimates are more recent.
            due = max(other.due or 0 for other in rows.values())
        style = "dim" if row.due is None else ""
        table.add_row(Text(name), Text(row.status), _format_left(due, now), style=style)
    table.add_row("elapsed", _format_duration(now - started), style="dim")
    return table


def wrap_line(line: str, width: int) -> str:
    """Wrap a log line between words, below its timestamp. A command stays on one line, so that it can be pasted."""
    if " --" in line or "\n" in line:
        return line
    return "\n".join(wrap(line, width, hang=9))


def _format_left(due: float | None, now: float) -> str:
    if due is None:
        return ""
    if due <= now:
        return "taking longer"
    return f"{_format_duration(due - now)} left"


def _format_duration(seconds: float) -> str:
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes}:{rest:02d}"
