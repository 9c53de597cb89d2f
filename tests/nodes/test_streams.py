"""A stream from a real node, and from a connection that fails."""

import threading
from contextlib import closing
from unittest.mock import Mock

from lab.core.model import TransportError
from lab.nodes import streams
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


def read_until(stream, count):
    lines = []

    def read():
        lines.extend(stream.read_lines())
        return len(lines) >= count, str(lines)

    wait_until(f"{count} lines", read, Deadline.after(120), interval_s=0.01)
    return lines


def test_a_stream_resumes_after_its_connection_is_lost(node):
    with closing(Stream(node.host, ("sh", "-c", "echo started; exec cat"))) as stream:
        assert read_until(stream, 1) == ["started"]
        node.host.close()
        assert read_until(stream, 1) == ["started"]


def build_channel(output, *, has_ended):
    chunks = [output]
    return Mock(closed=has_ended, eof_received=False, recv_ready=lambda: bool(chunks), recv=lambda size: chunks.pop())


def test_a_restart_is_retried_and_drops_the_unfinished_line(monkeypatch):
    monkeypatch.setattr(streams, "RESTART_S", 0)
    first = build_channel(b"one\ntw", has_ended=True)
    second = build_channel(b"three\n", has_ended=False)
    host = Mock(open_channel=Mock(side_effect=[first, TransportError("refused"), second]))

    assert read_until(Stream(host, ["count"]), 2) == ["one", "three"]


def test_a_slow_restart_blocks_nobody_and_does_not_outlive_the_stream():
    may_connect = threading.Event()
    late = build_channel(b"", has_ended=False)
    host = Mock(open_channel=Mock(return_value=build_channel(b"one\n", has_ended=True)))
    stream = Stream(host, ["count"])
    host.open_channel.side_effect = lambda **_: may_connect.wait(120) and late

    assert stream.read_lines() == ["one"]
    stream.close()
    assert not late.exec_command.called
    may_connect.set()
    wait_until("the late channel to close", lambda: (late.close.called, ""), Deadline.after(120), interval_s=0.01)
