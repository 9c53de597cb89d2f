"""A clock for the provider's waits and retries, so that a test can wait for minutes in no time."""

from urllib3.util import retry

from lab.nodes import host
from lab.nodes.digitalocean import resources

START_S = 1_800_000_000


class Clock:
    """Replaces the module ``time``. It advances only by sleeping."""

    def __init__(self):
        self.slept_s = 0.0

    @classmethod
    def install(cls, monkeypatch):
        clock = cls()
        for module in (host, resources, retry):
            monkeypatch.setattr(module, "time", clock)
        return clock

    def sleep(self, seconds):
        self.slept_s += seconds

    def monotonic(self):
        return self.slept_s

    def time(self):
        return START_S + self.slept_s
