"""The DigitalOcean provider: temporary droplets behind a firewall that allows SSH from one address range.

Requests are recorded before they are sent, so that resources can be found after a lost response, Ctrl-C or SIGKILL.
"""

import json
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property, partial
from pathlib import Path
from typing import Annotated, Any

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
from lab.core.rentals import Rental, RentalState, compute_charge
from lab.core.signals import uninterrupted
from lab.nodes import folders, names
from lab.nodes.contract import MachineSize, Node, NodeOptions, NodeRecord
from lab.nodes.digitalocean import firewall
from lab.nodes.digitalocean.first_boot import finish_boot, user_data
from lab.nodes.digitalocean.sizes import (
    ARTICLE_SIZE,
    DEDICATED_SIZE,
    DEFAULT_SIZES,
    TIER_ADVICE,
    Catalog,
    identify_size,
    suggest_size,
)
from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.names import CloudName
from lab.nodes.preflight import Check
from lab.nodes.remote.host import RemoteHost
from lab.nodes.ssh import UPLOAD_S, KeyPair, SshHost, known_address
lazy from lab.nodes.digitalocean.api import ApiError, Client
lazy from lab.nodes.digitalocean.resources import (
    DROPLET,
    FIREWALL,
    KEY,
    LAG_S,
    RESOURCE_KINDS,
    TAG,
    Resources,
    iter_resources,
)

TOKENS = ("DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN")
PREFLIGHT_S = 5.0
"""The request timeout before any resource exists. It is short to fail fast if the API is unreachable."""
RESOURCES_FILE = "resources.json"
CREATE_S = 300.0
SSH_S = 300.0
POLL_S = 3.0
MAX_NAME_LENGTH = 39
"""Keeps the droplet's name, which becomes its host name, within 63 characters."""
make_rental = partial(Rental, noun="droplet", companion="firewall")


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
    title = "Droplets"
    subfolder = "droplets"
    options = DropletOptions
    _options: DropletOptions
    default_condition = "a DigitalOcean token is set"
    is_rented = True
    last_rental = make_rental(RentalState.NOT_CREATED)
    steal_remedy = f"the droplet shares its CPUs, so measure again on dedicated ones, such as `--size {DEDICATED_SIZE}`"

    @classmethod
    def is_default(cls) -> bool:
        """Report whether a token is set."""
        return bool(_read_token())

    @classmethod
    def suggest_memory(cls, memory_gib: int) -> str:
        return f"Use {suggest_size(memory_gib * 1024)}"

    @classmethod
    def select_same_kind(cls, facts: Mapping[str, str]) -> dict[str, str]:
        slug = identify_size(facts)
        if slug == ARTICLE_SIZE:
            return {}
        return {"size": slug or "SIZE"}

    def _build_client(self, **options: Any) -> Client:
        token = _read_token()
        if not token:
            raise UsageError("no token for DigitalOcean: set DIGITALOCEAN_TOKEN")
        register_secret(token)
        return Client(token, variable=_find_token_variable(), **options)

    def checks(self) -> list[Check]:
        """Check the token, the size, the region, the droplet limit and the allowed range."""
        try:
            size = self._find_size()
            offer = f"{size['slug']} in {self._options.region}, ${self.hourly_price():.3f} an hour"
            self._check_read_scopes()
            usage = self._check_account()
            allowed = firewall.resolve_allowed_range(self._options.allow_from)
        except LabError as error:
            kind = UsageError if isinstance(error, UsageError) else NodeError
            return [Check("cloud", str(error), "see docs/how-to/digitalocean.md", kind)]
        return [
            Check("cloud", f"the token works: nodes are droplets ({offer}); the account has {usage}"),
            Check("firewall", f"will allow SSH from {allowed}"),
        ]

    def count_available(self) -> int | None:
        count, account = self._read_account()
        if account is None:
            return None
        return max(0, account["droplet_limit"] - count)

    def hourly_price(self) -> Decimal:
        return Decimal(str(self._find_size()["price_hourly"]))

    def describe_node(self) -> dict[str, str | None]:
        size = self._find_size()
        options = NodeOptions(vcpus=size["vcpus"], memory_mib=size["memory"])
        return {"provider": self.name, **options.describe_size()}

    def find_largest_size(self) -> MachineSize:
        size = self._catalog.find_largest(self._options.size)
        return MachineSize(vcpus=size["vcpus"], memory_mib=size["memory"], disk_mib=size["disk"] * 1024)

    def list_warnings(self) -> list[str]:
        """Warn about another size than the article's, and about droplets that earlier runs left."""
        warnings = self._catalog.list_warnings(self._options.size)
        try:
            warnings += self._describe_leftovers()
        except LabError as error:
            warnings.append(f"cannot tell whether an earlier run left a droplet: {error}")
        return warnings

    def _describe_leftovers(self) -> list[str]:
        warnings = []
        for droplet in iter_resources(self._build_preflight_client(), DROPLET):
            cloud_name = names.parse(droplet["name"])
            if cloud_name and self._is_left_over(cloud_name):
                price = droplet["size"]["price_hourly"]
                warnings.append(
                    f"an earlier run left the droplet {cloud_name.node_id}, "
                    f"which costs ${price:.3f} an hour until you delete it: run `lab gc`"
                )
        return warnings

    def _is_left_over(self, cloud_name: CloudName) -> bool:
        """Report whether a node's time is up, or its run on this machine died."""
        if cloud_name.expires_s < time.time():
            return True
        try:
            return self._describe(self._folders / cloud_name.node_id).is_left_over
        except FileNotFoundError:
            # Another machine created it, or its run has just deleted it.
            return False

    def _build_preflight_client(self) -> Client:
        return self._build_client(timeout_s=PREFLIGHT_S, retries=1)

    @cached_property
    def _catalog(self) -> Catalog:
        sizes = self._build_preflight_client().all("sizes", "sizes")
        return Catalog(sizes, self._options.region, self._options)

    def _find_size(self) -> JSON:
        return self._catalog.find(self._options.size)

    def _check_read_scopes(self) -> None:
        """Raise UsageError unless the token can list all kinds of resources, which cleanup relies on."""
        client = self._build_preflight_client()
        missing = []
        for kind in RESOURCE_KINDS:
            try:
                client.all(kind.path, kind.entries)
            except ApiError as error:
                if not error.is_auth_error:
                    raise
                missing.append(f"{kind.entry}:read")
        if missing:
            raise UsageError(f"the token lacks the scopes {', '.join(missing)}: replace {_find_token_variable()}")

    def _read_account(self) -> tuple[int, JSON | None]:
        """Return the number of droplets, and the account if the token may read it."""
        client = self._build_preflight_client()
        count = len(client.all("droplets", "droplets"))
        try:
            account = client.find("account", "account")
        except ApiError as error:
            if not error.is_auth_error:
                raise
            account = None
        return count, account

    def _has_just_deleted(self) -> bool:
        """Report whether the account's count of droplets may still include one that this run has deleted."""
        return time.time() - self.last_deletion_s < LAG_S

    def _check_account(self) -> str:
        """Describe the account's droplet usage. Raise UsageError if it cannot create another droplet."""
        count, account = self._read_account()
        if account is None:
            return f"{count} droplets (the limit is unknown without the account:read scope)"
        if account["status"] == "locked":
            raise UsageError(f"the DigitalOcean account is locked: {account.get('status_message')}")
        if count >= account["droplet_limit"] and not self._has_just_deleted():
            raise UsageError(
                f"the DigitalOcean account has reached its droplet limit ({count} of {account['droplet_limit']}): "
                "delete a droplet (`lab gc` deletes the lab's leftovers), or request a higher limit"
            )
        return f"{count} of {account['droplet_limit']} droplets"

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        cloud_name = CloudName(node_id=folders.generate_id(name[:MAX_NAME_LENGTH]), expires_s=int(expires_s))
        with folders.create_locked(self._folders, cloud_name.node_id) as folder:
            node = None
            connection = ExitStack()
            # The monotonic clock stops while this machine sleeps, and the bill does not.
            started_s = time.time()
            try:
                self.last_rental = make_rental(RentalState.UNCONFIRMED)
                node = self._create(folder, cloud_name, connection)
                yield replace(node, set_up=partial(_set_up, node.host, files))
            finally:
                with uninterrupted(self._progress):
                    connection.close()
                    if node is not None and keep():
                        folders.keep(folder, expires_s)
                        self.last_rental = make_rental(RentalState.KEPT)
                    else:
                        self.last_rental = self._end_rental(cloud_name, started_s)

    def _end_rental(self, cloud_name: CloudName, started_s: float) -> Rental:
        """Delete a node that was requested at the Unix time ``started_s``."""
        droplets = self._remove(cloud_name)
        if not droplets:
            return make_rental(RentalState.NOT_CREATED)
        charge = compute_charge(self.hourly_price(), time.time() - started_s)
        return make_rental(RentalState.DELETED, droplets * charge)

    def _load_resources(self, cloud_name: CloudName) -> Resources:
        return Resources(self._build_client(), cloud_name, self._folders / cloud_name.node_id / RESOURCES_FILE)

    def _create(self, folder: Path, cloud_name: CloudName, connection: ExitStack) -> Node:
        """Create key, tag, firewall and droplet in that order, so that the droplet is never exposed."""
        allowed = firewall.resolve_allowed_range(self._options.allow_from)
        size = self._find_size()
        resources = self._load_resources(cloud_name)
        resources.begin()
        resources.check_delete_scope()
        host_key = KeyPair.make()
        login = KeyPair.make()
        # The key comes first, because the API can take seconds to recognize it.
        key_id = resources.create(KEY, public_key=login.public)
        resources.create(TAG)
        firewall_id = resources.create(FIREWALL, tags=[resources.name], **firewall.build_rules(allowed))
        self._progress(
            f"creating droplet {resources.name} ({size['slug']}, {self._options.region}, "
            f"${size['price_hourly']:.3f} an hour until it is deleted)"
        )
        droplet_id = self._create_droplet(resources, size["slug"], key_id, host_key)
        ip = _wait_for_address(resources, droplet_id)
        self._attach_firewall(resources, firewall_id, droplet_id)
        address = known_address(folder, ip, 22, login, host_key)
        folders.save_address(folder, address)
        host = RemoteHost(address, folder.name, advice=firewall.describe_limit(allowed, self._options.allow_from))
        connection.callback(host.close)
        self._progress(f"{folder.name} is at {ip}; waiting for it to boot")
        _wait_for_ssh(host, allowed)
        facts = {
            "engine": _detect_engine(host),
            "vcpus": str(size["vcpus"]),
            "memory_mib": str(size["memory"]),
            "size": size["slug"],
            "image": self._options.image,
        }
        return Node(id=folder.name, provider=self.name, host=host, folder=folder, facts=facts)

    def _create_droplet(self, resources: Resources, slug: str, key_id: str | int, host_key: KeyPair) -> str | int:
        try:
            return resources.create(
                DROPLET,
                follows_deletion=self._has_just_deleted(),
                region=self._options.region,
                size=slug,
                image=self._options.image,
                ssh_keys=[key_id],
                tags=[resources.name],
                user_data=user_data(host_key),
                with_droplet_agent=False,
            )
        except ProviderRefusal as error:
            if "size is currently restricted" not in str(error) or slug in DEFAULT_SIZES:
                raise
            raise ProviderRefusal(f"{slug} was refused: {error}; {TIER_ADVICE}") from error

    def _attach_firewall(self, resources: Resources, firewall_id: str | int, droplet_id: str | int) -> None:
        """Attach the firewall by ID as well as by tag, and wait until it applies.

        The droplet must be active: before that, the firewall reports success because it has nothing to do.
        """
        try:
            resources.client.post(f"firewalls/{firewall_id}/droplets", droplet_ids=[droplet_id])
        except NodeError as error:
            self._progress(f"the firewall is attached by tag only (by ID needs the scope firewall:update): {error}")
        probe = partial(firewall.probe_applied, resources, firewall_id, droplet_id)
        wait_until(f"the firewall of {resources.name}", probe, Deadline.after(CREATE_S), interval_s=POLL_S)

    def _remove(self, cloud_name: CloudName) -> int:
        """Delete the cloud resources, then the local state. Return the number of deleted droplets."""
        cause = sys.exception()
        try:
            droplets = self._load_resources(cloud_name).remove()
        except CleanupError as error:
            # Report the original error first.
            prefix = f"{cause}\n" if isinstance(cause, LabError) else ""
            raise CleanupError(f"{prefix}{error}. Retry with `lab down {cloud_name.node_id}`") from error
        shutil.rmtree(self._folders / cloud_name.node_id, ignore_errors=True)
        return droplets

    def _find_names(self) -> Iterator[CloudName]:
        """Yield the names of the lab's resources and locally recorded requests, with repetitions."""
        for entry in self._list_entries():
            if cloud_name := names.parse(entry["name"]):
                yield cloud_name

    def _list_entries(self) -> Iterator[JSON]:
        """Yield the locally recorded requests, then all resources of the account."""
        client = self._build_client()
        recorded = [json.loads(file.read_text()) for file in self._folders.glob(f"*/{RESOURCES_FILE}")]
        yield from recorded
        # Keys come last, because the API allows only ten lists of them a minute.
        for kind in (TAG, DROPLET, FIREWALL, KEY):
            yield from iter_resources(client, kind)

    def list_nodes(self) -> list[NodeRecord]:
        """List the lab's nodes in the account."""
        if not _read_token():
            local = super().list_nodes()
            return [replace(record, state="created from here; DIGITALOCEAN_TOKEN is not set") for record in local]
        records = []
        for cloud_name in sorted(set(self._find_names())):
            is_left_over = self._is_left_over(cloud_name)
            state = folders.LEFT_OVER if is_left_over else f"billed; lab gc skips it until {cloud_name.expiry}"
            records.append(
                NodeRecord(id=cloud_name.node_id, provider=self.name, state=state, is_left_over=is_left_over)
            )
        return records

    def _has_stopped(self, folder: Path) -> bool:
        """Report whether the droplet was deleted without the lab, which leaves its firewall, key and tag."""
        if not _read_token():
            return False
        recorded = json.loads((folder / RESOURCES_FILE).read_text())
        cloud_name = names.parse(recorded["name"])
        return cloud_name is not None and self._load_resources(cloud_name).is_droplet_deleted()

    def delete_node(self, node_id: str) -> None:
        cloud_name = self._find_name(node_id)
        self._remove(cloud_name)

    def _find_name(self, node_id: str) -> CloudName:
        known = set()
        try:
            for cloud_name in self._find_names():
                if cloud_name.node_id == node_id:
                    return cloud_name
                known.add(cloud_name.node_id)
        except NodeError as error:
            raise CleanupError(f"could not delete {node_id}: {error}. Retry with `lab down {node_id}`") from error
        known_ids = ", ".join(sorted(known)) or "none"
        raise UsageError(f"droplet {node_id!r} not found; known droplets: {known_ids}")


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
        location = ip or "no public address"
        state = f"{status}, {location}"
        if status != "active":
            return None, state
        return ip, state

    return wait_until(f"droplet {resources.name}", probe, Deadline.after(CREATE_S), interval_s=POLL_S)


def _wait_for_ssh(host: SshHost, allowed: str) -> None:
    try:
        host.wait_ready(Deadline.after(SSH_S), interval_s=POLL_S)
    except WaitTimeout as error:
        raise NodeError(
            f"{error}. The firewall allows only {allowed}. Behind a proxy, VPN or NAT, SSH may come from "
            "another address; set it with --allow-from"
        ) from error


def _detect_engine(host: SshHost) -> str:
    command = Command(argv=("systemd-detect-virt", "--vm"), repeatable=True, check=False)
    return host.run(command).stdout.strip()


def _find_token_variable() -> str:
    return next((variable for variable in TOKENS if os.environ.get(variable)), TOKENS[0])


def _read_token() -> str:
    return os.environ.get(_find_token_variable(), "")


PROVIDER = DropletProvider
