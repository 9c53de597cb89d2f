"""Commands and files over SSH with paramiko, to a host whose key is known before the first connection.

The libraries are imported where they are used: `lab run --help` reads the providers' options, and needs none of them.
"""

from __future__ import annotations

import contextlib
import io
import logging
import math
import shlex
import socket
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from lab.core.model import CommandError, NodeError, TransportError, WaitTimeout, keep_secret
from lab.nodes.host import UNPACK, Command, Completed, Deadline, failure_text, hash_of, pack, wait_until

if TYPE_CHECKING:
    import paramiko

log = logging.getLogger(__name__)
# paramiko logs every refused attempt of a booting node with a traceback; its errors reach us as exceptions.
logging.getLogger("paramiko").setLevel(logging.CRITICAL)

CONNECT_S = 20.0
LINK_S = 30
"""How long sent bytes may stay unanswered before the kernel ends the connection: paramiko itself finds no dead peer."""
UPLOAD_S = 1800.0
"""For programs of 75 MB, which a slow line takes minutes for. A dead one is found by LINK_S."""
PAUSES_S = (1.0, 5.0, 15.0)
"""Before a repeatable command is tried again after a lost connection."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """Where a node answers. ``identity`` and ``known_hosts`` None mean the user's own keys and known hosts."""

    host: str
    port: int = 22
    user: str = "root"
    identity: Path | None = None
    known_hosts: Path | None = None

    @property
    def known_as(self) -> str:
        """How known_hosts files name this place (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT)."""
        return self.host if self.port == 22 else f"[{self.host}]:{self.port}"

    def argv(self) -> list[str]:
        """OpenSSH's command line to this place."""
        argv = ["ssh", "-p", str(self.port), "-o", "StrictHostKeyChecking=yes"]
        if self.identity is not None:
            argv += ["-i", str(self.identity), "-o", "IdentitiesOnly=yes"]
        if self.known_hosts is not None:
            argv += ["-o", f'UserKnownHostsFile="{self.known_hosts}"']
        return [*argv, f"{self.user}@{self.host}"]


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyPair:
    """An ed25519 pair in OpenSSH's form; the private half is masked wherever the lab shows something."""

    private: str
    public: str

    @classmethod
    def make(cls) -> KeyPair:
        """A fresh one."""
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

        key = Ed25519PrivateKey.generate()
        form = (serialization.PrivateFormat.OpenSSH, serialization.NoEncryption())
        private = key.private_bytes(serialization.Encoding.PEM, *form).decode()
        keep_secret(private)
        public = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
        return cls(private=private, public=public.decode())


def known_address(folder: Path, host: str, port: int, login: KeyPair, host_key: KeyPair) -> Address:
    """A new node's address, with both keys written down in its folder: only ``host_key`` is accepted there."""
    address = Address(host=host, port=port, identity=folder / "id_ed25519", known_hosts=folder / "known_hosts")
    (folder / "id_ed25519").touch(mode=0o600)
    (folder / "id_ed25519").write_text(login.private)
    (folder / "known_hosts").write_text(f"{address.known_as} {host_key.public}\n")
    return address


def _refuse_unknown() -> paramiko.MissingHostKeyPolicy:
    """Refuses a host of which no key is known; one that shows another key is refused by paramiko itself."""
    import paramiko

    class Refuse(paramiko.MissingHostKeyPolicy):
        def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
            """Called before any login."""
            raise NodeError(
                f"no host key of {hostname} is known; connect once with `ssh`, and compare the fingerprint that it "
                f"shows ({key.fingerprint}) with the machine's own"
            )

    return Refuse()


class SshHost:
    """One lasting connection to one node. With ``become`` every command runs as root by sudo.

    ``wait_booted`` is called once, before the first connection: what needs no node yet can be done while it boots.
    """

    def __init__(
        self, address: Address, name: str, *, become: bool = False, wait_booted: Callable[[], None] | None = None
    ) -> None:
        self.address = address
        self.name = name
        self._sudo = ("sudo", "-n", "--") if become else ()
        self._wait_booted = wait_booted
        self._client: paramiko.SSHClient | None = None

    def connect(self) -> None:
        """Open the connection now. NodeError when the host's key is not the known one, TransportError otherwise."""
        import paramiko

        self.close()
        if self._wait_booted is not None:
            self._wait_booted()
            self._wait_booted = None
        place, client = self.address, paramiko.SSHClient()
        client.load_system_host_keys(None if place.known_hosts is None else str(place.known_hosts))
        client.set_missing_host_key_policy(_refuse_unknown())
        try:
            sock = socket.create_connection((place.host, place.port), CONNECT_S)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, LINK_S * 1000)
            client.connect(
                place.host,
                place.port,
                place.user,
                key_filename=None if place.identity is None else str(place.identity),
                allow_agent=place.identity is None,
                look_for_keys=place.identity is None,
                sock=sock,
                timeout=CONNECT_S,
                banner_timeout=CONNECT_S,
                auth_timeout=CONNECT_S,
            )
            self._client = client
            self._transport().set_keepalive(10)
        except paramiko.BadHostKeyException as error:
            raise NodeError(
                f"{self.name} at {place.known_as} shows another host key than the known one: this may be another "
                "machine, or someone in between. Nothing was sent"
            ) from error
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise TransportError(f"{self.name} at {place.known_as}: {type(error).__name__}: {error}") from error
        finally:
            if self._client is None:
                client.close()

    def wait_ready(self, deadline: Deadline, interval_s: float) -> None:
        """Try to connect until it works."""

        def probe() -> tuple[bool | None, str]:
            try:
                self.connect()
            except TransportError as error:
                return None, str(error)
            return True, ""

        wait_until(f"ssh on {self.name}", probe, deadline, interval_s=interval_s)

    def close(self) -> None:
        """End the connection; the next command opens a new one."""
        if self._client is not None:
            self._client.close()
            self._client = None

    def run(self, command: Command) -> Completed:
        """See :class:`lab.nodes.host.Host`. A ``repeatable`` command runs again after a lost connection."""
        started = time.monotonic()
        status, out, err = self._repeated(command)
        completed = Completed(
            exit_status=status,
            stdout=out.decode(errors="replace"),
            stderr=err.decode(errors="replace"),
            seconds=time.monotonic() - started,
        )
        log.debug("%s: exit %d in %.2f s: %s", self.name, status, completed.seconds, command.shown())
        if command.check and status != 0:
            raise CommandError(failure_text(self.name, command, completed))
        return completed

    def put(self, files: Mapping[str, Path], *, mode: int = 0o644, timeout_s: float = 300.0) -> None:
        """Copy files there, target path to local file; what is there already (by sha256) is not sent again."""
        digests = {target: hash_of(source) for target, source in files.items()}
        there = self._digests(digests, timeout_s)
        wanted = {target: digest for target, digest in digests.items() if there.get(target) != digest}
        if not wanted:
            return
        packed = io.BytesIO()
        pack(packed, {}, {target: files[target] for target in wanted}, mode=mode)
        self.run(Command(argv=UNPACK, stdin=packed.getvalue(), timeout_s=timeout_s, repeatable=True))
        if self._digests(wanted, timeout_s) != wanted:
            raise NodeError(f"{self.name}: not all of {', '.join(wanted)} arrived as they were sent")

    def _digests(self, targets: Mapping[str, str], timeout_s: float) -> dict[str, str]:
        command = Command(argv=("sha256sum", "--", *targets), timeout_s=timeout_s, repeatable=True, check=False)
        lines = [line.split("  ", 1) for line in self.run(command).stdout.splitlines()]
        return {target: digest for digest, target in lines}

    def _repeated(self, command: Command) -> tuple[int, bytes, bytes]:
        """The one place that tries again: what may be repeated, after a lost connection."""
        for pause_s in PAUSES_S if command.repeatable else ():
            try:
                return self._once(command)
            except TransportError as error:
                log.info("%s; trying again", error)
                time.sleep(pause_s)
        return self._once(command)

    def _once(self, command: Command) -> tuple[int, bytes, bytes]:
        """Exit status and both streams. At the deadline the connection is closed, which ends every wait in here."""
        import paramiko

        argv = [*self._sudo, "timeout", "-k", "5", str(math.ceil(command.timeout_s) + 5)]
        deadline = Deadline.after(command.timeout_s)
        channel = self._channel()
        timer = threading.Timer(command.timeout_s, self._transport().close)
        timer.start()
        try:
            # With something after it the login shell stays, and turns the end by a signal into a status.
            channel.exec_command(f"{shlex.join([*argv, *command.argv])}; exit $?")
            status, out, err = _exchange(channel, command.input())
        except (paramiko.SSHException, OSError, EOFError):
            status = -1
        finally:
            timer.cancel()
        if status >= 0:
            return status, out, err
        if deadline.remaining_s() <= 0:
            raise WaitTimeout(f"{self.name}: no end within {command.timeout_s:g} s: {command.shown()}")
        raise TransportError(f"{self.name}: connection lost in: {command.shown()}")

    def _channel(self) -> paramiko.Channel:
        """A channel on the connection that there is, else on a new one: nothing of a command was sent yet."""
        import paramiko

        if self._client is not None:
            with contextlib.suppress(paramiko.SSHException, OSError, EOFError):
                return self._transport().open_session(timeout=CONNECT_S)
        self.connect()
        try:
            return self._transport().open_session(timeout=CONNECT_S)
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise TransportError(f"{self.name}: no channel: {error}") from error

    def _transport(self) -> paramiko.Transport:
        transport = None if self._client is None else self._client.get_transport()
        if transport is None:
            raise TransportError(f"{self.name}: the connection is gone")
        return transport


def _exchange(channel: paramiko.Channel, stdin: bytes) -> tuple[int, bytes, bytes]:
    """Exit status and both streams; a command that fills a stream nobody reads would not end.

    Threads, as select() on a channel can sleep for ever: paramiko 5.1 loses wake-ups when both streams are busy.
    """
    # Closed first, which ends the reading threads on every way out.
    with ThreadPoolExecutor(2) as readers, contextlib.closing(channel):
        out = readers.submit(channel.makefile("rb").read)
        err = readers.submit(channel.makefile_stderr("rb").read)
        # A command may end without reading all of its input.
        with contextlib.suppress(OSError), channel.makefile_stdin("wb") as file:
            file.write(stdin)
        status, said = channel.recv_exit_status(), (out.result(), err.result())
        # Without an end of the output the connection was lost after the exit status came.
        return (status if channel.eof_received else -1, *said)
