"""What to do about CPU steal time, which depends on whose hypervisor withholds the CPUs."""

from lab.nodes import find_provider

PROVIDER = "provider"
"""The key under which the provider of an attempt is added to its raw output when it is read. It is never stored."""


def advise_on_steal(provider: str) -> str:
    """Return a clause that says what to do. It names no machine if the provider is not known."""
    return find_provider(provider).steal_remedy
