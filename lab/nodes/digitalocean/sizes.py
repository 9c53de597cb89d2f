"""Chooses and validates a droplet size."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import JSON, UsageError
from lab.nodes.contract import NodeOptions

ARTICLE_SIZE = "s-2vcpu-4gb"
ARTICLE_NODE = NodeOptions(vcpus=2, memory_mib=4096)
LARGER_SIZE = "s-4vcpu-8gb"
LARGER_SIZE_MIB = 8192
DEFAULT_SIZES = (ARTICLE_SIZE, LARGER_SIZE)
"""The article's size, and a larger one for experiments that need it. A new account may create both."""
DEDICATED_SIZE = "g-2vcpu-8gb"
ADVISED_SIZES = {
    ("2", "4096 MiB"): ARTICLE_SIZE,
    ("4", "8192 MiB"): LARGER_SIZE,
    ("2", "8192 MiB"): DEDICATED_SIZE,
}
"""By the facts ``vcpus`` and ``memory_class``, for the attempts of releases that did not record the size."""
TIER_ADVICE = f"a new account may be limited to Basic sizes up to `--size {LARGER_SIZE}`"


def suggest_size(memory_mib: int) -> str:
    """Name the option that gives a droplet this much memory, which is more than the article's size has."""
    if memory_mib <= LARGER_SIZE_MIB:
        return f"`--size {LARGER_SIZE}`"
    return f"a `--size` with at least {memory_mib} MiB of memory"


def identify_size(facts: Mapping[str, str]) -> str | None:
    """Return the size that gives a droplet with the facts of a stored attempt, or None if it is unknown."""
    capacity = (facts.get("vcpus", ""), facts.get("memory_class", ""))
    return facts.get("size") or ADVISED_SIZES.get(capacity)


@dataclass(frozen=True, slots=True)
class Catalog:
    """The sizes that the API lists for an account, and what a run requires."""

    sizes: Sequence[JSON]
    region: str
    required: NodeOptions

    def find(self, slug: str | None) -> JSON:
        """Look up a size, or choose a default. Raise UsageError if it is unavailable or too small."""
        suitable = {size["slug"]: size for size in self._list_suitable()}
        if not slug:
            defaults = [default for default in DEFAULT_SIZES if default in suitable]
            slug = defaults[0] if defaults else ARTICLE_SIZE
        if slug in suitable:
            return suitable[slug]
        size = next((size for size in self.sizes if size["slug"] == slug), None)
        cheapest = ", ".join(list(suitable)[:8]) or "none"
        others = f"suitable sizes in {self.region}: {cheapest}"
        # The API omits some sizes that the account's tier excludes.
        if size is None or not size["available"] or not size["regions"]:
            raise UsageError(f"--size {slug}: unknown size, or not available to this account; {others}")
        if self.region not in size["regions"]:
            regions = ", ".join(size["regions"])
            raise UsageError(f"--region {self.region}: {slug} is available in {regions}; {others}")
        needs = f"{self.required.vcpus} CPUs and {self.required.memory_mib} MiB"
        raise UsageError(f"--size {slug}: the experiment needs {needs}; {others}")

    def find_largest(self, slug: str | None) -> JSON:
        """Look up a size, or else the largest default that is available."""
        has_larger = any(size["slug"] == LARGER_SIZE for size in self._list_suitable())
        if not slug and has_larger:
            return self.find(LARGER_SIZE)
        return self.find(slug)

    def list_warnings(self, slug: str | None) -> list[str]:
        """Name the size if it is not the article's, unless the experiment itself needs a larger one."""
        size = self.find(slug)
        needs_more_cpus = self.required.vcpus > ARTICLE_NODE.vcpus
        needs_more_memory = self.required.memory_mib > ARTICLE_NODE.memory_mib
        if size["slug"] == ARTICLE_SIZE or needs_more_cpus or needs_more_memory:
            return []
        warning = (
            f"the droplets are {size['slug']} ({size['vcpus']} CPUs, {size['memory']} MiB), not the article's "
            f"{ARTICLE_SIZE}, so CPU shares and OOM scores can differ from the article's"
        )
        if slug is None:
            warning += f"; this account cannot create {ARTICLE_SIZE} in {self.region}, so try another --region"
        return [warning]

    def _list_suitable(self) -> list[JSON]:
        """List the available sizes that are large enough, cheapest first."""
        by_price = sorted(self.sizes, key=lambda size: (size["price_hourly"], size["slug"]))
        return [size for size in by_price if self._is_suitable(size)]

    def _is_suitable(self, size: JSON) -> bool:
        if not size["available"] or self.region not in size["regions"]:
            return False
        return bool(size["vcpus"] >= self.required.vcpus and size["memory"] >= self.required.memory_mib)
