"""A plugin of pytest that names the tests for which a run is waiting."""

import threading
import time

INTERVAL_S = 30


class Waiting:
    """Prints each test that has run for an interval, once per interval."""

    def __init__(self, write_line):
        self._write_line = write_line
        self._started = {}
        self._finished = threading.Event()

    def start(self):
        threading.Thread(target=self._report_until_finished, daemon=True).start()

    def pytest_sessionfinish(self):
        self._finished.set()

    def pytest_runtest_logstart(self, nodeid):
        self._started[nodeid] = time.monotonic()

    def pytest_runtest_logfinish(self, nodeid):
        self._started.pop(nodeid, None)

    def report(self, now_s):
        for test, started_s in list(self._started.items()):
            if now_s - started_s >= INTERVAL_S:
                self._write_line(f"waiting for {test} ({now_s - started_s:.0f} s)")

    def _report_until_finished(self):
        while not self._finished.wait(INTERVAL_S):
            self.report(time.monotonic())
