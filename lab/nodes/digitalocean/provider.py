"""The DigitalOcean provider: temporary droplets behind a firewall that allows SSH from one address range.

Requests are recorded before they are sent, so that resources can be found after a lost response, Ctrl-C or SIGKILL.
"""

from __future__ import annotations

import ipaddress
import json
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property, partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

from lab.core.model import (
    JSON,
    CleanupError,
    LabError,
    NodeError,
    ProviderRefusal,
    UsageError,
    WaitTimeout,
    register_secret,
)
from lab.core.signals import uninterrupted
from lab.nodes import folders, names
from lab.nodes.contract import Node, NodeOptions, NodeRecord
from lab.nodes.digitalocean.first_boot import finish_boot, user_data
from lab.nodes.digitalocean.sizes import DEFAULT_SIZES, TIER_ADVICE, Catalog
from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.names import CloudName
from lab.nodes.preflight import Check
from lab.nodes.ssh import UPLOAD_S, KeyPair, SshHost, known_address

if TYPE_CHECKING:
    from lab.nodes.digitalocean.api import Client
    from lab.nodes.digitalocean.resources import Resources

TOKENS = ("DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN")
PREFLIGHT_S = 5.0
"""The request timeout before any resource exists. It is short to fail fast if the API is unreachable."""
RESOURCES = "resources.json"
CREATE_S = 300.0
SSH_S = 300.0
POLL_S = 3.0
PUBLIC_IP_SERVICES = ("https://api.ipify.org", "https://checkip.amazonaws.com", "https://ipv4.icanhazip.com")
EVERYWHERE = {"addresses": ["0.0.0.0/0", "::/0"]}
MAX_NAME_LENGTH = 39
"""Keeps the droplet's name, which becomes its host name, within 63 characters."""
MIN_PREFIX_LENGTH = 8
"""The shortest prefix that --allow-from accepts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DropletOptions(NodeOptions):
    """Droplet and firewall options."""

    size: Annotated[str | None, f"Droplet size (default: {' or, if too small, '.join(DEFAULT_SIZES)})."] = None
    region: Annotated[str, "Droplet region."] = "fra1"
    image: Annotated[str, "Droplet image."] = "ubuntu-24-04-x64"
    allow_from: Annotated[str | None, "IP address or CIDR allowed to reach a droplet (default: your public IP)."] = None


class DropletProvider(folders.FolderProvider):
    """Creates droplets using the API token in the environment."""

    name = "digitalocean"
    subfolder = "droplets"
    options = DropletOptions
    _options: DropletOptions

    @classmethod
    def is_default(cls) -> bool:
        """Report whether a token is set."""
        return bool(_read_token())

    def _build_client(self, **options: Any) -> Client:
        token = _read_token()
        if not token:
            raise UsageError("no token for DigitalOcean: set DIGITALOCEAN_TOKEN")
        from lab.nodes.digitalocean.api import Client

        register_secret(token)
        return Client(token, **options)

    def checks(self) -> list[Check]:
        """Check the token, the size, the region, the droplet limit and the allowed range."""
        try:
            offer = f"{self._find_size()['slug']} in {self._options.region}, ${self.hourly_price():.3f} an hour"
            self._check_read_scopes()
            usage = self._check_account()
            allowed = self._resolve_allowed_range()
        except LabError as error:
            kind = UsageError if isinstance(error, UsageError) else NodeError
            return [Check("cloud", str(error), "see docs/digitalocean.md", kind)]
        return [
            Check("cloud", f"the token works: nodes are droplets ({offer}); the account has {usage}"),
            Check("firewall", f"will allow SSH from {allowed}"),
        ]

    def count_available(self) -> int | None:
        """See :class:`lab.nodes.contract.Provider`."""
        count, account = self._read_account()
        return None if account is None else max(0, account["droplet_limit"] - count)

    def hourly_price(self) -> Decimal:
        """See :class:`lab.nodes.contract.Provider`."""
        return Decimal(str(self._find_size()["price_hourly"]))

    def describe_node(self) -> dict[str, str | None]:
        """See :class:`lab.nodes.contract.Provider`."""
        size = self._find_size()
        return {"provider": self.name, **NodeOptions(vcpus=size["vcpus"], memory_mib=size["memory"]).describe_size()}

    def list_size_warnings(self) -> list[str]:
        """See :meth:`lab.nodes.digitalocean.sizes.Catalog.list_warnings`."""
        return self._catalog.list_warnings(self._options.size)

    def _build_preflight_client(self) -> Client:
        return self._build_client(timeout_s=PREFLIGHT_S, retries=1)

    @cached_property
    def _catalog(self) -> Catalog:
        return Catalog(self._build_preflight_client().all("sizes", "sizes"), self._options.region, self._options)

    def _find_size(self) -> JSON:
        return self._catalog.find(self._options.size)

    def _check_read_scopes(self) -> None:
        """Raise UsageError unless the token can list all kinds of resources, which cleanup relies on."""
        from lab.nodes.digitalocean.api import ApiError
        from lab.nodes.digitalocean.resources import KINDS

        client, missing = self._build_preflight_client(), []
        for kind in KINDS:
            try:
                client.all(kind.path, kind.entries)
            except ApiError as error:
                if not error.is_auth_error:
                    raise
                missing.append(f"{kind.entry}:read")
        if missing:
            raise UsageError(f"the token lacks the scopes {', '.join(missing)}")

    def _read_account(self) -> tuple[int, JSON | None]:
        """Return the number of droplets, and the account if the token may read it."""
        from lab.nodes.digitalocean.api import ApiError

        client = self._build_preflight_client()
        count = len(client.all("droplets", "droplets"))
        try:
            account = client.find("account", "account")
        except ApiError as error:
            if not error.is_auth_error:
                raise
            account = None
        return count, account

    def _check_account(self) -> str:
        """Describe the account's droplet usage. Raise UsageError if it cannot create another droplet."""
        count, account = self._read_account()
        if account is None:
            return f"{count} droplets (the limit is unknown without the account:read scope)"
        if account["status"] == "locked":
            raise UsageError(f"the DigitalOcean account is locked: {account.get('status_message')}")
        if count >= account["droplet_limit"]:
            raise UsageError(
                f"the DigitalOcean account has reached its droplet limit ({count} of {account['droplet_limit']}): "
                "delete a droplet (`lab gc` deletes the lab's leftovers), or request a higher limit"
            )
        return f"{count} of {account['droplet_limit']} droplets"

    def _resolve_allowed_range(self) -> str:
        """Return the CIDR from which the firewall allows SSH."""
        source = self._options.allow_from or _detect_public_ip()
        try:
            network = ipaddress.IPv4Network(source, strict=False)
        except ValueError as error:
            raise UsageError(f"--allow-from {source}: use an IPv4 address or a CIDR such as 203.0.113.0/24") from error
        if network.prefixlen < MIN_PREFIX_LENGTH:
            raise UsageError(f"--allow-from {source}: the range is too wide; use /{MIN_PREFIX_LENGTH} or narrower")
        return str(network)

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        """See :class:`lab.nodes.contract.Provider`."""
        cloud_name = CloudName(node_id=folders.generate_id(name[:MAX_NAME_LENGTH]), expires_s=int(expires_s))
        with folders.create_locked(self._folders, cloud_name.node_id) as folder:
            node = None
            try:
                node = self._create(folder, cloud_name)
                yield replace(node, set_up=partial(_set_up, node.host, files))
            finally:
                with uninterrupted(self._progress):
                    if node is not None:
                        node.host.close()
                    if node is not None and keep():
                        folders.keep(folder, expires_s)
                    else:
                        self._remove(cloud_name)

    def _load_resources(self, cloud_name: CloudName) -> Resources:
        from lab.nodes.digitalocean.resources import Resources

        return Resources(self._build_client(), cloud_name, self._folders / cloud_name.node_id / RESOURCES)

    def _create(self, folder: Path, cloud_name: CloudName) -> Node:
        """Create key, tag, firewall and droplet in that order, so that the droplet is never exposed."""
        from lab.nodes.digitalocean.resources import DROPLET, FIREWALL, KEY, TAG

        allowed, options, size = self._resolve_allowed_range(), self._options, self._find_size()
        resources = self._load_resources(cloud_name)
        resources.begin()
        resources.check_delete_scope()
        host_key, login = KeyPair.make(), KeyPair.make()
        # The key comes first, because the API can take seconds to recognize it.
        key = resources.create(KEY, public_key=login.public)
        resources.create(TAG)
        ssh = {"protocol": "tcp", "ports": "22", "sources": {"addresses": [allowed]}}
        # A firewall without outbound rules blocks all egress.
        outbound = [{"protocol": name, "ports": "1-65535", "destinations": EVERYWHERE} for name in ("tcp", "udp")]
        firewall_id = resources.create(FIREWALL, tags=[resources.name], inbound_rules=[ssh], outbound_rules=outbound)
        self._progress(
            f"creating droplet {resources.name} ({size['slug']}, {options.region}, "
            f"${size['price_hourly']:.3f} an hour), expires {cloud_name.expiry}"
        )
        try:
            droplet_id = resources.create(
                DROPLET, region=options.region, size=size["slug"], image=options.image,
                ssh_keys=[key], tags=[resources.name], user_data=user_data(host_key), with_droplet_agent=False,
            )  # fmt: skip
        except ProviderRefusal as error:
            if "size is currently restricted" not in str(error) or size["slug"] in DEFAULT_SIZES:
                raise
            raise ProviderRefusal(f"{size['slug']} was refused: {error}; {TIER_ADVICE}") from error
        ip = _wait_for_address(resources, droplet_id)
        self._attach_firewall(resources, firewall_id, droplet_id)
        address = known_address(folder, ip, 22, login, host_key)
        folders.save_address(folder, address)
        host = SshHost(address, folder.name)
        self._progress(f"{folder.name} is at {ip}; waiting for it to boot")
        try:
            host.wait_ready(Deadline.after(SSH_S), interval_s=POLL_S)
        except WaitTimeout as error:
            raise NodeError(
                f"{error}. The firewall allows only {allowed}. Behind a proxy, VPN or NAT, SSH may come from "
                "another address; set it with --allow-from"
            ) from error
        engine = host.run(Command(argv=("systemd-detect-virt", "--vm"), repeatable=True, check=False)).stdout.strip()
        facts = {
            "engine": engine,
            "vcpus": str(size["vcpus"]),
            "memory_mib": str(size["memory"]),
            "image": options.image,
        }
        return Node(id=folder.name, provider=self.name, host=host, folder=folder, facts=facts)

    def _attach_firewall(self, resources: Resources, firewall_id: str | int, droplet_id: str | int) -> None:
        """Attach the firewall by ID as well as by tag, and wait until it applies.

        The droplet must be active: before that, the firewall reports success because it has nothing to do.
        """
        client = resources.client
        try:
            client.post(f"firewalls/{firewall_id}/droplets", droplet_ids=[droplet_id])
        except NodeError as error:
            self._progress(f"the firewall is attached by tag only (by ID needs the scope firewall:update): {error}")

        def probe() -> tuple[bool, str]:
            droplet = client.find(f"droplets/{droplet_id}", "droplet") or {}
            firewall = client.find(f"firewalls/{firewall_id}", "firewall") or {}
            has_tag = resources.name in (droplet.get("tags") or ())
            if not has_tag and droplet_id not in (firewall.get("droplet_ids") or ()):
                return False, "attached neither by ID nor by tag"
            status, pending = firewall.get("status", "not found"), firewall.get("pending_changes") or []
            return status == "succeeded" and not pending, f"{status}, {len(pending)} pending changes"

        wait_until(f"the firewall of {resources.name}", probe, Deadline.after(CREATE_S), interval_s=POLL_S)

    def _remove(self, cloud_name: CloudName) -> None:
        """Delete the cloud resources, then the local state."""
        cause = sys.exception()
        try:
            self._load_resources(cloud_name).remove()
        except CleanupError as error:
            # Report the original error first.
            prefix = f"{cause}\n" if isinstance(cause, LabError) else ""
            raise CleanupError(f"{prefix}{error}. Retry with `lab down {cloud_name.node_id}`") from error
        shutil.rmtree(self._folders / cloud_name.node_id, ignore_errors=True)

    def _find_names(self) -> Iterator[CloudName]:
        """Yield the names of the lab's resources and locally recorded requests, with repetitions.

        Keys come last, because the API allows only ten lists of them a minute.
        """
        from lab.nodes.digitalocean.resources import DROPLET, FIREWALL, KEY, TAG

        client = self._build_client()
        recorded = [json.loads(file.read_text()) for file in self._folders.glob(f"*/{RESOURCES}")]
        listed = (entry for kind in (TAG, DROPLET, FIREWALL, KEY) for entry in client.all(kind.path, kind.entries))
        return filter(None, (names.parse(entry["name"]) for entry in chain(recorded, listed)))

    def list_nodes(self) -> list[NodeRecord]:
        """List the lab's nodes in the account. Those that expired, or whose local run died, are left over."""
        local = super().list_nodes()
        if not _read_token():
            return [replace(record, state="created from here; DIGITALOCEAN_TOKEN is not set") for record in local]
        abandoned = {record.id for record in local if record.is_left_over}
        records = []
        for cloud_name in sorted(set(self._find_names())):
            is_left_over = cloud_name.expires_s < time.time() or cloud_name.node_id in abandoned
            state = folders.LEFT_OVER if is_left_over else f"expires {cloud_name.expiry}"
            records.append(
                NodeRecord(id=cloud_name.node_id, provider=self.name, state=state, is_left_over=is_left_over)
            )
        return records

    def _has_stopped(self, folder: Path) -> bool:
        """Report whether the droplet was deleted without the lab, which leaves its firewall, key and tag."""
        if not _read_token():
            return False
        cloud_name = names.parse(json.loads((folder / RESOURCES).read_text())["name"])
        return cloud_name is not None and self._load_resources(cloud_name).is_droplet_deleted()

    def delete_node(self, node_id: str) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        known = set()
        for cloud_name in self._find_names():
            if cloud_name.node_id == node_id:
                self._remove(cloud_name)
                return
            known.add(cloud_name.node_id)
        raise UsageError(f"droplet {node_id!r} not found; known droplets: {', '.join(sorted(known)) or 'none'}")


def _set_up(host: SshHost, files: Mapping[str, Path]) -> None:
    finish_boot(host)
    host.put(files, mode=0o755, timeout_s=UPLOAD_S)


def _wait_for_address(resources: Resources, droplet_id: str | int) -> str:
    """Wait until the droplet is active, and return its public IPv4 address."""

    def probe() -> tuple[str | None, str]:
        droplet = resources.client.find(f"droplets/{droplet_id}", "droplet") or {}
        networks = droplet.get("networks", {}).get("v4", [])
        ip = next((network["ip_address"] for network in networks if network["type"] == "public"), None)
        status = droplet.get("status", "not found")
        return (ip if status == "active" else None), f"{status}, {ip or 'no public address'}"

    return wait_until(f"droplet {resources.name}", probe, Deadline.after(CREATE_S), interval_s=POLL_S)


def _read_token() -> str:
    return next((os.environ[name] for name in TOKENS if os.environ.get(name)), "")


def _detect_public_ip() -> str:
    import requests

    with requests.Session() as session:
        # Bypass proxies, as SSH does.
        session.trust_env = False
        for service in filter(None, (os.environ.get("LAB_PUBLIC_ADDRESS_URL"), *PUBLIC_IP_SERVICES)):
            try:
                response = session.get(service, timeout=PREFLIGHT_S)
                response.raise_for_status()
                return str(ipaddress.IPv4Address(response.text.strip()))
            except (requests.RequestException, ValueError):
                continue
    raise NodeError("cannot detect this machine's public IP address; set it with --allow-from ADDRESS")


PROVIDER = DropletProvider
