"""Huge pages that a node cannot have are rejected, if possible before it boots."""

from types import SimpleNamespace

import pytest

from lab.core.model import NodeError, UsageError
from lab.nodes import hugepages


@pytest.mark.parametrize(
    ("pages", "engine", "expected"),
    [
        ({"2Mi": 1}, "user-mode", "User-Mode Linux has no huge pages"),
        ({"2M": 1}, None, "use 2Mi or 1Gi"),
        ({"2Mi": 512, "1Gi": 3}, "kvm", "4096 MiB do not fit"),
    ],
)
def test_impossible_reservations(pages, engine, expected):
    with pytest.raises(UsageError, match=expected):
        hugepages.validate(pages, engine, 4096)


@pytest.mark.parametrize(
    ("size", "status", "error", "expected"),
    [
        ("2M", 0, UsageError, "use 2Mi or 1Gi"),
        ("1Gi", 1, NodeError, "does not support huge pages of 1Gi"),
        ("2Mi", 0, NodeError, "reserved only 3 of 8"),
    ],
)
def test_a_failed_reservation_is_an_error(size, status, error, expected):
    result = SimpleNamespace(exit_status=status, stdout="3\n", stderr="")
    host = SimpleNamespace(name="node", run=lambda _: result)
    with pytest.raises(error, match=expected):
        hugepages.reserve(host, {size: 8})
