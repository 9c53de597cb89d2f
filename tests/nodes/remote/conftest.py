"""Short limits for the tests of outages."""

import pytest

from lab.core import signals
from lab.nodes.remote import connection


@pytest.fixture(autouse=True)
def quick_retries(monkeypatch):
    monkeypatch.setattr(connection, "RETRY_S", 0.05)
    monkeypatch.setattr(connection, "LATE_RETRY_S", 0.05)
    monkeypatch.setattr(signals, "_grace", signals._Grace())
