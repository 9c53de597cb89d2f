"""The registry of providers, which create and delete nodes."""

from importlib import import_module

lazy from lab.nodes.contract import Provider

PROVIDERS = {
    "host": "lab.nodes.own_host",
    "digitalocean": "lab.nodes.digitalocean.provider",
    "local": "lab.nodes.local.provider",
}
"""Provider modules by name, in order of precedence when `--provider` is not set."""


def load_provider(name: str) -> type[Provider]:
    cls: type[Provider] = import_module(PROVIDERS[name]).PROVIDER
    return cls


def find_provider(name: str) -> type[Provider]:
    """Return the class that gives advice about a node or an attempt. Early releases had providers that are gone."""
    cls: type[Provider] = import_module(PROVIDERS[name]).PROVIDER if name in PROVIDERS else Provider
    return cls
