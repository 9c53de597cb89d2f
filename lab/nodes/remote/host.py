"""Commands on a droplet or an SSH host, which end as if the connection had never been lost."""

import logging
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from lab.core.formatting import MIB
from lab.core.model import ConnectionLost, NodeFault, TransportError, WaitTimeout
from lab.core.signals import has_received_signal
from lab.nodes.host import UNPACK, Command, Completed, Deadline, finish_command
from lab.nodes.remote import connection, run_once
from lab.nodes.ssh import Output, limit_time

if TYPE_CHECKING:
    import paramiko

log = logging.getLogger(__name__)

MOST_LATE_LOSSES = 10
"""How often a command can lose the connection after its time limit. A link may carry a login, but no large packet."""
TRANSFER_S = 60.0
"""The time for the input and output of a command, beyond its own limit."""
ONE_PACKET_BYTES = 16 << 10
"""So much input arrives whole or not at all. A command could take a part of a longer one for all of it."""
KILLED_AT_LIMIT = 124
"""The exit status of `timeout`. Unless the lab was stopped, its own limit comes first."""
COMMANDS_FOLDER = "/run/lab-commands"
UPLOADS_FOLDER = "/opt/lab/uploads"


class RemoteHost(connection.WatchedHost):
    """Repeats a ``repeatable`` command after a lost connection. Any other goes on without it, and runs at most once.

    During :meth:`put`, ``on_upload`` is called repeatedly with the number of bytes that have been sent, and the total.
    """

    on_upload: Callable[[int, int], None] = staticmethod(lambda sent_bytes, total_bytes: None)
    _boot_id = ""

    def open_channel(self, target: tuple[str, int] | None = None, *, is_optional: bool = False) -> paramiko.Channel:
        """Open a channel as soon as there is a connection. An optional one is requested once, and does not wait."""
        if is_optional:
            return self._request_channel(target)
        return self._retry(partial(self._request_channel, target), limit_s=0)

    def _unpack(self, archive: bytes, timeout_s: float) -> None:
        """Send the archive to a file on the node, so that a lost connection costs only the bytes in transit."""
        deadline = Deadline.after(timeout_s)
        path = f"{UPLOADS_FOLDER}/{uuid.uuid4().hex}.tar"
        self.run(Command(argv=("install", "-D", "-m", "600", "/dev/null", path), repeatable=True))
        with self._disconnect_after_grace():
            self._retry(partial(self._send_rest, archive, path, deadline), timeout_s)
        self.run(Command(argv=(*UNPACK, f"--file={path}"), timeout_s=timeout_s))
        self.run(Command(argv=("rm", "-f", path), repeatable=True))

    def _send_rest(self, archive: bytes, path: str, deadline: Deadline) -> None:
        """Try once to send what the file at ``path`` still lacks."""
        size = self._run_without_retry(Command(argv=("stat", "-c", "%s", path))).stdout
        offset = int(size.split()[0])
        sent_bytes = offset

        def count(rest_bytes: int) -> None:
            nonlocal sent_bytes
            sent_bytes = offset + rest_bytes
            self.on_upload(sent_bytes, len(archive))

        # The writer of a lost connection may still be running. At a fixed offset, it can only write the same bytes.
        argv = ("dd", f"of={path}", f"seek={offset}", "oflag=seek_bytes", "conv=notrunc", "bs=65536", "status=none")
        count(0)
        if remaining_s := deadline.remaining_s():
            with suppress(WaitTimeout):
                self._run_without_retry(Command(argv=argv, stdin=archive[offset:], timeout_s=remaining_s), count)
                return
        raise WaitTimeout(
            f"{self.name}: the upload timed out after {sent_bytes // MIB} of {len(archive) // MIB} MiB; "
            "run the lab from a machine with a faster connection"
        )

    def _run_without_retry(self, command: Command, on_sent: Callable[[int], None] = lambda sent: None) -> Completed:
        started_s = time.monotonic()
        channel = self._request_channel(None)
        status, out, err = self._execute(channel, command, spare_s=connection.SILENCE_S, on_sent=on_sent)
        if status == KILLED_AT_LIMIT:
            raise TransportError(f"{self.name}: the node has ended {command.argv[0]} while the lab was stopped")
        return finish_command(self.name, command, started_s, status, out, err)

    def _run_with_retries(self, command: Command) -> Output:
        if command.repeatable and len(command.encode_stdin()) <= ONE_PACKET_BYTES:
            return self._run_repeatedly(command)
        return self._run_detached(command)

    def _run_repeatedly(self, command: Command) -> Output:
        def try_once() -> Output:
            # Until the silence is known to be an outage, it looks like a slow command.
            return self._execute(self._request_channel(None), command, spare_s=connection.SILENCE_S)

        return self._retry(try_once, command.timeout_s)

    def _run_detached(self, command: Command) -> Output:
        """Run a command through :mod:`lab.nodes.remote.run_once`, and then remove its output from the node."""
        if not self._boot_id:
            self._boot_id = self.run(Command(argv=("cat", run_once.BOOT_ID), repeatable=True)).stdout.strip()
        folder = f"{COMMANDS_FOLDER}/{uuid.uuid4().hex}"
        program = ("python3", "-I", "-S", "-c", Path(run_once.__file__).read_text())
        settings = (folder, self._boot_id, str(len(command.encode_stdin())), str(command.timeout_s))
        argv = (*program, *settings, *limit_time(command))
        request = replace(command, argv=argv, timeout_s=command.timeout_s + TRANSFER_S)
        try:
            status, out, err = self._run_repeatedly(request)
        except WaitTimeout as error:
            raise self._build_timeout(command) from error
        # The folder stays, because a request on an earlier connection may still arrive.
        self._run_repeatedly(Command(argv=("rm", "-f", f"{folder}/{run_once.RESULT}")))
        own_err, has_ending, rest = err.rpartition(folder.encode())
        if status != 0 or not has_ending:
            last_line = err.decode(errors="replace").strip().rpartition("\n")[2]
            raise NodeFault(f"python3 failed to run {command.argv[0]} on the node (exit {status}): {last_line}")
        # The login shell can print more at its exit.
        ending, _, _ = rest.partition(b"\n")
        return self._read_status(ending.decode(), command), out, own_err

    def _read_status(self, ending: str, command: Command) -> int:
        if ending == run_once.TIMED_OUT:
            raise self._build_timeout(command)
        if ending == run_once.REBOOTED:
            self._boot_id = ""
            raise NodeFault("the node has rebooted during the run")
        if ending == run_once.LOST:
            raise NodeFault(
                f"the node has lost the output of {command.argv[0]}: /run is full, or the lab's process was killed"
            )
        return int(ending)

    def _retry[T](self, action: Callable[[], T], limit_s: float) -> T:
        """Call a function that needs the connection, and again after each loss, unless the run was interrupted."""
        end_s = time.monotonic() + limit_s
        late_losses = 0
        while late_losses < MOST_LATE_LOSSES:
            client = self._wait_for_connection()
            try:
                return action()
            except TransportError:
                client.close()
                if has_received_signal():
                    raise TransportError(f"{self.name}: the run was interrupted, and the connection is lost") from None
                log.info("%s: the connection is lost", self.name)
            if time.monotonic() > end_s:
                late_losses += 1
        raise ConnectionLost(f"was lost again in each of {late_losses} further tries of one command")
