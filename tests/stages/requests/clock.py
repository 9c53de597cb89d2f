"""A clock that advances only while the lab sleeps, and runs the events of the fake cluster when they are due."""

import math
from collections.abc import Callable

TICKS_PER_S = 1024
"""A power of two keeps sums of times exact, so that a deadline never leaves a tiny remainder to sleep."""


class Clock:
    def __init__(self) -> None:
        self.now_s = 0.0
        self._events: list[tuple[float, Callable[[], object]]] = []

    def schedule(self, delay_s: float, event: Callable[[], object]) -> None:
        self._events.append((self.now_s + delay_s, event))
        self._events.sort(key=lambda entry: entry[0])

    def advance(self, seconds: float) -> None:
        end_s = self.now_s + math.ceil(seconds * TICKS_PER_S) / TICKS_PER_S
        while self._events and self._events[0][0] <= end_s:
            self.now_s, event = self._events.pop(0)
            event()
        self.now_s = end_s
