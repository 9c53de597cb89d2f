"""Detection of a kubelet that has exited."""

from unittest.mock import MagicMock

import pytest

from lab.core.model import NodeError
from lab.kubernetes import liveness


def test_a_panic_is_shown_from_its_first_line(monkeypatch):
    monkeypatch.setattr(liveness, "INTERVAL_S", 1e9)
    host = MagicMock()
    log = "I0101 sync\n" * 50 + "panic: nil pointer\n\ngenerateCPUTopologyHints\n" + "goroutine\n" * 500
    host.run.side_effect = [MagicMock(stdout=text) for text in ("active\n", "failed\n", log)]
    watch = liveness.KubeletWatch(host, "kubelet")
    watch.check(force=True)
    watch.check()
    with pytest.raises(NodeError, match="log:\npanic: nil pointer\ngenerateCPUTopologyHints"):
        watch.check(force=True)


def test_without_a_panic_the_last_lines_are_shown():
    assert liveness.excerpt_log("sync\n" * 50 + "killed\n") == "sync\n" * 11 + "killed"
