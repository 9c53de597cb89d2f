"""Read the known_hosts files of OpenSSH. paramiko's own reader fails on a marker, and on a damaged line."""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

from lab.core.model import NodeError

_HASHED_NAME = re.compile(r"\|1\|[A-Za-z0-9+/]{27}=\|.+")


def trust_known_hosts(client: paramiko.SSHClient, files: Iterable[str]) -> None:
    """Let a client accept only the host keys of these files. A key that is revoked for any host is refused for all."""
    lines = [fields for file in files for fields in _split_lines(file)]
    revoked = [entry.key for entry in _parse(fields[1:] for fields in lines if fields[0] == "@revoked")]
    entries = _parse(fields for fields in lines if not fields[0].startswith(("#", "@")))
    # `add` replaces a key of the same type, but the first one of a host counts.
    keys: dict[tuple[str, str], paramiko.PKey] = {}
    for entry in entries:
        if entry.key not in revoked:
            for name in filter(_is_readable_name, entry.hostnames):
                keys.setdefault((name, entry.key.get_name()), entry.key)
    for (name, key_type), key in keys.items():
        client.get_host_keys().add(name, key_type, key)
    client.set_missing_host_key_policy(_RejectUnknown(revoked))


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


def _is_readable_name(name: str) -> bool:
    """A damaged salt of a hashed name, ``|1|SALT|HASH``, would fail every lookup."""
    return not name.startswith("|") or _HASHED_NAME.fullmatch(name) is not None


class _RejectUnknown(paramiko.MissingHostKeyPolicy):
    """Rejects a host before the login. paramiko itself rejects a changed key."""

    def __init__(self, revoked: list[paramiko.PKey]) -> None:
        self._revoked = revoked

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        if key in self._revoked:
            raise NodeError(
                f"known_hosts marks the host key of {hostname} as @revoked ({key.fingerprint}); "
                "give the machine a new key"
            )
        raise NodeError(
            f"the host key of {hostname} is unknown; connect once with `ssh`, and compare the fingerprint that it "
            f"shows ({key.fingerprint}) with the machine's own"
        )
