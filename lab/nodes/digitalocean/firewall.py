"""The firewall of a droplet: the address range that may use SSH, its rules, and whether it applies."""

import ipaddress
import os

from lab.core.model import JSON, NodeError, UsageError
lazy from lab.nodes import https
lazy from lab.nodes.digitalocean.resources import Resources

PUBLIC_IP_SERVICES = ("https://api.ipify.org", "https://checkip.amazonaws.com", "https://ipv4.icanhazip.com")
PUBLIC_IP_S = 5.0
EVERYWHERE = {"addresses": ["0.0.0.0/0", "::/0"]}
MIN_PREFIX_LENGTH = 8
"""The shortest prefix that --allow-from accepts."""


def resolve_allowed_range(allow_from: str | None) -> str:
    """Return the CIDR from which the firewall allows SSH. The default is this machine's public address."""
    source = allow_from or _detect_public_ip()
    try:
        network = ipaddress.IPv4Network(source, strict=False)
    except ValueError as error:
        raise UsageError(f"--allow-from {source}: use an IPv4 address or a CIDR such as 203.0.113.0/24") from error
    if network.prefixlen < MIN_PREFIX_LENGTH:
        raise UsageError(f"--allow-from {source}: the range is too wide; use /{MIN_PREFIX_LENGTH} or narrower")
    return str(network)


def describe_limit(allowed: str, allow_from: str | None) -> str:
    """Return a sentence for a connection that has not returned: this machine may have another address now."""
    origin = "as --allow-from says" if allow_from else "the address from which the run began"
    return f"The droplet's firewall admits only {allowed}, {origin}"


def _detect_public_ip() -> str:
    services = list(PUBLIC_IP_SERVICES)
    if preferred := os.environ.get("LAB_PUBLIC_ADDRESS_URL"):
        services.insert(0, preferred)
    with https.open_session() as session:
        # Bypass proxies, as SSH does.
        session.trust_env = False
        session.verify = os.environ.get("REQUESTS_CA_BUNDLE") or True
        for service in services:
            try:
                response = session.get(service, timeout=PUBLIC_IP_S)
                response.raise_for_status()
                return str(ipaddress.IPv4Address(response.text.strip()))
            except OSError, ValueError:
                continue
    raise NodeError("cannot detect this machine's public IP address; set it with --allow-from ADDRESS")


def build_rules(allowed: str) -> JSON:
    """Return the fields of a firewall that admits only SSH, and only from the CIDR ``allowed``."""
    ssh = {"protocol": "tcp", "ports": "22", "sources": {"addresses": [allowed]}}
    # A firewall without outbound rules blocks all egress.
    outbound = [{"protocol": name, "ports": "1-65535", "destinations": EVERYWHERE} for name in ("tcp", "udp")]
    return {"inbound_rules": [ssh], "outbound_rules": outbound}


def probe_applied(resources: Resources, firewall_id: str | int, droplet_id: str | int) -> tuple[bool, str]:
    """Return whether the firewall protects the droplet, and its state."""
    droplet = resources.client.find(f"droplets/{droplet_id}", "droplet") or {}
    firewall = resources.client.find(f"firewalls/{firewall_id}", "firewall") or {}
    is_attached_by_tag = resources.name in (droplet.get("tags") or ())
    is_attached_by_id = droplet_id in (firewall.get("droplet_ids") or ())
    if not is_attached_by_tag and not is_attached_by_id:
        return False, "attached neither by ID nor by tag"
    status = firewall.get("status", "not found")
    pending = firewall.get("pending_changes") or []
    is_applied = status == "succeeded" and not pending
    return is_applied, f"{status}, {len(pending)} pending changes"
