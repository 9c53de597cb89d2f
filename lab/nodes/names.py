"""Names of cloud resources, which encode the node ID and the expiry.

Droplet, firewall, key and tag share the name ``nlab-<node id>-x<Unix seconds>``. The lab never deletes other resources.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime

_NAME = re.compile(r"nlab-([a-z0-9-]*[a-z0-9])-x([1-9][0-9]{9})")


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class CloudName:
    """A resource name. ``expires_s`` is a Unix time."""

    node_id: str
    expires_s: int

    def __str__(self) -> str:
        return f"nlab-{self.node_id}-x{self.expires_s}"

    @property
    def expiry(self) -> str:
        return f"{datetime.fromtimestamp(self.expires_s, UTC):%Y-%m-%d %H:%M} UTC"


def parse(text: str) -> CloudName | None:
    """Parse a resource name. Return None if it does not belong to the lab."""
    match = _NAME.fullmatch(text)
    if match is None:
        return None
    return CloudName(node_id=match[1], expires_s=int(match[2]))
