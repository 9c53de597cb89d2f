"""Creates, tracks and deletes the DigitalOcean resources of one droplet."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from lab.core.files import write_atomically
from lab.core.frozen import frozen
from lab.core.model import CleanupError, NodeError, ProviderRefusal
from lab.nodes.digitalocean.api import UNPROCESSABLE, ApiError, Client
from lab.nodes.host import Deadline, wait_until
from lab.nodes.names import CloudName

LAG_S = 120.0
"""How long a new resource may be invisible: the API is eventually consistent."""
API_RETRY_S = 60.0
"""How long a request is repeated while the API does not know a new resource that it refers to."""
DELETE_S = 300.0
"""The deletion timeout. A droplet that is still being created ignores DELETE."""
POLL_S = 3.0


@frozen(kw_only=True)
class ResourceKind:
    """A resource type. ``entry`` and ``entries`` are the response fields for one resource and for a list."""

    path: str
    entry: str
    entries: str
    title: str
    lag_messages: tuple[str, ...] = ()
    """Parts of the 422 responses to a creation that refers to a resource that the API does not know yet."""


# An unknown key can also be reported as an invalid name (digitalocean/doctl#257). The lab's names are valid.
UNKNOWN_KEY = ("invalid key identifiers", "valid hostname characters")
DROPLET = ResourceKind(path="droplets", entry="droplet", entries="droplets", title="droplet", lag_messages=UNKNOWN_KEY)
FIREWALL = ResourceKind(
    path="firewalls", entry="firewall", entries="firewalls", title="firewall", lag_messages=("tag",)
)
KEY = ResourceKind(path="account/keys", entry="ssh_key", entries="ssh_keys", title="SSH key")
TAG = ResourceKind(path="tags", entry="tag", entries="tags", title="tag")
RESOURCE_KINDS = (DROPLET, FIREWALL, KEY, TAG)
"""In deletion order, so that a droplet is never without its firewall."""


def _is_caused_by_lag(error: ApiError, kind: ResourceKind) -> bool:
    message = str(error).lower()
    return error.status == UNPROCESSABLE and any(part in message for part in kind.lag_messages)


def _build_refusal(error: ApiError, scope: str) -> ProviderRefusal:
    """Return the error that stops the run, because every cell would send the same rejected request."""
    message = str(error).rstrip(".")
    if error.is_auth_error:
        message += f"; check that the token has the scope {scope} (docs/how-to/digitalocean.md)"
    return ProviderRefusal(message)


class Request(NamedTuple):
    """A request to create a resource: its ID (None until known) and the Unix time. It is stored as a JSON array."""

    resource_id: str | int | None = None
    time_s: float = 0.0

    def is_past_lag(self) -> bool:
        """Report whether the API must show the resource by now, if it exists."""
        return time.time() - self.time_s > LAG_S


class Resources:
    """The resources that share one droplet's name.

    ``requested`` has the request of each kind, by its path. It is persisted in ``file``. Without that file, as on
    another machine, any kind may exist.
    """

    def __init__(self, client: Client, name: CloudName, file: Path) -> None:
        self.client = client
        self.name = str(name)
        self._file = file
        if file.exists():
            stored = json.loads(file.read_text())["asked"]
            self.requested = {path: Request(*fields) for path, fields in stored.items()}
        else:
            self.requested = {kind.path: Request() for kind in RESOURCE_KINDS}

    def begin(self) -> None:
        """Record that no resource has been requested yet."""
        self.requested = {}
        self._save()

    def _save(self) -> None:
        write_atomically(self._file, json.dumps({"name": self.name, "asked": self.requested}))

    def check_delete_scope(self) -> None:
        """Raise ProviderRefusal if the token cannot delete droplets."""
        try:
            # No droplet ever has this tag, so it does not matter when the deletion takes effect.
            self.client.delete(f"droplets?tag_name={self.name}-probe")
        except ApiError as error:
            if error.is_auth_error:
                raise _build_refusal(error, "droplet:delete") from error
            # The response to an unknown tag is undocumented.
            if not error.is_client_error:
                raise

    def create(self, kind: ResourceKind, **settings: Any) -> str | int:
        """Create a resource and return its ID. Each request is recorded before it is sent."""

        def probe() -> tuple[str | int | None, str]:
            self.requested[kind.path] = Request(None, time.time())
            self._save()
            try:
                resource = self.client.create(kind.path, kind.entry, name=self.name, **settings)
            except ApiError as error:
                if not error.is_client_error:
                    raise
                del self.requested[kind.path]
                self._save()
                if _is_caused_by_lag(error, kind):
                    return None, str(error)
                raise _build_refusal(error, f"{kind.entry}:create") from error
            return self._get_id(resource), ""

        description = f"DigitalOcean to recognize the new resources that the {kind.title} uses"
        resource_id = wait_until(description, probe, Deadline.after(API_RETRY_S), interval_s=POLL_S)
        self.requested[kind.path] = Request(resource_id, time.time())
        self._save()
        return resource_id

    def _get_id(self, resource: dict[str, Any]) -> str | int:
        """Return the ID, or the name for a tag, which has no ID."""
        resource_id: str | int = resource.get("id", self.name)
        return resource_id

    def is_droplet_deleted(self) -> bool:
        """Report whether the API no longer knows a droplet that it must know by now."""
        request = self.requested.get(DROPLET.path, Request())
        if request.resource_id is None or not request.is_past_lag():
            return False
        return self.client.find(f"{DROPLET.path}/{request.resource_id}", DROPLET.entry) is None

    def remove(self) -> None:
        """Delete all resources, starting with the droplet. Raise CleanupError if any remain."""
        failures = []
        for kind in RESOURCE_KINDS:
            if kind.path not in self.requested:
                continue
            try:
                probe = self._build_deletion_probe(kind)
                wait_until(f"deletion of {self.name}", probe, Deadline.after(DELETE_S), interval_s=POLL_S)
            except NodeError as error:
                label = self.requested[kind.path].resource_id or self.name
                failures.append(f"{kind.title} {label}: {error}")
                if kind is DROPLET:
                    failures[0] += ". It may still be running and cost money; its firewall, key and tag were kept"
                    break
        if failures:
            raise CleanupError(f"could not delete all DigitalOcean resources: {'; '.join(failures)}")

    def _build_deletion_probe(self, kind: ResourceKind) -> Callable[[], tuple[bool, str]]:
        """Return a probe that retries deletion until the API confirms it."""
        existed = False

        def probe() -> tuple[bool, str]:
            nonlocal existed
            try:
                resource_id = self.requested[kind.path].resource_id or self._find_id(kind)
                if resource_id and self.client.delete(f"{kind.path}/{resource_id}"):
                    existed = True
                    # Only droplets are deleted asynchronously.
                    return kind is not DROPLET, "it still exists"
            except NodeError as error:
                if isinstance(error, ApiError) and error.is_auth_error:
                    raise
                return False, str(error)
            is_past_lag = self.requested[kind.path].is_past_lag()
            return existed or is_past_lag, "it was requested and may still appear"

        return probe

    def _find_id(self, kind: ResourceKind) -> str | int | None:
        """Look up the resource by name and remember its ID."""
        resource_id = None
        for resource in self.client.all(kind.path, kind.entries):
            if resource["name"] == self.name:
                resource_id = self._get_id(resource)
                break
        self.requested[kind.path] = Request(resource_id, self.requested[kind.path].time_s)
        return resource_id
