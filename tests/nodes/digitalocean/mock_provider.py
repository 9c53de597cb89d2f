"""The DigitalOcean provider on the mock API."""

import time

import pytest

from lab.nodes.digitalocean import provider as droplet
from lab.nodes.digitalocean import resources
from lab.nodes.digitalocean.provider import DropletOptions, DropletProvider
from tests.nodes.cloud import TOKEN, Cloud, serving
from tests.nodes.digitalocean.machine import Machine


@pytest.fixture
def cloud(monkeypatch):
    account = Cloud()
    monkeypatch.setattr(droplet, "RemoteHost", Machine)
    monkeypatch.setattr(droplet, "POLL_S", 0.01)
    monkeypatch.setattr(resources, "POLL_S", 0.01)
    with serving(account) as url:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
        monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
        yield account
    assert account.against_description == []


def make(tmp_path, **options):
    return DropletProvider(tmp_path, None, DropletOptions(**{"allow_from": "198.51.100.4", **options}), print)


def open_node(provider, expires_s=None, keep=False):
    return provider.node("v1.36.5", expires_s=expires_s or time.time() + 3600, files={}, keep=lambda: keep)
