"""Reading the journal from a position, against a journalctl that drops the first match after a cursor."""

from types import SimpleNamespace

import pytest

from lab.nodes import journal


class OldJournal:
    """Behaves as systemd/systemd#30288 describes. An entry is a line that starts with its source."""

    def __init__(self, *entries):
        self.entries = list(entries)

    def run(self, command):
        argv = command.argv
        if "--show-cursor" in argv:
            return SimpleNamespace(stdout=f"{self.entries[-1]}-- cursor: {len(self.entries) - 1}\n")
        *_, flag, cursor = argv
        matches = [entry for entry in self.entries[int(cursor) :] if entry.startswith("kernel")]
        if flag == "--after-cursor":
            matches = matches[1:]
        return SimpleNamespace(stdout="".join(matches))


@pytest.mark.parametrize("newest", ["kernel: Killed process 1\n", "sshd: accepted\n"])
def test_exactly_the_later_entries_are_read(newest):
    host = OldJournal("kernel: booted\n", newest)
    position = journal.find_end(host)
    host.entries += ["kernel: lab-hog press\n", "sshd: closed\n", "kernel: lab-hog release\n"]
    assert journal.read_after(host, position, None) == "kernel: lab-hog press\nkernel: lab-hog release\n"
