"""Huge pages that a node cannot have are rejected before it boots."""

import pytest

from lab.core.model import UsageError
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
