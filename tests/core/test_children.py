"""Child processes and signals."""

import signal

import pytest

from lab.core.children import Child
from lab.core.model import Interrupted
from lab.core.signals import interrupt_on_signal


@pytest.mark.parametrize("fork", [True, False])
def test_a_signal_during_startup_reaches_the_handler(fork):
    def wait():
        try:
            with interrupt_on_signal():
                signal.pause()
        except Interrupted as error:
            # A second signal must not lose the result.
            signal.raise_signal(signal.SIGTERM)
            return str(error)

    child = Child(wait, fork=fork)
    child.start()
    child.stop()
    assert child.join() == "stopped by SIGTERM"
