"""Read a node's systemd journal from a known position."""

from dataclasses import dataclass

from lab.core.model import NodeFault
from lab.nodes.host import Command, Completed, Host

JOURNALCTL = ("journalctl", "--output=short-unix", "--no-pager", "--quiet", "--all")
ACTIVE_FILE = "/system.journal"
"""The file that journald writes to. Warnings about archived files, ``system@*``, do not concern a run."""
MAX_READS = 10
"""On an emulated node that logged all the time, one read in ten skipped the active file."""


class UnreadableJournal(NodeFault):
    """journalctl does not show the entries of a node."""


@dataclass(frozen=True, slots=True)
class JournalPosition:
    """An entry of the journal: its cursor, and its text as :func:`read_after` would return it."""

    cursor: str
    entry: str


def run_reader(host: Host, command: Command) -> Completed:
    """Run a command that may call journalctl, and repeat it if journalctl skipped the active file.

    journalctl checks the header of a file without a lock. If journald adds an entry meanwhile, journalctl takes the
    file for truncated, warns, and exits with status 0 without any of its entries (systemd/systemd#32157).
    """
    for _ in range(MAX_READS):
        result = host.run(command)
        if ACTIVE_FILE not in result.stderr:
            return result
    raise UnreadableJournal(
        f"journalctl skipped the journal's active file {MAX_READS} times in a row; `journalctl --rotate` on the node "
        f"starts a new one\n{_describe(command, result)}"
    )


def find_end(host: Host, unit: str | None = None) -> JournalPosition:
    """Return the newest entry, of one unit or of the whole journal. Raise UnreadableJournal if there is none."""
    selection = ("--unit", unit) if unit else ()
    argv = (*JOURNALCTL, *selection, "--lines=1", "--show-cursor")
    command = Command(argv=argv, timeout_s=90, repeatable=True, check=False)
    result = run_reader(host, command)
    entry, separator, cursor = result.stdout.rpartition("-- cursor: ")
    if not separator:
        raise UnreadableJournal(
            f"the journal has no readable log of {unit or 'the node'}; check that `journalctl` shows entries on the "
            f"node, and that journald.conf does not set Storage=none\n{_describe(command, result)}"
        )
    return JournalPosition(cursor.strip(), entry)


def _describe(command: Command, result: Completed) -> str:
    stderr = result.stderr.strip() or "(empty)"
    return f"exit {result.exit_status} after {result.seconds:.1f} s: {command.format()}\nstderr: {stderr}"


def read_after(host: Host, position: JournalPosition, unit: str | None) -> str:
    """Return the later entries of a unit, or of the kernel if ``unit`` is None."""
    selection = ("--unit", unit) if unit else ("--dmesg",)
    # With a filter, --after-cursor drops the first match on older systemd (systemd/systemd#30288).
    argv = (*JOURNALCTL, *selection, "--cursor", position.cursor)
    output = run_reader(host, Command(argv=argv, timeout_s=90, repeatable=True)).stdout
    return output.removeprefix(position.entry)


def restart_if_unreadable(host: Host) -> None:
    """Restart journald if it writes where journalctl does not read, as on a droplet with a new machine ID."""
    try:
        find_end(host)
    except UnreadableJournal:
        host.run(Command(argv=("systemctl", "restart", "systemd-journald"), timeout_s=90, repeatable=True))
