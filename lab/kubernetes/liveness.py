"""Detects that the kubelet has exited, and extracts the cause from its log."""

from __future__ import annotations

import math
import re
import time

from lab.core.model import NodeError
from lab.nodes.host import Command, Host

INTERVAL_S = 3.0
LOG_LINES = 12
CRASH = re.compile(r"^(panic: |fatal error: |SIG[A-Z]+: |F\d{4} )")
"""The first line that the Go runtime or klog prints before a goroutine dump."""


class KubeletWatch:
    """Checks the systemd unit of a kubelet that was running when the watch was created."""

    def __init__(self, host: Host, unit: str) -> None:
        self._host, self._unit = host, unit
        self._checked_at = time.monotonic()

    def check(self, *, force: bool = False) -> None:
        """Raise NodeError if the kubelet has exited. Unless forced, ask the node at most once per INTERVAL_S."""
        if not force and time.monotonic() - self._checked_at < INTERVAL_S:
            return
        state = self._run("systemctl", "show", "--property=ActiveState", "--value", self._unit).strip()
        if state == "active":
            self._checked_at = time.monotonic()
            return
        self._checked_at = -math.inf
        log = self._run("journalctl", "-u", self._unit, "-n", "20000", "-o", "cat", "--no-pager", "-q")
        raise NodeError(f"the kubelet exited; from its log:\n{excerpt_log(log)}")

    def _run(self, *argv: str) -> str:
        return self._host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout


def excerpt_log(log: str) -> str:
    """Return the first lines of a panic, or else the last lines of the log."""
    lines = [line[:300] for line in log.splitlines() if line.strip()]
    start = next((index for index, line in enumerate(lines) if CRASH.match(line)), -LOG_LINES)
    return "\n".join(lines[start:][:LOG_LINES])
