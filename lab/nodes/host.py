"""Command execution on a host, and polling with a deadline."""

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
from typing import IO, Protocol

from lab.core.model import CommandError, NodeError, WaitTimeout

COMMAND_NOT_FOUND = 127
NOT_EXECUTABLE = 126
"""Shell exit statuses for a missing or non-executable command (POSIX, Shell Command Language, 2.8.2)."""
ERROR_LINES = 20

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    """A command. ``repeatable`` means that it may run twice; ``check`` makes a non-zero exit an error."""

    argv: tuple[str, ...]
    stdin: str | bytes = ""
    timeout_s: float = 30.0
    repeatable: bool = False
    check: bool = True

    def encode_stdin(self) -> bytes:
        return self.stdin.encode() if isinstance(self.stdin, str) else self.stdin

    def format(self) -> str:
        """Return the shell-quoted command line. It omits stdin, which may contain credentials."""
        return shlex.join(self.argv)


@dataclass(frozen=True, slots=True, kw_only=True)
class Completed:
    """The result of a command. Output is decoded as UTF-8, with invalid bytes replaced and line endings preserved.

    As in a shell, ``exit_status`` is 128 + N after signal N, and 127 if the command was not found.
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
        """Run a command to completion. Raise CommandError, WaitTimeout or TransportError on failure."""


@dataclass(slots=True)
class _Outages:
    """How long this process has been without the connection to its node. A process has at most one remote node."""

    total_s: float = 0.0


_outages = _Outages()


def discount_outage(seconds: float) -> None:
    """Postpone every deadline of this process by the time in which its node could not be reached."""
    _outages.total_s += seconds


def read_connected_s() -> float:
    """Return the time on a clock that stands still while the connection to the node is lost."""
    return time.monotonic() - _outages.total_s


@dataclass(frozen=True, slots=True)
class Deadline:
    """A point in time that is passed down, so that nested waits cannot add up. An outage postpones it."""

    at_s: float

    @classmethod
    def after(cls, seconds: float) -> Deadline:
        return cls(read_connected_s() + seconds)

    def remaining_s(self) -> float:
        return max(0.0, self.at_s - read_connected_s())


def wait_until[T](
    description: str, probe: Callable[[], tuple[T | None, str]], deadline: Deadline, *, interval_s: float = 0.5
) -> T:
    """Poll ``probe``, which returns (value, state), until the value is neither None nor False, and return it.

    The probe runs at least once, and again at the deadline. WaitTimeout includes the last state.
    """
    while True:
        value, state = probe()
        if value is not None and value is not False:
            return value
        if deadline.remaining_s() <= 0:
            raise WaitTimeout(f"timed out waiting for {description}; last state: {state or 'unknown'}")
        time.sleep(min(interval_s, deadline.remaining_s()))


def finish_command(host: str, command: Command, started: float, status: int, out: bytes, err: bytes) -> Completed:
    """Log and decode a command's result. Raise CommandError with the output tail if a checked command failed."""
    seconds = time.monotonic() - started
    log.debug("%s: exit %d in %.2f s: %s", host, status, seconds, command.format())
    stdout = out.decode(errors="replace")
    stderr = err.decode(errors="replace")
    if command.check and status != 0:
        lines = [f"{host}: exit {status}: {command.format()}"]
        if stdout.strip():
            lines.append(f"stdout: {_select_end(stdout)}")
        if stderr.strip():
            lines.append(f"stderr: {_select_end(stderr)}")
        raise CommandError("\n".join(lines))
    return Completed(exit_status=status, stdout=stdout, stderr=stderr, seconds=seconds)


def _select_end(output: str) -> str:
    """Return the last lines of a command's output. None is cut, because an error may end with its remedy."""
    lines = output.strip().splitlines()
    return "\n".join(lines[-ERROR_LINES:])


class LocalHost:
    """Runs commands on this machine as the current user."""

    name = "this machine"

    def run(self, command: Command) -> Completed:
        """Run a command. Its process group is killed on a timeout or an interrupt."""
        started = time.monotonic()
        try:
            status, out, err = _run_locally(command)
        except subprocess.TimeoutExpired as error:
            raise WaitTimeout(f"{self.name}: timed out after {command.timeout_s:g} s: {command.format()}") from error
        except (FileNotFoundError, PermissionError) as error:
            status = COMMAND_NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_EXECUTABLE
            out = b""
            err = f"{command.argv[0]}: {error.strerror}\n".encode()
        except OSError as error:
            reason = error.strerror or error
            raise NodeError(f"{self.name}: cannot run {command.argv[0]}: {reason}") from error
        return finish_command(self.name, command, started, status, out, err)


def _run_locally(command: Command) -> tuple[int, bytes, bytes]:
    pipe = subprocess.PIPE
    with subprocess.Popen(command.argv, stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True) as child:
        try:
            out, err = child.communicate(command.encode_stdin(), timeout=command.timeout_s)
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            raise
    if child.returncode < 0:
        signal_number = -child.returncode
        return 128 + signal_number, out, err
    return child.returncode, out, err


def compute_sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


UNPACK = ("tar", "--extract", "--directory=/", "--unlink-first", "--no-same-owner", "--preserve-permissions")


def pack(out: IO[bytes], texts: Mapping[str, tuple[str, int]], files: Mapping[str, Path], *, mode: int = 0o755) -> None:
    """Write a tar archive of ``texts`` (content, mode) and local ``files``, both keyed by their path on the node."""
    with tarfile.open(fileobj=out, mode="w") as tar:
        for target, (text, text_mode) in texts.items():
            data = text.encode()
            entry = tarfile.TarInfo(target.lstrip("/"))
            entry.size = len(data)
            entry.mode = text_mode
            entry.mtime = int(time.time())
            tar.addfile(entry, io.BytesIO(data))
        for target, source in files.items():
            entry = tar.gettarinfo(source, target.lstrip("/"))
            entry.mode = mode
            entry.uid = 0
            entry.gid = 0
            with source.open("rb") as content:
                tar.addfile(entry, content)


def put_texts(host: Host, texts: Mapping[str, tuple[str, int]], *, timeout_s: float = 60.0) -> None:
    """Write small files, as (content, mode) by path, in one round trip. Content never appears in a process list."""
    archive = io.BytesIO()
    pack(archive, texts, {})
    host.run(Command(argv=UNPACK, stdin=archive.getvalue(), timeout_s=timeout_s, repeatable=True))


def find_free_ports(count: int) -> list[int]:
    """Return distinct TCP ports that are currently free on loopback.

    They are below the ephemeral range (ip_local_port_range), and random so that parallel nodes rarely collide.
    """
    ports: list[int] = []
    while len(ports) < count:
        port = random.randrange(20000, 32000)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            if port not in ports:
                ports.append(port)
    return ports
