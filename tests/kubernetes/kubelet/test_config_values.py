"""The kubelet reports its settings in Go's notation, and omits zero values."""

import json
from contextlib import nullcontext

import pytest

from lab.core.model import NodeError
from lab.kubernetes.kubelet.settings import check_config_applied


@pytest.mark.parametrize(
    ("written", "reported", "is_applied"),
    [
        ("60s", "1m0s", True),
        ("1.5h", "1h30m0s", True),
        ("5m", "5m0s", True),
        ("1500ms", "1.5s", True),
        ("1024Mi", "1Gi", True),
        (0, None, True),
        (False, None, True),
        ({}, None, True),
        ([{"limits": {"memory": "1024Mi"}}], [{"limits": {"memory": "1Gi"}}], True),
        ("60s", "30s", False),
        (30, None, False),
        (0, 30, False),
        (False, True, False),
    ],
)
def test_settings_are_compared_by_value(written, reported, is_applied):
    configz = json.dumps({"kubeletconfig": {} if reported is None else {"setting": reported}})
    with nullcontext() if is_applied else pytest.raises(NodeError, match="not applied"):
        check_config_applied("node", {"setting": written}, configz)
