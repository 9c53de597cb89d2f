"""Machines to run on, gone afterwards. A provider is one file; this is the list of them."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from lab.nodes.contract import Provider

PROVIDERS = {
    "host": "lab.nodes.own_host",
    "digitalocean": "lab.nodes.digitalocean.provider",
    "local": "lab.nodes.local.provider",
}
"""Name to module. When nobody names a provider, the first that is asked for is taken."""


def provider_named(name: str) -> type[Provider]:
    """The provider of that name, as its module gives it."""
    found: type[Provider] = import_module(PROVIDERS[name]).PROVIDER
    return found
