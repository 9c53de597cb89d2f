"""A long run says what it waits for."""

import time

from tests.helpers.waiting import INTERVAL_S, Waiting


def test_only_a_long_unfinished_test_is_named():
    lines = []
    waiting = Waiting(lines.append)
    waiting.pytest_runtest_logstart("finished")
    waiting.pytest_runtest_logstart("slow")
    waiting.pytest_runtest_logfinish("finished")

    waiting.report(time.monotonic())
    assert lines == []
    waiting.report(time.monotonic() + INTERVAL_S)
    assert [line.partition(" (")[0] for line in lines] == ["waiting for slow"]
