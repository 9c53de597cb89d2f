"""The checks that all providers share."""

import shutil
from types import SimpleNamespace

import pytest

from lab.core.model import NodeError, UsageError
from lab.nodes import preflight
from lab.nodes.own_host import HostOptions, OwnHostProvider


@pytest.fixture
def provider(tmp_path, monkeypatch):
    monkeypatch.setattr(OwnHostProvider, "checks", lambda _: [])
    return OwnHostProvider(tmp_path, None, HostOptions(), print)


def test_a_full_disk_stops_a_run(provider, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=0))
    with pytest.raises(NodeError, match="disk: 0 GiB free"):
        provider.require_ready()


def test_an_unsupported_system_stops_a_run(provider, monkeypatch):
    monkeypatch.setattr(preflight, "sys", SimpleNamespace(platform="win32"))
    with pytest.raises(UsageError, match="nodes need Linux"):
        provider.require_ready()
