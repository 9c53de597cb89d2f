"""Notice that the node's engine has made a program hang. Its pod would look ready, with constant memory."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from lab.core.model import NodeFault
from lab.core.signals import defer_signals

INTERVAL_S = 1.0


@contextmanager
def watch(explain_hang: Callable[[], str]) -> Iterator[None]:
    """Raise NodeFault after the block if a program hung during it. A probe or a step may have ended it since."""
    done = threading.Event()
    causes: list[str] = []

    def repeat() -> None:
        while not causes and not done.wait(INTERVAL_S):
            if cause := explain_hang():
                causes.append(cause)

    thread = threading.Thread(target=repeat, daemon=True)
    # The thread inherits the blocked signals, so they keep interrupting the main thread.
    with defer_signals():
        thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    cause = causes[0] if causes else explain_hang()
    if cause:
        raise NodeFault(cause)
