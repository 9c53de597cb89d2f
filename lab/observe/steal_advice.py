"""What to do about CPU steal time, which depends on whose hypervisor withholds the CPUs."""

PROVIDER = "provider"
"""The key under which the provider of an attempt is added to its raw output when it is read. It is never stored."""

_REMEDIES = {
    "digitalocean": "the droplet shares its CPUs, so measure again on dedicated ones, such as `--size g-2vcpu-8gb`",
    "host": "the SSH host shares its CPUs, so measure again when its hypervisor is quieter, or on dedicated CPUs",
    "local": "measure again when this machine is quieter, or on dedicated CPUs",
}


def advise_on_steal(provider: str) -> str:
    """Return a clause that says what to do. It names no machine if the provider is not known."""
    return _REMEDIES.get(provider, "measure again, or use a machine with dedicated CPUs")
