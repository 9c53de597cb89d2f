"""Follow the output of a command on a node without blocking."""

import logging
import shlex
import threading
import time
from collections.abc import Sequence
from contextlib import suppress

lazy import paramiko

from lab.core.model import NodeError
from lab.nodes.ssh import SshHost

log = logging.getLogger(__name__)

CHUNK_BYTES = 1 << 16
RESTART_S = 3.0
"""The least time between two restarts, so that a command that always fails does not keep the node busy."""


class Stream:
    """A command that prints lines until its output is closed. It ends with the connection, and is then restarted."""

    def __init__(self, host: SshHost, argv: Sequence[str]) -> None:
        self._host = host
        self._command = shlex.join(argv)
        self._unfinished = b""
        self._is_closed = False
        self._restart: threading.Thread | None = None
        self._next_restart_s = 0.0
        self._channel = self._start(is_optional=False)

    def read_lines(self) -> list[str]:
        """Return the complete lines that have arrived since the last call."""
        channel = self._channel
        has_ended = channel.closed or channel.eof_received
        chunks = [self._unfinished]
        while channel.recv_ready():
            chunks.append(channel.recv(CHUNK_BYTES))
        *lines, self._unfinished = b"".join(chunks).split(b"\n")
        if has_ended:
            self._unfinished = b""
            self._begin_restart(channel)
        return [line.decode(errors="replace") for line in lines]

    def close(self) -> None:
        """End the command, without waiting for the node."""
        self._is_closed = True
        _close(self._channel)

    def _start(self, *, is_optional: bool) -> paramiko.Channel:
        channel = self._host.open_channel(is_optional=is_optional)
        try:
            channel.exec_command(self._command)
        except paramiko.SSHException, OSError, EOFError:
            # The next read restarts it, as after any other loss.
            _close(channel)
        return channel

    def _begin_restart(self, ended: paramiko.Channel) -> None:
        """Connecting can take a minute, so it has a thread of its own."""
        is_restarting = self._restart is not None and self._restart.is_alive()
        if is_restarting or self._channel is not ended or self._is_closed or time.monotonic() < self._next_restart_s:
            return
        self._next_restart_s = time.monotonic() + RESTART_S
        self._restart = threading.Thread(target=self._replace_channel, name="stream", daemon=True)
        self._restart.start()

    def _replace_channel(self) -> None:
        _close(self._channel)
        try:
            self._channel = self._start(is_optional=True)
        except NodeError as error:
            log.info("%s; retrying", error)
        if self._is_closed:
            _close(self._channel)


def _close(channel: paramiko.Channel) -> None:
    with suppress(OSError, EOFError):
        channel.close()
