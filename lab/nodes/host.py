"""A machine that runs commands, and waiting with a deadline.

``Host`` is the protocol that the SSH layer, the controller itself and the fakes of the tests fulfil. A command is an
argv list, never a shell string; its deadline covers the whole call.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import logging
import os
import random
import shlex
import signal
import socket
import subprocess
import tarfile
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Protocol, TypeVar

from lab.core.model import CommandError, NodeError, WaitTimeout

NOT_FOUND, NOT_EXECUTABLE = 127, 126
"""What a shell gives for a program that is missing or cannot be run (POSIX, Shell Command Language, 2.8.2)."""

log = logging.getLogger(__name__)

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    """What to run. ``repeatable`` allows a retry after a lost connection; ``check`` makes a non-zero exit an error."""

    argv: tuple[str, ...]
    stdin: str | bytes = ""
    timeout_s: float = 30.0
    repeatable: bool = False
    check: bool = True

    def input(self) -> bytes:
        """``stdin`` as it is sent."""
        return self.stdin.encode() if isinstance(self.stdin, str) else self.stdin

    def shown(self) -> str:
        """Paste-ready text; stdin is left out, since it may hold credentials."""
        return shlex.join(self.argv)


@dataclass(frozen=True, slots=True, kw_only=True)
class Completed:
    """What a command gave. ``exit_status`` is the command's own; a lost connection raises TransportError instead.

    As in a shell, it is 128 and the signal's number after a signal, and 127 when there is no such program. Both streams
    are UTF-8 with a replacement character for what is not; line ends are as they came.
    """

    exit_status: int
    stdout: str
    stderr: str
    seconds: float


class Host(Protocol):
    """A machine that runs commands."""

    @property
    def name(self) -> str:
        """Short name for messages."""

    def run(self, command: Command) -> Completed:
        """Run to the end. CommandError on an unexpected exit, WaitTimeout at the deadline, TransportError otherwise."""


@dataclass(frozen=True, slots=True)
class Deadline:
    """A point in time that is passed down, so that nested waits cannot add up."""

    at_s: float

    @classmethod
    def after(cls, seconds: float) -> Deadline:
        """The point ``seconds`` from now."""
        return cls(time.monotonic() + seconds)

    def remaining_s(self) -> float:
        """Seconds left; never negative."""
        return max(0.0, self.at_s - time.monotonic())


def wait_until(
    what: str,
    probe: Callable[[], tuple[T | None, str]],
    deadline: Deadline,
    *,
    interval_s: float = 0.5,
) -> T:
    """Call ``probe`` until its first item is not None, and return that item.

    ``probe`` gives (value or None, text of the state seen). WaitTimeout carries the last state. The probe runs at least
    once, and once more after the last sleep.
    """
    while True:
        value, state = probe()
        if value is not None:
            return value
        if deadline.remaining_s() <= 0:
            raise WaitTimeout(f"gave up waiting for {what}; last seen: {state or 'nothing'}")
        time.sleep(min(interval_s, deadline.remaining_s()))


def failure_text(host: str, command: Command, completed: Completed) -> str:
    """Message of a CommandError: where, what, exit status, both streams (their ends)."""
    parts = [f"{host}: exit {completed.exit_status}: {command.shown()}"]
    for label, text in (("stdout", completed.stdout), ("stderr", completed.stderr)):
        if text.strip():
            parts.append(f"{label}: {text.strip()[-2000:]}")
    return "\n".join(parts)


class LocalHost:
    """This machine itself, as an ordinary user."""

    name = "this machine"

    def run(self, command: Command) -> Completed:
        """See :class:`Host`. The child's whole process group ends at the deadline."""
        started = time.monotonic()
        try:
            status, out, err = _run_here(command)
        except subprocess.TimeoutExpired as error:
            raise WaitTimeout(f"{self.name}: no end within {command.timeout_s:g} s: {command.shown()}") from error
        except (FileNotFoundError, PermissionError) as error:
            status = NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_EXECUTABLE
            out, err = b"", f"{command.argv[0]}: {error.strerror}\n".encode()
        except OSError as error:
            raise NodeError(f"{self.name}: cannot run {command.argv[0]}: {error.strerror or error}") from error
        seconds = time.monotonic() - started
        log.debug("%s: exit %d in %.2f s: %s", self.name, status, seconds, command.shown())
        completed = Completed(
            exit_status=status,
            stdout=out.decode(errors="replace"),
            stderr=err.decode(errors="replace"),
            seconds=seconds,
        )
        if command.check and completed.exit_status != 0:
            raise CommandError(failure_text(self.name, command, completed))
        return completed


def _run_here(command: Command) -> tuple[int, bytes, bytes]:
    """Exit status as in a shell, and both streams; the command's group is killed when this is left early."""
    child = subprocess.Popen(
        command.argv,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    with child:
        try:
            out, err = child.communicate(command.input(), timeout=command.timeout_s)
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            raise
    return (child.returncode if child.returncode >= 0 else 128 - child.returncode), out, err


def hash_of(path: Path) -> str:
    """sha256 of a file."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


UNPACK = ("tar", "--extract", "--directory=/", "--unlink-first", "--no-same-owner", "--preserve-permissions")


def pack(out: IO[bytes], texts: Mapping[str, tuple[str, int]], files: Mapping[str, Path], *, mode: int = 0o755) -> None:
    """Write a tar for the root of a node: absolute target path to (text, mode), and to a local file."""
    with tarfile.open(fileobj=out, mode="w") as tar:
        for target, (text, text_mode) in texts.items():
            entry = tarfile.TarInfo(target.lstrip("/"))
            entry.size, entry.mode, entry.mtime = len(text.encode()), text_mode, int(time.time())
            tar.addfile(entry, io.BytesIO(text.encode()))
        for target, source in files.items():
            entry = tar.gettarinfo(source, target.lstrip("/"))
            entry.mode, entry.uid, entry.gid = mode, 0, 0
            with source.open("rb") as content:
                tar.addfile(entry, content)


def put_texts(host: Host, texts: Mapping[str, tuple[str, int]], *, timeout_s: float = 60.0) -> None:
    """Write small files in one round trip: absolute target path to (text, mode). No text stands in a process list."""
    packed = io.BytesIO()
    pack(packed, texts, {})
    host.run(Command(argv=UNPACK, stdin=packed.getvalue(), timeout_s=timeout_s, repeatable=True))


def free_ports(count: int) -> list[int]:
    """Different TCP ports on loopback that are free now, for servers that are started at once.

    From below the range that the kernel gives to connections (ip_local_port_range), and by chance: nodes that start
    side by side do not choose the same.
    """
    found: list[int] = []
    while len(found) < count:
        port = random.randrange(20000, 32000)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found += [port] if port not in found else []
    return found
