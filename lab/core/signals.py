"""Signal handling: the first signal raises an exception, and later ones cannot abort the cleanup.

The first signal also starts a grace period. When it is over, commands on nodes fail at once, so that no ``finally``
block waits for a silent node. It does not limit an :func:`uninterrupted` block, such as the deletion of that node.
"""

import math
import signal
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from types import FrameType

from lab.core.model import Interrupted

SIGNALS = tuple(getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name))
WAKE_UP_S = 0.2
GRACE_S = 3.0


@dataclass(slots=True)
class _Grace:
    """``end_s`` is on the monotonic clock, and infinite unless a signal has interrupted this process."""

    end_s: float = math.inf
    has_received_signal: bool = False


_grace = _Grace()


def compute_grace_s() -> float:
    """Return the seconds that are left of the grace period: 0 if it is over, and infinity if none has begun."""
    return max(0.0, _grace.end_s - time.monotonic())


def has_received_signal() -> bool:
    """Return whether the user has asked this process to stop, even if a cleanup has ignored that."""
    return _grace.has_received_signal


def _note_signal(_number: int, _frame: FrameType | None) -> None:
    _grace.has_received_signal = True


def extend_grace(seconds: float) -> None:
    """Let the grace period end so many seconds from now, for a command that has something to finish."""
    _grace.end_s = time.monotonic() + seconds


@contextmanager
def interrupt_on_signal() -> Iterator[None]:
    """Raise Interrupted on the first SIGINT, SIGTERM or SIGHUP, and ignore later ones."""

    def stop(number: int, frame: FrameType | None) -> None:
        ignore_signals()
        _note_signal(number, frame)
        _grace.end_s = time.monotonic() + GRACE_S
        raise Interrupted(f"stopped by {signal.Signals(number).name}")

    previous = {number: signal.signal(number, stop) for number in _list_handled()}
    try:
        if hasattr(signal, "pthread_sigmask"):
            signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        yield
    finally:
        _grace.end_s = math.inf
        _grace.has_received_signal = False
        for number, handler in previous.items():
            signal.signal(number, handler)


@contextmanager
def scratch_directory(prefix: str) -> Iterator[str]:
    """Yield a private temporary directory, which is removed after a signal too."""
    with interrupt_on_signal(), tempfile.TemporaryDirectory(prefix=prefix) as folder:
        yield folder


def wait_for_result[T](future: Future[T]) -> T:
    """Return the result of another thread, and handle signals in the meantime.

    Only the main thread runs signal handlers, and a signal that another thread receives does not wake it. With a plain
    ``future.result()``, `lab scan --helm` was seen to ignore SIGTERM until helm timed out.
    """
    while not future.done():
        wait([future], timeout=WAKE_UP_S)
    return future.result()


def ignore_signals() -> None:
    """Ignore SIGINT, SIGTERM and SIGHUP from now on, so that they cannot abort a cleanup."""
    for number in _list_handled():
        signal.signal(number, _note_signal)


def _list_handled() -> list[signal.Signals]:
    """A signal that is already ignored (nohup, a background job) stays ignored."""
    return [number for number in SIGNALS if signal.getsignal(number) is not signal.SIG_IGN]


@contextmanager
def defer_signals() -> Iterator[None]:
    """Keep the signals pending during the block. Its child processes do so until :func:`interrupt_on_signal`."""
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)


@contextmanager
def uninterrupted(progress: Callable[[str], None]) -> Iterator[None]:
    """Protect a cleanup from signals and from the grace period.

    After an interruption, signals print nothing here: the main process of a run sends one itself, and answers the user.
    """
    grace_end_s = _grace.end_s
    is_interrupted = grace_end_s < math.inf
    with nullcontext() if is_interrupted else answer_signals(progress, "waiting for cleanup to finish"):
        _grace.end_s = math.inf
        try:
            yield
        finally:
            _grace.end_s = grace_end_s


@contextmanager
def answer_signals(progress: Callable[[str], None], reason: str) -> Iterator[None]:
    """During the block, SIGINT, SIGTERM and SIGHUP only print the reason, and a failure to print it is ignored."""

    def notify(number: int, frame: FrameType | None) -> None:
        _note_signal(number, frame)
        # An exception here would be raised inside the cleanup. rich turns a broken pipe into SystemExit.
        with suppress(BaseException):
            progress(f"{signal.Signals(number).name}: {reason}")

    # Signals interrupt only the main thread, and only it may set handlers.
    signals = SIGNALS if threading.current_thread() is threading.main_thread() else ()
    previous = {number: signal.signal(number, notify) for number in signals}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


@contextmanager
def repeat_in_thread(action: Callable[[], None], interval_s: float, name: str) -> Iterator[None]:
    """Call a function after every interval during the block. Its last call has returned when the block ends."""
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(interval_s):
            action()

    thread = threading.Thread(target=repeat, name=name, daemon=True)
    # The thread inherits the blocked signals, so they keep interrupting the main thread.
    with defer_signals():
        thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
