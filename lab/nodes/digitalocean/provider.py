"""Droplets of DigitalOcean, behind a firewall that lets in SSH from one place, and gone afterwards.

All that belongs to a droplet carries one name (:mod:`lab.nodes.names`). What is asked of the API is written down first
(:mod:`lab.nodes.digitalocean.resources`), so that it is found again after a lost answer, a Ctrl-C or a kill.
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
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

from lab.core.model import JSON, LabError, LeftBehind, NodeError, UsageError, WaitTimeout, keep_secret
from lab.core.signals import uninterrupted
from lab.nodes import folders, names
from lab.nodes.contract import Node, NodeOptions, NodeRecord, Provider
from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.names import CloudName
from lab.nodes.ssh import UPLOAD_S, KeyPair, SshHost, known_address

if TYPE_CHECKING:
    from lab.nodes.digitalocean.api import Client
    from lab.nodes.digitalocean.resources import Resources

TOKENS = ("DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN")
FIRST_CALL_S = 5.0
"""For each answer before anything exists: nobody wants to wait for a cloud that is away."""
RESOURCES = "resources.json"
CREATE_S, SSH_S, BOOT_S = 300.0, 300.0, 600.0
POLL_S = 3.0
WHAT_IS_MY_ADDRESS = ("https://api.ipify.org", "https://checkip.amazonaws.com", "https://ipv4.icanhazip.com")
EVERYWHERE = {"addresses": ["0.0.0.0/0", "::/0"]}
WIDEST = 8
"""The shortest prefix that --allow-from takes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DropletOptions(NodeOptions):
    """What kind of droplet, and who may reach it."""

    size: Annotated[str, "Size of a droplet."] = "g-2vcpu-8gb"
    region: Annotated[str, "Region of a droplet."] = "fra1"
    image: Annotated[str, "Image of a droplet."] = "ubuntu-24-04-x64"
    allow_from: Annotated[str | None, "Address or range that may reach a droplet (default: your address)."] = None


class DropletProvider(Provider):
    """Makes droplets with the account of the token in the environment."""

    name = "digitalocean"
    options = DropletOptions
    _options: DropletOptions
    _size: JSON | None = None

    @classmethod
    def is_default(cls) -> bool:
        """See :class:`lab.nodes.contract.Provider`."""
        return bool(_token())

    @property
    def _folders(self) -> Path:
        return self._cache / "droplets"

    def _client(self, **options: Any) -> Client:
        token = _token()
        if not token:
            raise UsageError("no token for DigitalOcean: set DIGITALOCEAN_TOKEN")
        from lab.nodes.digitalocean.api import Client

        keep_secret(token)
        return Client(token, **options)

    def check(self) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        self._find_size()
        self._allowed_range()
        self._check_account()

    def hourly_price(self) -> Decimal:
        """See :class:`lab.nodes.contract.Provider`."""
        return Decimal(str(self._find_size()["price_hourly"]))

    def _first_client(self) -> Client:
        return self._client(timeout_s=FIRST_CALL_S, retries=0)

    def _find_size(self) -> JSON:
        """What the API says of the size. UsageError when it is not sold, or too small for the experiment."""
        if self._size is None:
            options = self._options
            sizes = {size["slug"]: size for size in self._first_client().all("sizes", "sizes")}
            enough = sorted(
                (size["price_hourly"], slug)
                for slug, size in sizes.items()
                if size["available"] and options.region in size["regions"] and _is_enough(size, options)
            )
            others = f"in {options.region} there are {', '.join(slug for _, slug in enough[:8]) or 'none'}"
            found = sizes.get(options.size)
            if found is None:
                raise UsageError(f"--size {options.size}: there is no such size; {others}")
            if not found["available"] or options.region not in found["regions"]:
                regions = ", ".join(found["regions"]) if found["available"] else "no region"
                raise UsageError(f"--region {options.region}: this account gets {options.size} in {regions}; {others}")
            if not _is_enough(found, options):
                raise UsageError(
                    f"--size {options.size}: the experiment wants {options.vcpus} CPUs and {options.memory_mib} MiB; "
                    f"{others}"
                )
            self._size = found
        return self._size

    def _check_account(self) -> str:
        """How many droplets there are, and may be; UsageError when there can be no more."""
        from lab.nodes.digitalocean.api import ApiError

        client = self._first_client()
        count = len(client.all("droplets", "droplets"))
        try:
            account = client.find("account", "account")
        except ApiError as error:
            if not error.is_about_the_token:
                raise
            account = None
        if account is None:
            return f"{count} droplets (without the scope account:read their limit is unknown)"
        if account["status"] == "locked":
            raise UsageError(f"the account at DigitalOcean is locked: {account.get('status_message')}")
        if count >= account["droplet_limit"]:
            raise UsageError(
                f"the account at DigitalOcean has {count} droplets of {account['droplet_limit']} that it may have: "
                "remove one (`lab gc` removes what the lab left), or ask for a higher limit"
            )
        return f"{count} of {account['droplet_limit']} droplets"

    def _allowed_range(self) -> str:
        """Who may reach SSH, as the firewall takes it."""
        given = self._options.allow_from or _own_address()
        try:
            network = ipaddress.IPv4Network(given, strict=False)
        except ValueError as error:
            raise UsageError(
                f"--allow-from {given}: give an IPv4 address, or a range such as 203.0.113.0/24"
            ) from error
        if network.prefixlen < WIDEST:
            raise UsageError(
                f"--allow-from {given}: that is most of the internet; give a range of /{WIDEST} or smaller"
            )
        return str(network)

    @contextmanager
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> Iterator[Node]:
        """See :class:`lab.nodes.contract.Provider`."""
        mark = CloudName(node_id=folders.new_id(name), expires_s=int(expires_s))
        with folders.claimed(self._folders, mark.node_id) as folder:
            node = None
            try:
                node = self._make(folder, mark)
                node.host.put(files, mode=0o755, timeout_s=UPLOAD_S)
                yield node
            finally:
                with uninterrupted(self._progress):
                    if node is not None:
                        node.host.close()
                    if node is not None and keep():
                        folders.keep(folder, expires_s)
                    else:
                        self._remove(mark)

    def _resources(self, mark: CloudName) -> Resources:
        from lab.nodes.digitalocean.resources import Resources

        return Resources(self._client(), mark, self._folders / mark.node_id / RESOURCES)

    def _make(self, folder: Path, mark: CloudName) -> Node:
        """In an order in which the droplet is never open to others: tag, firewall for the tag, key, droplet."""
        from lab.nodes.digitalocean.resources import DROPLET, FIREWALL, KEY, TAG

        allowed, options, size = self._allowed_range(), self._options, self._find_size()
        mine = self._resources(mark)
        mine.begin()
        mine.make(TAG)
        ssh = {"protocol": "tcp", "ports": "22", "sources": {"addresses": [allowed]}}
        # Without rules nothing would get out either.
        out = [{"protocol": protocol, "ports": "1-65535", "destinations": EVERYWHERE} for protocol in ("tcp", "udp")]
        firewall = mine.make(FIREWALL, tags=[mine.name], inbound_rules=[ssh], outbound_rules=out)
        host_key, login = KeyPair.make(), KeyPair.make()
        key = mine.make(KEY, public_key=login.public)
        # There is none yet: this shows whether the token may remove droplets, before one costs money.
        mine.client.delete(f"droplets?tag_name={mine.name}")
        self._progress(
            f"making droplet {mine.name} ({options.size}, {options.region}, ${size['price_hourly']:.3f} an hour), "
            f"expires {mark.expiry}"
        )
        droplet = mine.make(
            DROPLET, region=options.region, size=options.size, image=options.image,
            ssh_keys=[key], tags=[mine.name], user_data=user_data(host_key), with_droplet_agent=False,
        )  # fmt: skip

        def probe() -> tuple[str | None, str]:
            found = mine.client.find(f"droplets/{droplet}", "droplet") or {}
            networks = found.get("networks", {}).get("v4", [])
            public = [network["ip_address"] for network in networks if network["type"] == "public"]
            # The firewall itself is ready before there is a droplet.
            guards = mine.client.all(f"droplets/{droplet}/firewalls", "firewalls")
            is_guarded = any(
                guard["id"] == firewall and guard["status"] == "succeeded" and not guard["pending_changes"]
                for guard in guards
            )
            is_ready = found.get("status") == "active" and public and is_guarded
            return (public[0] if is_ready else None), (
                f"droplet {found.get('status', 'not there')}, its firewall {'' if is_guarded else 'not '}applied"
            )

        place = wait_until(f"droplet {mine.name}", probe, Deadline.after(CREATE_S), interval_s=POLL_S)
        address = known_address(folder, place, 22, login, host_key)
        folders.save_address(folder, address)
        host = SshHost(address, folder.name)
        self._progress(f"{folder.name} is at {place}; waiting for the end of its first boot")
        try:
            host.wait_ready(Deadline.after(SSH_S), interval_s=POLL_S)
        except WaitTimeout as error:
            raise NodeError(
                f"{error}. The firewall lets in {allowed} alone: behind a proxy, a VPN or a shared address SSH may "
                "come from another one; name it, or a range, with --allow-from"
            ) from error
        # 2: done, with errors that it got over.
        wait = Command(
            argv=("cloud-init", "status", "--wait", "--long"), timeout_s=BOOT_S, repeatable=True, check=False
        )
        booted = host.run(wait)
        if booted.exit_status not in (0, 2):
            raise NodeError(f"{host.name}: cloud-init failed: {booted.stdout[-600:]}")
        engine = host.run(Command(argv=("systemd-detect-virt", "--vm"), repeatable=True, check=False)).stdout.strip()
        facts = {
            "engine": engine,
            "vcpus": str(size["vcpus"]),
            "memory_mib": str(size["memory"]),
            "image": options.image,
        }
        return Node(id=folder.name, provider=self.name, host=host, folder=folder, facts=facts)

    def _remove(self, mark: CloudName) -> None:
        """All that carries the name; then what this machine keeps about it."""
        cause = sys.exception()
        try:
            self._resources(mark).remove()
        except LeftBehind as error:
            # What went wrong first is what the user has to know.
            before = f"{cause}\n" if isinstance(cause, LabError) else ""
            raise LeftBehind(f"{before}{error}. `lab down {mark.node_id}` tries again") from error
        shutil.rmtree(self._folders / mark.node_id, ignore_errors=True)

    def _marks(self) -> list[CloudName]:
        """Of everything that may be there: by tag, by droplet, and by what this machine has asked for."""
        client = self._client()
        found = [thing["name"] for path in ("tags", "droplets") for thing in client.all(path, path)]
        found += [json.loads(file.read_text())["name"] for file in self._folders.glob(f"*/{RESOURCES}")]
        return sorted({mark for name in found if (mark := names.parse(name)) is not None})

    def records(self) -> list[NodeRecord]:
        """See :class:`lab.nodes.contract.Provider`: those of the account, whichever machine made them.

        Left over is what has expired, and at once what a dead run of this machine made.
        """
        here = folders.records(self._folders, self.name)
        if not _token():
            return [replace(record, state="made from here; DIGITALOCEAN_TOKEN is not set") for record in here]
        dead = {record.id for record in here if record.is_left_over}
        found = []
        for mark in self._marks():
            is_left_over = mark.expires_s < time.time() or mark.node_id in dead
            state = folders.LEFT_OVER if is_left_over else f"expires {mark.expiry}"
            found.append(NodeRecord(id=mark.node_id, provider=self.name, state=state, is_left_over=is_left_over))
        return found

    def ssh_argv(self, node_id: str) -> list[str]:
        """See :class:`lab.nodes.contract.Provider`; only from the machine that made it."""
        return folders.address_of(folders.find(self._folders, node_id)).argv()

    def down(self, node_id: str) -> None:
        """See :class:`lab.nodes.contract.Provider`."""
        marks = {mark.node_id: mark for mark in self._marks()}
        if node_id not in marks:
            raise UsageError(f"no droplet {node_id!r}; there are: {', '.join(marks) or 'none'}")
        self._remove(marks[node_id])

    def doctor(self) -> list[tuple[str, str, str]]:
        """See :class:`lab.nodes.contract.Provider`."""
        if not _token():
            return [("cloud", "no token: nodes are local", "")]
        from lab.nodes.digitalocean.api import ApiError
        from lab.nodes.digitalocean.resources import KINDS

        client, lacking = self._first_client(), []
        try:
            price = self.hourly_price()
            for kind in KINDS:
                try:
                    client.all(kind.path, kind.entries)
                except ApiError as error:
                    if not error.is_about_the_token:
                        raise
                    lacking.append(f"{kind.entry}:read")
            if lacking:
                raise UsageError(f"the token lacks the scopes {', '.join(lacking)}")
            room = self._check_account()
        except LabError as error:
            return [("cloud", str(error), "see docs/nodes.md, or unset DIGITALOCEAN_TOKEN: local nodes are free")]
        where = f"{self._options.size} in {self._options.region}, ${price:.3f} an hour"
        return [("cloud", f"the token works: nodes are droplets ({where}); the account has {room}", "")]


def _is_enough(size: JSON, options: DropletOptions) -> bool:
    return bool(size["vcpus"] >= options.vcpus and size["memory"] >= options.memory_mib)


def user_data(host_key: KeyPair) -> str:
    """What the droplet is told at its first boot: its host key, so that it is known before the first connection.

    User data stay readable on the node; the key is worth nothing once it is gone.
    """
    import yaml

    # Upgrades at the first boot take CPU and restart services in the middle of a measurement.
    upgrades = ("apt-daily.timer", "apt-daily-upgrade.timer", "unattended-upgrades.service")
    config: JSON = {
        "ssh_keys": {"ed25519_private": host_key.private, "ed25519_public": host_key.public},
        "disable_root": False,
        "ssh_pwauth": False,
        "package_update": False,
        "package_upgrade": False,
        "bootcmd": [["systemctl", "mask", "--now", *upgrades]],
    }
    return "#cloud-config\n" + yaml.safe_dump(config)


def _token() -> str:
    return next((os.environ[name] for name in TOKENS if os.environ.get(name)), "")


def _own_address() -> str:
    """This machine's address as the internet sees it."""
    import requests

    with requests.Session() as session:
        # SSH takes no proxy either.
        session.trust_env = False
        for service in filter(None, (os.environ.get("LAB_PUBLIC_ADDRESS_URL"), *WHAT_IS_MY_ADDRESS)):
            try:
                answer = session.get(service, timeout=FIRST_CALL_S)
                answer.raise_for_status()
                return str(ipaddress.IPv4Address(answer.text.strip()))
            except (requests.RequestException, ValueError):
                continue
    raise NodeError("no service says what this machine's public address is; give it with --allow-from ADDRESS")


PROVIDER = DropletProvider
