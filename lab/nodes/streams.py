"""Follow the output of a command on a node without blocking."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress

from lab.core.model import TransportError
from lab.nodes.ssh import SshHost

CHUNK_BYTES = 1 << 16


class Stream:
    """A command that prints lines until its output is closed. It cannot outlive the lab's connection."""

    def __init__(self, host: SshHost, argv: Sequence[str]) -> None:
        import paramiko

        self._unfinished = b""
        self._channel = host.open_channel()
        try:
            self._channel.exec_command(shlex.join(argv))
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise TransportError(f"{host.name}: connection lost while starting: {shlex.join(argv)}") from error

    def read_lines(self) -> list[str]:
        """Return the complete lines that have arrived since the last call."""
        while self._channel.recv_ready():
            self._unfinished += self._channel.recv(CHUNK_BYTES)
        *lines, self._unfinished = self._unfinished.split(b"\n")
        return [line.decode(errors="replace") for line in lines]

    def close(self) -> None:
        """End the command, without waiting for the node."""
        with suppress(OSError, EOFError):
            self._channel.close()
