"""Run a function in a child process that no signal can end before it is ready to clean up."""

import logging
import os
import pickle
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from multiprocessing import Pipe, get_context, resource_tracker
from multiprocessing.connection import Connection
from threading import Thread
from typing import Any

lazy import cloudpickle

from lab.core.model import Interrupted, LabError
from lab.core.progress import configure_logging
from lab.core.signals import defer_signals, ignore_signals, interrupt_on_signal


class Child[T]:
    """A child process. Its signals stay pending until it enters ``interrupt_on_signal``. Its result must be small.

    A fork starts at once but is safe only on Linux. Otherwise, a new interpreter receives a copy of the function.
    """

    def __init__(self, function: Callable[[], T], *, fork: bool) -> None:
        self._receiver, self._sender = Pipe(duplex=False)
        payload = function if fork else _Pickled(function)
        log_level = logging.getLogger("lab").level
        context = get_context("fork") if fork else get_context("spawn")
        self.process = context.Process(target=_run, args=(payload, self._sender, log_level, os.getpid()))
        if not fork:
            # Spawning would start this helper, and that unblocks the signals.
            resource_tracker.ensure_running()

    @property
    def sentinel(self) -> int:
        """A file descriptor that becomes readable when the process has ended."""
        return self.process.sentinel

    def start(self) -> None:
        """Start the process. Call this inside the ``try`` block whose cleanup stops it."""
        with defer_signals(), self._sender:
            self.process.start()

    def stop(self) -> None:
        """Send SIGTERM if the process is running."""
        if self.process.is_alive():
            self.process.terminate()

    def join(self) -> T | None:
        """Wait for the process and return its result; None if it crashed, was killed or never started."""
        if self.process.pid is not None:
            self.process.join()
        with suppress(EOFError):
            return self._receiver.recv() if self._receiver.poll() else None
        return None


@contextmanager
def prepare_beside(prepare: Callable[[], object], *, fork: bool) -> Iterator[None]:
    """Call a function in a child process during the block. Wait for it afterwards, or stop it if the block fails.

    An expected error of the function is raised after the block. A child that is killed has none, so the caller must
    check that the work is done.
    """

    def run() -> LabError | OSError | None:
        try:
            with suppress(Interrupted), interrupt_on_signal():
                prepare()
        except (LabError, OSError) as error:
            return error
        return None

    child = Child(run, fork=fork)
    try:
        child.start()
        yield
        if error := child.join():
            raise error
    finally:
        child.stop()
        child.join()


class _Pickled:
    """Arrives in the child as bytes. It is pickled during the start, when file descriptors can be passed."""

    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function

    def __reduce__(self) -> tuple[Any, ...]:
        return bytes, (cloudpickle.dumps(self._function),)


def _run(payload: Callable[[], object] | bytes, sender: Connection, log_level: int, parent: int) -> None:
    ignore_signals()
    Thread(target=_stop_with_parent, args=(parent,), daemon=True).start()
    configure_logging(log_level)
    function = pickle.loads(payload) if isinstance(payload, bytes) else payload
    result = function()
    with suppress(BrokenPipeError):
        sender.send(result)


def _stop_with_parent(parent: int) -> None:
    """Send this process SIGTERM once its parent has been killed, so that it cleans up instead of continuing unseen."""
    while os.getppid() == parent:
        time.sleep(0.5)
    os.kill(os.getpid(), signal.SIGTERM)
