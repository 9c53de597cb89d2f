"""Creates, tracks and deletes the DigitalOcean resources of one droplet."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, NamedTuple

from lab.core.files import write_atomically
from lab.core.model import JSON, CleanupError, NodeError, ProviderRefusal, WaitTimeout
from lab.core.presence import exists
from lab.nodes.digitalocean.api import ApiError, Client
from lab.nodes.host import Deadline, wait_until
from lab.nodes.names import CloudName

LAG_S = 120.0
"""How long a new resource may be invisible: the API is eventually consistent."""
API_RETRY_S = 60.0
"""How long a request is repeated while the API does not know a new resource that it refers to."""
DELETE_S = 300.0
"""The deletion timeout. A droplet that is still being created ignores DELETE."""
POLL_S = 3.0


@dataclass(frozen=True, slots=True, kw_only=True)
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
LIMIT_REACHED = "droplet limit"
DROPLET = ResourceKind(path="droplets", entry="droplet", entries="droplets", title="droplet", lag_messages=UNKNOWN_KEY)
FIREWALL = ResourceKind(
    path="firewalls", entry="firewall", entries="firewalls", title="firewall", lag_messages=("tag",)
)
KEY = ResourceKind(path="account/keys", entry="ssh_key", entries="ssh_keys", title="SSH key")
TAG = ResourceKind(path="tags", entry="tag", entries="tags", title="tag")
RESOURCE_KINDS = (DROPLET, FIREWALL, KEY, TAG)
"""In deletion order, so that a droplet is never without its firewall."""


def _get_id(resource: JSON) -> str | int:
    """Return the ID, or the name for a tag, which has no ID."""
    resource_id: str | int = resource.get("id") or resource["name"]
    return resource_id


def _build_refusal(error: ApiError, scope: str) -> ProviderRefusal:
    """Return the error that stops the run, because every cell would send the same rejected request."""
    message = str(error).rstrip(".")
    if error.is_auth_error:
        message += f"; check that the token has the scope {scope} (docs/how-to/digitalocean.md)"
    return ProviderRefusal(message)


class CreationRequest(NamedTuple):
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
        if exists(file):
            stored = json.loads(file.read_text())["asked"]
            self.requested = {path: CreationRequest(*fields) for path, fields in stored.items()}
        else:
            self.requested = {kind.path: CreationRequest() for kind in RESOURCE_KINDS}

    def begin(self) -> None:
        """Record that no resource has been requested yet."""
        self.requested = {}
        self._save()

    def _save(self) -> None:
        write_atomically(self._file, json.dumps({"name": self.name, "asked": self.requested}))

    def _record(self, kind: ResourceKind, request: CreationRequest) -> None:
        self.requested[kind.path] = request
        self._save()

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

    def create(self, kind: ResourceKind, *, follows_deletion: bool = False, **settings: Any) -> str | int:
        """Create a resource and return its ID. Each request is recorded before it is sent.

        With ``follows_deletion``, a refusal for the droplet limit is retried. The account's count may still include a
        droplet that was just deleted, although that has not been observed.
        """
        transient_messages = (*kind.lag_messages, LIMIT_REACHED) if follows_deletion else kind.lag_messages
        rejections: list[ApiError] = []

        def send() -> JSON:
            try:
                return self.client.create(kind.path, kind.entry, name=self.name, **settings)
            finally:
                # The lag counts from here, because a slow request may have arrived only now.
                self._record(kind, CreationRequest(None, time.time()))

        def probe() -> tuple[str | int | None, str]:
            self._record(kind, CreationRequest(None, time.time()))
            try:
                resource = send()
            except ApiError as error:
                if not error.is_client_error:
                    raise
                # The cleanup looks for a rejected resource once, and does not wait for it.
                self._record(kind, CreationRequest())
                names_lag = any(part in str(error).lower() for part in transient_messages)
                if error.status == HTTPStatus.UNPROCESSABLE_ENTITY and names_lag:
                    rejections.append(error)
                    return None, str(error)
                raise _build_refusal(error, f"{kind.entry}:create") from error
            return _get_id(resource), ""

        description = f"DigitalOcean to recognize the new resources that the {kind.title} uses"
        try:
            resource_id = wait_until(description, probe, Deadline.after(API_RETRY_S), interval_s=POLL_S)
        except WaitTimeout as timeout:
            if rejections and LIMIT_REACHED in str(rejections[-1]).lower():
                raise _build_refusal(rejections[-1], f"{kind.entry}:create") from timeout
            raise
        self._record(kind, CreationRequest(resource_id, time.time()))
        return resource_id

    def is_droplet_deleted(self) -> bool:
        """Report whether the API no longer knows a droplet that it must know by now."""
        request = self.requested.get(DROPLET.path, CreationRequest())
        if request.resource_id is None or not request.is_past_lag():
            return False
        return self.client.find(f"{DROPLET.path}/{request.resource_id}", DROPLET.entry) is None

    def remove(self) -> int:
        """Delete all resources, and return the number of droplets among them. Raise CleanupError if any may remain."""
        droplets = 0
        failures = []
        for kind in RESOURCE_KINDS:
            if kind.path not in self.requested:
                continue
            deletion = _Deletion(self.client, self.name, kind, self.requested[kind.path])
            try:
                wait_until(f"deletion of {self.name}", deletion.probe, Deadline.after(DELETE_S), interval_s=POLL_S)
            except NodeError as error:
                failures.append(f"{deletion.describe_remaining()}: {error}")
                if kind is DROPLET:
                    failures[0] += (
                        f". It may still be running and cost money; the firewall, SSH key and tag {self.name} were kept"
                    )
                    break
            if kind is DROPLET:
                droplets = deletion.count_deleted()
        if failures:
            raise CleanupError(f"could not delete all DigitalOcean resources: {'; '.join(failures)}")
        return droplets


def iter_resources(client: Client, kind: ResourceKind) -> Iterator[JSON]:
    """Yield the account's resources of a kind. The API lists GPU droplets only on request, and then no others."""
    yield from client.all(kind.path, kind.entries)
    if kind is DROPLET:
        yield from client.all(kind.path, kind.entries, type="gpus")


class _Deletion:
    """The deletion of a node's resources of one kind. Lists lag, so they only supply IDs and confirm no deletion."""

    def __init__(self, client: Client, name: str, kind: ResourceKind, request: CreationRequest) -> None:
        self._client = client
        self._name = name
        self._kind = kind
        self._request = request
        self._known = {request.resource_id} if request.resource_id else set()
        self._accepted: set[str | int] = set()
        self._deleted: set[str | int] = set()
        self._errors: list[NodeError] = []

    def _list_remaining(self) -> list[str | int]:
        return sorted(self._known - self._deleted, key=str)

    def count_deleted(self) -> int:
        return len(self._deleted)

    def describe_remaining(self) -> str:
        labels = self._list_remaining() or [self._name]
        return ", ".join(f"{self._kind.title} {label}" for label in labels)

    def probe(self) -> tuple[bool, str]:
        """Request the deletion of all that remains. Return whether the API has confirmed it, and the state."""
        is_past_lag = self._request.is_past_lag()
        self._errors = []
        # Droplets cost money, so a known ID is not enough: a proxy may have repeated the request.
        if self._kind is DROPLET or not self._known:
            with self._collect_error():
                self._search()
        for resource_id in self._list_remaining():
            with self._collect_error():
                self._delete(resource_id, is_past_lag)
        for error in self._errors:
            if isinstance(error, ApiError) and error.is_auth_error:
                raise error
        if self._errors:
            return False, str(self._errors[-1])
        if self._accepted - self._deleted:
            return False, "it still exists"
        is_done = not self._list_remaining() if self._known else is_past_lag
        return is_done, "it was requested and may still appear"

    @contextmanager
    def _collect_error(self) -> Iterator[None]:
        """Keep one failed request from preventing the deletion of another droplet."""
        try:
            yield
        except NodeError as error:
            self._errors.append(error)

    def _search(self) -> None:
        """Learn the IDs of the resources with the node's name, and of the droplets with its tag."""
        for resource in iter_resources(self._client, self._kind):
            has_tag = self._kind is DROPLET and self._name in (resource.get("tags") or ())
            if has_tag or resource["name"] == self._name:
                self._known.add(_get_id(resource))

    def _delete(self, resource_id: str | int, is_past_lag: bool) -> None:
        if self._client.delete(f"{self._kind.path}/{resource_id}"):
            self._accepted.add(resource_id)
            # Only droplets are deleted asynchronously.
            is_deleted = self._kind is not DROPLET
        else:
            # A 404 for a new resource is ambiguous: it is still invisible, or the response to its deletion was lost.
            is_deleted = resource_id in self._accepted or is_past_lag
        if is_deleted:
            self._deleted.add(resource_id)
