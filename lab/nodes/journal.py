"""Read a node's systemd journal from a known position."""

from __future__ import annotations

from dataclasses import dataclass

from lab.nodes.host import Command, Host

JOURNALCTL = ("journalctl", "--output=short-unix", "--no-pager", "--quiet", "--all")


@dataclass(frozen=True, slots=True)
class JournalPosition:
    """An entry of the journal: its cursor, and its text as :func:`read_after` would return it."""

    cursor: str
    entry: str


def find_end(host: Host, unit: str | None = None) -> JournalPosition | None:
    """Return the newest entry, of one unit or of the whole journal; None if no entry is readable."""
    selection = ("--unit", unit) if unit else ()
    argv = (*JOURNALCTL, *selection, "--lines=1", "--show-cursor")
    output = host.run(Command(argv=argv, timeout_s=90, repeatable=True, check=False)).stdout
    entry, separator, cursor = output.rpartition("-- cursor: ")
    return JournalPosition(cursor.strip(), entry) if separator else None


def read_after(host: Host, position: JournalPosition, unit: str | None) -> str:
    """Return the later entries of a unit, or of the kernel if ``unit`` is None."""
    selection = ("--unit", unit) if unit else ("--dmesg",)
    # With a filter, --after-cursor drops the first match on older systemd (systemd/systemd#30288).
    argv = (*JOURNALCTL, *selection, "--cursor", position.cursor)
    output = host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout
    return output.removeprefix(position.entry)


def restart_if_unreadable(host: Host) -> None:
    """Restart journald if it writes where journalctl does not read, as on a droplet with a new machine ID."""
    if find_end(host) is None:
        host.run(Command(argv=("systemctl", "restart", "systemd-journald"), timeout_s=90, repeatable=True))
