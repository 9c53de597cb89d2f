"""Check a host key as OpenSSH does. paramiko knows one key of each type for a host, and fails on a damaged line."""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

from lab.core.model import NodeError

_HASHED_NAME = re.compile(r"\|1\|[A-Za-z0-9+/]{27}=\|.+")
"""``|1|SALT|HASH``. paramiko fails on a damaged salt."""


class KnownHost(paramiko.MissingHostKeyPolicy):
    """Accepts the key on any line that some known_hosts files have for a name such as ``[example.com]:2222``.

    A key that is revoked for any host is refused for all. The client must have no host keys of its own.
    """

    def __init__(self, name: str, files: Iterable[str]) -> None:
        lines = [fields for file in files for fields in _split_lines(file)]
        self._revoked = [entry.key for entry in _parse(fields[1:] for fields in lines if fields[0] == "@revoked")]
        entries = _parse(fields for fields in lines if not fields[0].startswith(("#", "@")) and _is_for(name, fields))
        self._keys = [entry.key for entry in entries if entry.key not in self._revoked]

    def prefer_known_types(self, transport: paramiko.Transport) -> None:
        """Ask a host with several keys for one of a type that the files have."""
        known = {algorithm for key in self._keys for algorithm in key.identifiers()}
        options = transport.get_security_options()
        options.key_types = sorted(options.key_types, key=lambda algorithm: algorithm not in known)

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        """Raise an error before the login, unless the key is known."""
        if key in self._revoked:
            raise NodeError(
                f"known_hosts marks the host key of {hostname} as @revoked ({key.fingerprint}); "
                "give the machine a new key"
            )
        if not self._keys:
            raise NodeError(
                f"the host key of {hostname} is unknown; connect once with `ssh`, and compare the fingerprint that it "
                f"shows ({key.fingerprint}) with the machine's own"
            )
        if key not in self._keys:
            raise paramiko.BadHostKeyException(hostname, key, self._keys[0])


def _split_lines(file: str) -> list[list[str]]:
    try:
        text = Path(file).expanduser().read_text(errors="replace")
    except OSError:
        return []
    return [fields for line in text.splitlines() if (fields := line.split())]


def _parse(lines: Iterable[list[str]]) -> Iterator[HostKeyEntry]:
    """Skip what cannot be read, as OpenSSH does."""
    for fields in lines:
        try:
            entry = HostKeyEntry.from_line(" ".join(fields))
        except InvalidHostKey, paramiko.SSHException, ValueError:
            continue
        if entry is not None:
            yield entry


def _is_for(name: str, fields: list[str]) -> bool:
    """Return whether a line lists a name, plain or hashed."""
    listed = fields[0].split(",")
    hashed = filter(_HASHED_NAME.fullmatch, listed)
    return name in listed or any(paramiko.HostKeys.hash_host(name, entry) == entry for entry in hashed)
