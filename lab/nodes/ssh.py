"""Commands and file uploads over SSH, with strict host key checking.

paramiko and cryptography are imported lazily, because `lab run --help` imports the providers.
"""

import contextlib
import io
import logging
import math
import shlex
import socket
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

lazy import paramiko
lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from lab.core.model import LoginRefused, NodeError, TransportError, WaitTimeout, register_secret
from lab.core.signals import WAKE_UP_S, compute_grace_s, wait_for_result
from lab.nodes.host import (
    UNPACK,
    Command,
    Completed,
    Deadline,
    compute_sha256,
    finish_command,
    pack,
    read_connected_s,
    wait_until,
)
lazy from lab.nodes.known_hosts import KnownHost

log = logging.getLogger(__name__)
# paramiko logs a traceback for every refused connection to a booting node. It also raises these errors.
logging.getLogger("paramiko").setLevel(logging.CRITICAL)

CONNECT_S = 20.0
TCP_TIMEOUT_S = 30
"""The timeout for unacknowledged TCP data on Linux. Elsewhere, the system's or the command's timeout applies."""
UPLOAD_S = 1800.0
"""Long enough for 75 MB binaries on a slow link. The TCP timeout detects a dead link sooner."""
SSH_RETRY_DELAYS_S = (1.0, 5.0, 15.0)
"""Delays between retries of a repeatable command after a lost connection."""
CHUNK_BYTES = 256 << 10
TICK_S = 1.0

Output = tuple[int, bytes, bytes]
"""The exit status, standard output and standard error of a command."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """The SSH address of a node. ``identity`` and ``known_hosts`` default to the user's own.

    The fields after them come from ~/.ssh/config.
    """

    host: str
    port: int = 22
    user: str = "root"
    identity: Path | None = None
    known_hosts: Path | None = None
    other_identities: Sequence[str] = ()
    other_known_hosts: Sequence[str] = ()
    host_key_alias: str = ""
    checks_host_key: bool = True

    @property
    def known_as(self) -> str:
        """The address as written in known_hosts (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT)."""
        return self.host if self.port == 22 else f"[{self.host}]:{self.port}"

    def advise_on_keys(self) -> str:
        """Return the end of the message about a refused login. It is empty for a node with the lab's own key."""
        if self.known_hosts is not None:
            return ""
        return f"; check that `ssh` logs in as {self.user} with a key, and add an encrypted key with `ssh-add`"

    def argv(self) -> list[str]:
        argv = ["ssh", "-p", str(self.port), "-o", "StrictHostKeyChecking=yes"]
        if self.identity is not None:
            argv += ["-i", str(self.identity), "-o", "IdentitiesOnly=yes"]
        for identity in self.other_identities:
            argv += ["-i", identity]
        known_hosts = [str(self.known_hosts)] if self.known_hosts else self.other_known_hosts
        if known_hosts:
            quoted = " ".join(f'"{file}"' for file in known_hosts)
            argv += ["-o", f"UserKnownHostsFile={quoted}"]
        if self.host_key_alias:
            argv += ["-o", f"HostKeyAlias={self.host_key_alias}"]
        if not self.checks_host_key:
            argv += ["-o", "NoHostAuthenticationForLocalhost=yes"]
        return [*argv, f"{self.user}@{self.host}"]


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """An Ed25519 key pair in OpenSSH format. The private key is masked in all output."""

    private: str
    public: str

    @classmethod
    def make(cls) -> KeyPair:
        key = Ed25519PrivateKey.generate()
        private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
        register_secret(private)
        public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
        return cls(private=private, public=public.decode())


def known_address(folder: Path, host: str, port: int, login: KeyPair, host_key: KeyPair) -> Address:
    """Save the login key and pin the host key in a new node's folder, and return its address."""
    identity = folder / "id_ed25519"
    known_hosts = folder / "known_hosts"
    address = Address(host=host, port=port, identity=identity, known_hosts=known_hosts)
    identity.touch(mode=0o600)
    identity.write_text(login.private)
    known_hosts.write_text(f"{address.known_as} {host_key.public}\n")
    return address


def _log_in(client: paramiko.SSHClient, address: Address, sock: socket.socket) -> None:
    """Raise LoginRefused if the server refuses the login. paramiko reports that as it does a reset or a timeout."""
    started_s = time.monotonic()
    refused_keys = []
    files = address.other_known_hosts or [str(address.known_hosts or "~/.ssh/known_hosts")]
    known_host = KnownHost(address.host_key_alias or address.known_as, files)
    client.set_missing_host_key_policy(known_host if address.checks_host_key else paramiko.AutoAddPolicy())

    def is_in_time() -> bool:
        return time.monotonic() - started_s < CONNECT_S

    def is_answering() -> bool:
        transport = client.get_transport()
        return transport is not None and transport.is_active() and is_in_time()

    class Transport(paramiko.Transport):
        def start_client(self, event: threading.Event | None = None, timeout: float | None = None) -> None:
            known_host.prefer_known_types(self)
            super().start_client(event, timeout)

        def auth_publickey(self, username: str, key: paramiko.PKey, event: threading.Event | None = None) -> list[str]:
            try:
                return super().auth_publickey(username, key, event)
            except paramiko.AuthenticationException:
                if is_answering():
                    refused_keys.append(key)
                raise

    try:
        _connect_client(client, address, sock, Transport)
    except paramiko.BadHostKeyException:
        raise
    except paramiko.SSHException as error:
        # After MaxAuthTries keys, the server disconnects.
        if is_answering() or (refused_keys and is_in_time()):
            raise LoginRefused(f"{type(error).__name__}: {error}{address.advise_on_keys()}") from error
        raise


def _connect_client(
    client: paramiko.SSHClient, address: Address, sock: socket.socket, transport: type[paramiko.Transport]
) -> None:
    keys = [str(address.identity)] if address.identity else address.other_identities
    client.connect(
        # With a socket, the name and port only appear in the errors about a host key.
        address.host_key_alias or address.host,
        22 if address.host_key_alias else address.port,
        address.user,
        key_filename=keys,
        # Nodes with a pinned host key are the lab's own, and accept only its key.
        allow_agent=address.known_hosts is None,
        look_for_keys=address.identity is None,
        sock=sock,
        timeout=CONNECT_S,
        banner_timeout=CONNECT_S,
        auth_timeout=CONNECT_S,
        transport_factory=transport,  # type: ignore[arg-type]  # The stubs still expect the GSS-API arguments.
    )


def limit_time(command: Command, spare_s: float = 0.0) -> list[str]:
    """Return a command line that makes the node end the command shortly after its time limit."""
    limit_s = math.ceil(command.timeout_s + spare_s) + 5
    return ["timeout", "-k", "5", str(limit_s), *command.argv]


class SshHost:
    """A persistent SSH connection. With ``become``, commands run as root through sudo.

    ``wait_booted`` is deferred until the first connection, so that other work can overlap with the boot.
    """

    def __init__(
        self, address: Address, name: str, *, become: bool = False, wait_booted: Callable[[], None] | None = None
    ) -> None:
        self.address = address
        self.name = name
        self._sudo = ("sudo", "-n", "--") if become else ()
        self._wait_booted = wait_booted
        self._client: paramiko.SSHClient | None = None
        self._socket: socket.socket | None = None
        self._connecting = threading.Lock()

    def connect(self) -> None:
        """Connect. Raise NodeError for an unknown or changed host key, and TransportError for other failures."""
        self._disconnect()
        if self._wait_booted is not None:
            self._wait_booted()
            self._wait_booted = None
        address = self.address
        client = paramiko.SSHClient()
        try:
            self._socket = self._open_socket()
            _log_in(client, address, self._socket)
            self._client = client
            self._get_transport().set_keepalive(10)
        except paramiko.BadHostKeyException as error:
            advice = "" if address.known_hosts else ". If you have reinstalled it, `ssh` says how to replace its key"
            raise NodeError(
                f"{self.name} at {address.known_as}: host key mismatch. This may be a different machine or a "
                f"man-in-the-middle attack; nothing was sent{advice}"
            ) from error
        except LoginRefused as error:
            raise LoginRefused(f"{self.name} at {address.known_as}: {error}") from error
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise TransportError(f"{self.name} at {address.known_as}: {type(error).__name__}: {error}") from error
        finally:
            if self._client is None:
                client.close()

    def _open_socket(self) -> socket.socket:
        timeout_s = min(CONNECT_S, compute_grace_s())
        sock = socket.create_connection((self.address.host, self.address.port), timeout_s)
        # A command is several small packets. With Nagle's algorithm, each would wait for the answer to the last.
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(socket, "TCP_USER_TIMEOUT"):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, TCP_TIMEOUT_S * 1000)
        return sock

    def wait_ready(self, deadline: Deadline, interval_s: float) -> None:
        """Retry connecting until it succeeds or the deadline passes."""

        def probe() -> tuple[bool, str]:
            try:
                self.connect()
            except TransportError as error:
                return False, str(error)
            return True, ""

        wait_until(f"ssh on {self.name}", probe, deadline, interval_s=interval_s)

    def close(self) -> None:
        """Close the connection; the next command opens a new one."""
        self._disconnect()

    def _disconnect(self) -> None:
        client = self._client
        self._client = None
        if client is not None:
            client.close()

    def run(self, command: Command) -> Completed:
        """Run a command. A ``repeatable`` command is retried after a lost connection.

        After Ctrl-C, nothing is retried, and every command ends with the grace period of :mod:`lab.core.signals`.
        """
        started = time.monotonic()
        with self._disconnect_after_grace():
            status, out, err = self._run_with_retries(command)
        return finish_command(self.name, command, started, status, out, err)

    def put(self, files: Mapping[str, Path], *, mode: int = 0o644, timeout_s: float = 300.0) -> None:
        """Upload local files, keyed by remote path. Skip those whose SHA-256 already matches."""
        digests = {target: compute_sha256(source) for target, source in files.items()}
        remote = self._hash_files(digests, timeout_s)
        outdated = {target: digest for target, digest in digests.items() if remote.get(target) != digest}
        if not outdated:
            return
        archive = io.BytesIO()
        pack(archive, {}, {target: files[target] for target in outdated}, mode=mode)
        self._unpack(archive.getvalue(), timeout_s)
        if self._hash_files(outdated, timeout_s) != outdated:
            raise NodeError(f"{self.name}: checksum mismatch after uploading {', '.join(outdated)}")

    def _unpack(self, archive: bytes, timeout_s: float) -> None:
        self.run(Command(argv=UNPACK, stdin=archive, timeout_s=timeout_s, repeatable=True))

    def _hash_files(self, targets: Mapping[str, str], timeout_s: float) -> dict[str, str]:
        command = Command(argv=("sha256sum", "--", *targets), timeout_s=timeout_s, repeatable=True, check=False)
        digests = {}
        for line in self.run(command).stdout.splitlines():
            digest, target = line.split("  ", 1)
            digests[target] = digest
        return digests

    @contextlib.contextmanager
    def _disconnect_after_grace(self) -> Iterator[None]:
        """Shut the socket down once the grace period is over. That ends every wait of paramiko, even a write."""
        if compute_grace_s() == 0:
            raise TransportError(f"{self.name}: no further commands are sent, because the run was interrupted")
        done = threading.Event()

        def watch() -> None:
            while not done.wait(WAKE_UP_S):
                if compute_grace_s() == 0 and self._socket is not None:
                    with contextlib.suppress(OSError):
                        self._socket.shutdown(socket.SHUT_RDWR)

        try:
            threading.Thread(target=watch, daemon=True).start()
            yield
        finally:
            done.set()

    def _run_with_retries(self, command: Command) -> Output:
        if not command.repeatable:
            return self._run_once(command)
        for delay_s in SSH_RETRY_DELAYS_S:
            try:
                return self._run_once(command)
            except TransportError as error:
                if compute_grace_s() < math.inf:
                    raise
                log.info("%s; retrying", error)
                time.sleep(delay_s)
        return self._run_once(command)

    def _run_once(self, command: Command) -> Output:
        return self._execute(self.open_channel(), command)

    def _execute(
        self,
        channel: paramiko.Channel,
        command: Command,
        *,
        spare_s: float = 0.0,
        on_sent: Callable[[int], None] = lambda sent_bytes: None,
    ) -> Output:
        """Run a command in a new session. It may take ``spare_s`` longer than its limit.

        ``on_sent`` is called repeatedly with the number of bytes of input that have been sent so far.
        """
        argv = [*self._sudo, *limit_time(command, spare_s)]
        with _close_after(command.timeout_s + spare_s, channel.get_transport()) as timed_out:
            try:
                # The trailing command stops the login shell from using exec, so it reports a signal as an exit status.
                channel.exec_command(f"{shlex.join(argv)}; exit $?")
                status, out, err = _exchange(channel, command.encode_stdin(), on_sent)
            except paramiko.SSHException, OSError, EOFError:
                status = -1
        if status >= 0:
            return status, out, err
        if timed_out.is_set():
            raise self._build_timeout(command)
        raise TransportError(f"{self.name}: connection lost while running: {command.format()}")

    def _build_timeout(self, command: Command) -> WaitTimeout:
        return WaitTimeout(f"{self.name}: timed out after {command.timeout_s:g} s: {command.format()}")

    def open_channel(self, target: tuple[str, int] | None = None, *, is_optional: bool = False) -> paramiko.Channel:
        """Open a session, or a connection from the node to an address and port. Several threads may call this.

        Reconnecting is safe: nothing has been sent yet. An optional session reconnects only if the connection is lost.
        """
        client = self._client
        if client is not None:
            try:
                return self._request_channel(target)
            except TransportError:
                # A target that does not respond must not cost the other channels their connection.
                if (target is not None or is_optional) and self._is_connected():
                    raise
        with self._connecting:
            if self._client in (client, None):
                self.connect()
        return self._request_channel(target)

    def _request_channel(self, target: tuple[str, int] | None) -> paramiko.Channel:
        kind = "session" if target is None else "direct-tcpip"
        try:
            return self._get_transport().open_channel(kind, target, target, timeout=CONNECT_S)
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise TransportError(f"{self.name}: cannot open an SSH channel: {error}") from error

    def _is_connected(self) -> bool:
        client = self._client
        transport = None if client is None else client.get_transport()
        return transport is not None and transport.is_active()

    def _get_transport(self) -> paramiko.Transport:
        client = self._client
        transport = None if client is None else client.get_transport()
        if transport is None:
            raise TransportError(f"{self.name}: the connection is closed")
        return transport


@contextlib.contextmanager
def _close_after(limit_s: float, transport: paramiko.Transport) -> Iterator[threading.Event]:
    """Close the connection and set the yielded event if the block outlasts the limit. That unblocks all reads.

    An outage does not count. Neither does the time in which the lab was stopped, as by Ctrl-Z, because it could not
    read the answer then.
    """
    done = threading.Event()
    timed_out = threading.Event()

    def watch() -> None:
        remaining_s = limit_s
        tick_start_s = read_connected_s()
        while remaining_s > 0:
            if done.wait(min(remaining_s, TICK_S)):
                return
            now_s = read_connected_s()
            remaining_s -= max(0.0, min(now_s - tick_start_s, TICK_S))
            tick_start_s = now_s
        timed_out.set()
        transport.close()

    try:
        threading.Thread(target=watch, daemon=True).start()
        yield timed_out
    finally:
        done.set()


def _exchange(channel: paramiko.Channel, stdin: bytes, on_sent: Callable[[int], None]) -> Output:
    """Send stdin and return exit status, stdout and stderr. Both streams are read concurrently to avoid a deadlock.

    Uses threads because select() on a channel can hang: paramiko 5.1 loses wake-ups when both streams are busy.
    """
    # The channel closes first, which always unblocks the reader threads.
    with ThreadPoolExecutor(2) as readers, _closing(channel):
        out = readers.submit(channel.makefile("rb").read)
        err = readers.submit(channel.makefile_stderr("rb").read)
        # A command may exit without reading all of its input.
        with contextlib.suppress(OSError):
            for start in range(0, len(stdin), CHUNK_BYTES):
                # After each packet, paramiko slices off what it has sent. For bytes, that copies all the rest.
                chunk = memoryview(stdin)[start : start + CHUNK_BYTES]
                channel.sendall(chunk)  # type: ignore[arg-type]  # The stubs allow only bytes.
                on_sent(start + len(chunk))
            channel.shutdown_write()
        stdout = wait_for_result(out)
        stderr = wait_for_result(err)
        status = channel.recv_exit_status()
        if not channel.eof_received:
            # The connection was lost after the exit status arrived.
            status = -1
        return status, stdout, stderr


@contextlib.contextmanager
def _closing(channel: paramiko.Channel) -> Iterator[None]:
    """Close a channel after the block. A lost connection must not replace the interruption that ended the block."""
    try:
        yield
    finally:
        with contextlib.suppress(paramiko.SSHException, OSError, EOFError):
            channel.close()
