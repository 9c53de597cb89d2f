"""An SSH connection that a thread watches, and replaces after a reset or an outage."""

import contextlib
import logging
import socket
import threading
import time
from collections.abc import Callable

lazy import paramiko

from lab.core.model import ConnectionLost, LoginRefused, NodeError, TransportError
from lab.core.signals import WAKE_UP_S, compute_grace_s, defer_signals, has_received_signal
from lab.nodes.host import discount_outage
from lab.nodes.ssh import Address, SshHost

log = logging.getLogger(__name__)

PATIENCE_S = 300.0
"""The longest outage that a run survives."""
RETRY_S = 1.0
SHORT_OUTAGE_S = 5.0
"""For so long, the lab tries after every ``RETRY_S``. An outage that ends sooner is no pause of a stage."""
LATE_RETRY_S = 7.0
"""The time between later tries. `ufw limit ssh` rejects the sixth connection in 30 s, and counts rejected ones too."""
PING_S = 1.0
STOPPED_S = 2.0
"""If a thread oversleeps for so long, the lab was stopped, as by Ctrl-Z."""
LATE_S = 2.0
"""A longer silence is an outage, even if TCP recovers from it."""
SILENCE_S = 20.0
"""After this silence, the connection is replaced. A router that has forgotten it may never say so."""


class _CountingSocket(socket.socket):
    """A socket that counts what arrives. paramiko does not tell when it last heard from the server."""

    received_bytes = 0

    def recv(self, size: int, flags: int = 0, /) -> bytes:
        data = super().recv(size, flags)
        self.received_bytes += len(data)
        return data


class WatchedHost(SshHost):
    """A host whose connection is restored in the background, from the first :meth:`connect` until :meth:`close`.

    No :class:`lab.nodes.host.Deadline` runs during an outage. ``outages_s`` has the length of each one so far, and
    ``on_reconnecting`` is called with True when the lab starts to reconnect, and with False when it has succeeded.
    ``advice`` is a sentence for the error after an outage that does not end.
    """

    def __init__(self, address: Address, name: str, *, become: bool = False, advice: str = "") -> None:
        super().__init__(address, name, become=become)
        self.outages_s: list[float] = []
        self.on_reconnecting: Callable[[bool], None] = lambda is_reconnecting: None
        self._advice = advice
        self._is_reconnecting = False
        self._closed = threading.Event()
        self._watcher = threading.Thread()

    def connect(self) -> None:
        """Try once to connect, and watch that connection."""
        self._try_connecting()
        if not self._watcher.is_alive():
            self._closed.clear()
            self._watcher = _start_thread(self._watch, "ssh watcher")

    def close(self) -> None:
        self._closed.set()
        super().close()

    def _wait_for_connection(self) -> paramiko.SSHClient:
        """Return the connected client. Once the watcher has given up, try once to connect, or raise ConnectionLost."""
        while True:
            client = self._client
            if client is not None and self._is_connected() and not self._is_reconnecting:
                return client
            if compute_grace_s() == 0:
                raise TransportError(f"{self.name}: the run was interrupted while the connection was lost")
            if self._watcher.is_alive():
                self._watcher.join(WAKE_UP_S)
                continue
            try:
                self.connect()
            except TransportError as error:
                if isinstance(error, LoginRefused) or not self._is_reconnecting:
                    raise
                outcome = f"had not returned after {_format_length(self.outages_s[-1])} ({_describe(error)})"
                raise ConnectionLost(outcome, self._advice) from error

    def _open_socket(self) -> socket.socket:
        return _CountingSocket(fileno=super()._open_socket().detach())

    def _try_connecting(self) -> None:
        started_s = time.monotonic()
        try:
            super().connect()
        finally:
            if self._is_reconnecting:
                self._extend_outage(time.monotonic() - started_s)
        transport = self._get_transport()
        _start_thread(lambda: _ping(transport), "ssh ping")
        if self._is_reconnecting:
            self._is_reconnecting = False
            self.on_reconnecting(False)

    def _watch(self) -> None:
        self._wait_for_loss()
        while not self._closed.is_set() and self._reconnect():
            self._wait_for_loss()
        self._disconnect()

    def _wait_for_loss(self) -> None:
        """Return when the connection has ended or has been silent for too long. That begins or continues an outage."""
        sock = self._socket
        assert isinstance(sock, _CountingSocket)
        received_bytes = sock.received_bytes
        # Counting the ticks leaves out any time in which the lab itself was stopped.
        silent_s = 0.0
        is_outage = False
        while self._is_connected() and silent_s < SILENCE_S and self._tick():
            silent_s += WAKE_UP_S
            if sock.received_bytes > received_bytes:
                received_bytes = sock.received_bytes
                silent_s = 0.0
                is_outage = False
            elif is_outage:
                self._extend_outage(WAKE_UP_S)
            elif silent_s > LATE_S:
                is_outage = True
                self.outages_s.append(0.0)
                self._extend_outage(silent_s - PING_S)
        if not is_outage and not self._closed.is_set():
            self.outages_s.append(0.0)

    def _tick(self) -> bool:
        """Wait briefly, and return whether the host is still open. A stop of the lab postpones every deadline."""
        started_s = time.monotonic()
        is_closed = self._closed.wait(WAKE_UP_S)
        if (elapsed_s := time.monotonic() - started_s) > STOPPED_S:
            discount_outage(elapsed_s)
        return not is_closed

    def _reconnect(self) -> bool:
        """Return whether the connection is back. A refused login or a changed host key ends the tries at once."""
        self._is_reconnecting = True
        self.on_reconnecting(True)
        while self.outages_s[-1] < PATIENCE_S and not self._closed.is_set() and not has_received_signal():
            try:
                self._try_connecting()
                return True
            except NodeError as error:
                log.info("%s", error)
                if isinstance(error, LoginRefused) or not isinstance(error, TransportError):
                    return False
            self._pause(RETRY_S if self.outages_s[-1] < SHORT_OUTAGE_S else LATE_RETRY_S)
        return False

    def _pause(self, seconds: float) -> None:
        """Wait in short steps, so that no deadline passes meanwhile and Ctrl-C is noticed."""
        for _ in range(round(seconds / RETRY_S)):
            if self._closed.wait(RETRY_S) or has_received_signal():
                return
            self._extend_outage(RETRY_S)

    def _extend_outage(self, seconds: float) -> None:
        self.outages_s[-1] += seconds
        discount_outage(seconds)


def _ping(transport: paramiko.Transport) -> None:
    """Make the server answer once a second, as ``ServerAliveInterval`` does, so that silence means an outage."""
    with contextlib.suppress(paramiko.SSHException, OSError, EOFError):
        while transport.is_active():
            transport.global_request("keepalive@openssh.com")
            transport.join(PING_S)


def _format_length(seconds: float) -> str:
    """Return whole minutes for a long outage, so that the nodes of a run report the same one in the same words."""
    return f"{seconds // 60:.0f} minutes" if seconds >= 120 else f"{seconds:.0f} s"


def _describe(error: TransportError) -> str:
    """Return the cause without the node's name and address, so that it is equal for all nodes of a run."""
    cause = error.__cause__
    return cause.strerror if isinstance(cause, OSError) and cause.strerror else "no answer"


def _start_thread(target: Callable[[], None], name: str) -> threading.Thread:
    thread = threading.Thread(target=target, name=name, daemon=True)
    # The thread inherits the blocked signals, so they keep interrupting the main thread.
    with defer_signals():
        thread.start()
    return thread
