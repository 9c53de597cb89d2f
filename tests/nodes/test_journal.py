"""Reading the journal, against a journalctl that drops the first match after a cursor, or skips a file."""

from types import SimpleNamespace

import pytest

from lab.kubernetes.health.logs import collect_logs
from lab.kubernetes.health.node_check import read_log
from lab.nodes import journal
from lab.nodes.host import Completed

TRUNCATED = "Journal file /var/log/journal/1e7832d6/{} is truncated, ignoring file.\n"
ENTRY = "kubelet: evicted\n"
POSITION = journal.JournalPosition("s=1", "kubelet: started\n")


def complete(stdout="", stderr="", exit_status=0):
    return Completed(exit_status=exit_status, stdout=stdout, stderr=stderr, seconds=1.5)


SKIPPED = complete(stderr=TRUNCATED.format("system.journal"))
"""What a node under QEMU answered while journald was writing."""


class OldJournal:
    """Behaves as systemd/systemd#30288 describes. An entry is a line that starts with its source."""

    def __init__(self, *entries):
        self.entries = list(entries)

    def run(self, command):
        argv = command.argv
        if "--show-cursor" in argv:
            return complete(f"{self.entries[-1]}-- cursor: {len(self.entries) - 1}\n")
        *_, flag, cursor = argv
        matches = [entry for entry in self.entries[int(cursor) :] if entry.startswith("kernel")]
        if flag == "--after-cursor":
            matches = matches[1:]
        return complete("".join(matches))


@pytest.mark.parametrize("newest", ["kernel: Killed process 1\n", "sshd: accepted\n"])
def test_exactly_the_later_entries_are_read(newest):
    host = OldJournal("kernel: booted\n", newest)
    position = journal.find_end(host)
    host.entries += ["kernel: lab-hog press\n", "sshd: closed\n", "kernel: lab-hog release\n"]
    assert journal.read_after(host, position, None) == "kernel: lab-hog press\nkernel: lab-hog release\n"


class ScriptedJournal:
    """Answers the reads of the journal with the given results. The last one repeats."""

    def __init__(self, *results):
        self.results = list(results)
        self.commands = []

    def run(self, command):
        self.commands.append(command.format())
        if "--no-pager" not in command.format():
            return complete()
        return self.results.pop(0) if len(self.results) > 1 else self.results[0]


READERS = {
    "find_end": lambda host, _: journal.find_end(host, "lab-kubelet").entry,
    "read_after": lambda host, _: journal.read_after(host, POSITION, "lab-kubelet"),
    "read_log": lambda host, _: read_log(host, "lab-kubelet"),
    "bug report": lambda host, folder: dict(collect_logs(SimpleNamespace(host=host, folder=folder), None))[
        "journal.log"
    ],
}


@pytest.mark.parametrize("reader", READERS)
def test_a_read_that_skipped_the_active_file_is_repeated(reader, tmp_path):
    host = ScriptedJournal(SKIPPED, SKIPPED, complete(f"{ENTRY}-- cursor: s=2\n"))
    assert READERS[reader](host, tmp_path).startswith(ENTRY)


def test_the_entries_of_archived_files_do_not_pass_for_the_whole_journal():
    partial = complete("kubelet: old\n-- cursor: s=0\n", SKIPPED.stderr)
    host = ScriptedJournal(partial, complete(f"{ENTRY}-- cursor: s=2\n"))
    assert journal.find_end(host).cursor == "s=2"


def test_an_active_file_that_stays_unreadable_is_an_error_and_not_an_empty_log():
    with pytest.raises(journal.UnreadableJournal, match=r"(?s)10 times.*system\.journal is truncated"):
        journal.read_after(ScriptedJournal(SKIPPED), POSITION, None)


def test_a_damaged_archived_file_is_ignored():
    host = ScriptedJournal(complete(ENTRY, TRUNCATED.format("system@0005-e388.journal~")))
    assert journal.read_after(host, POSITION, None) == ENTRY
    assert len(host.commands) == 1


def test_the_error_keeps_the_answer_of_journalctl():
    host = ScriptedJournal(complete(stderr="Failed to iterate through journal: Bad message\n", exit_status=1))
    with pytest.raises(journal.UnreadableJournal, match=r"exit 1 after 1\.5 s: journalctl .*\nstderr: .*Bad message"):
        journal.find_end(host)


@pytest.mark.parametrize(
    ("results", "is_restarted"),
    [([complete()], True), ([SKIPPED], True), ([SKIPPED, complete(f"{ENTRY}-- cursor: s=2\n")], False)],
)
def test_journald_is_restarted_only_if_the_journal_stays_unreadable(results, is_restarted):
    host = ScriptedJournal(*results)
    journal.restart_if_unreadable(host)
    assert ("systemctl restart systemd-journald" in host.commands) == is_restarted
