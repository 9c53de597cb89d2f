"""Signals that end a run: the first one is an exception, so that everything is cleaned up; later ones do nothing."""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType

from lab.core.model import Interrupted

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def interrupt_on_signal() -> Iterator[None]:
    """Turn the first SIGINT, SIGTERM or SIGHUP into Interrupted; later ones do not disturb the clean-up."""

    def stop(number: int, frame: FrameType | None) -> None:
        del frame
        ignore_signals()
        raise Interrupted(f"stopped by {signal.Signals(number).name}")

    # One that is ignored (nohup, a job in the background) stays ignored.
    handled = [each for each in SIGNALS if signal.getsignal(each) is not signal.SIG_IGN]
    before = {each: signal.signal(each, stop) for each in handled}
    try:
        yield
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)


def ignore_signals() -> None:
    """From now on no signal stops this process: Ctrl-C in the middle of a removal would leave half of it behind."""
    for each in SIGNALS:
        signal.signal(each, lambda *_: None)


@contextmanager
def uninterrupted(progress: Callable[[str], None]) -> Iterator[None]:
    """Protect a cleanup: SIGINT, SIGTERM and SIGHUP only print a notice, and a failure to print it is ignored."""

    def notify(number: int, frame: FrameType | None) -> None:
        del frame
        # An exception here would be raised inside the cleanup. rich turns a broken pipe into SystemExit.
        with suppress(BaseException):
            progress(f"{signal.Signals(number).name}: still removing what would be left behind")

    # Signals interrupt only the main thread, and only it may set handlers.
    signals = SIGNALS if threading.current_thread() is threading.main_thread() else ()
    previous = {number: signal.signal(number, notify) for number in signals}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
