"""A stream from a real node."""

from contextlib import closing

from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.streams import Stream

COUNT = "i=0; while printf 'line '; do sleep 0.1; echo $((i += 1)); done # stream-test"


def test_lines_arrive_whole_and_the_command_ends_with_the_stream(node):
    lines = []

    def read():
        lines.extend(stream.read_lines())
        return len(lines) >= 3, str(lines)

    def find_command():
        listing = node.host.run(Command(argv=("sh", "-c", "cat /proc/[0-9]*/cmdline"), check=False)).stdout
        return "stream-test" not in listing, ""

    with closing(Stream(node.host, ("sh", "-c", COUNT))) as stream:
        wait_until("three lines", read, Deadline.after(120), interval_s=0.03)
        assert find_command() == (False, "")
    assert lines[:3] == ["line 1", "line 2", "line 3"]
    wait_until("the command to end", find_command, Deadline.after(120))
