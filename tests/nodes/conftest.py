"""A node that many tests share."""

from __future__ import annotations

import time

import pytest

from lab.nodes.contract import NodeOptions
from lab.nodes.local.provider import LocalProvider


@pytest.fixture(scope="session")
def provider(cache, artifacts):
    return LocalProvider(cache, artifacts, NodeOptions(memory_mib=1024, swap_mib=64), print)


@pytest.fixture(scope="session")
def node(provider):
    with provider.node("shared", expires_s=time.time() + 3600, files={}, keep=lambda: False) as shared_node:
        shared_node.set_up()
        yield shared_node
