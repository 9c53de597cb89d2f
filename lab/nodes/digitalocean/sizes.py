"""Validates a droplet size, and suggests one that a new account may create."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.model import JSON, UsageError
from lab.nodes.contract import NodeOptions

DEFAULT_SIZE = "g-2vcpu-8gb"
BASIC_PREFIX = "s-"
EVICTION_MIB = 8192
"""The memory that k3s and the eviction stages need together."""
NEW_ACCOUNT_DROPLETS, NEW_ACCOUNT_HOURLY_PRICE = 3, 0.072
"""The limits of DigitalOcean's first tier: three Basic droplets of up to $48 a month. The API does not report tiers."""


@dataclass(frozen=True, slots=True)
class Catalog:
    """The sizes that the API lists for an account, and what a run requires."""

    sizes: Sequence[JSON]
    region: str
    required: NodeOptions

    def find(self, slug: str) -> JSON:
        """Look up a size. Raise UsageError if it is unavailable or too small for the experiment."""
        suitable = self._list_suitable()
        size = next((size for size in self.sizes if size["slug"] == slug), None)
        if size is not None and size in suitable:
            return size
        others = f"suitable sizes in {self.region}: {', '.join(size['slug'] for size in suitable[:8]) or 'none'}"
        if size is None and slug != DEFAULT_SIZE:
            raise UsageError(f"--size {slug}: unknown size; {others}")
        if size is None or not size["available"] or not size["regions"]:
            raise UsageError(f"the size {slug} is not available to this account; {self.suggest_basic(slug) or others}")
        if self.region not in size["regions"]:
            raise UsageError(f"--region {self.region}: {slug} is available in {', '.join(size['regions'])}; {others}")
        needs = f"{self.required.vcpus} CPUs and {self.required.memory_mib} MiB"
        raise UsageError(f"--size {slug}: the experiment needs {needs}; {others}")

    def suggest_basic(self, refused: str) -> str:
        """Suggest a size of the first tier instead of ``refused``; empty if no other one is large enough."""
        for size in self._list_suitable():
            is_allowed = size["slug"].startswith(BASIC_PREFIX) and size["price_hourly"] <= NEW_ACCOUNT_HOURLY_PRICE
            if is_allowed and size["slug"] == refused:
                break
            if is_allowed and size["memory"] >= EVICTION_MIB:
                return (
                    f"a new account (tier 1) may be limited to Basic droplets: use `--size {size['slug']}` "
                    f"(${size['price_hourly']:.3f} an hour; its CPUs are shared, so the CPU stage may be UNKNOWN)"
                )
        return ""

    def _list_suitable(self) -> list[JSON]:
        """List the available sizes that are large enough, cheapest first."""
        return [
            size
            for size in sorted(self.sizes, key=lambda size: (size["price_hourly"], size["slug"]))
            if size["available"] and self.region in size["regions"]
            if size["vcpus"] >= self.required.vcpus and size["memory"] >= self.required.memory_mib
        ]
