"""What one droplet has in an account at DigitalOcean: made, found again, and removed until it is gone."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.model import LeftBehind, NodeError
from lab.nodes.digitalocean.api import ApiError, Client
from lab.nodes.host import Deadline, wait_until
from lab.nodes.names import CloudName

LAG_S = 120.0
"""How long the API may not know yet what was asked for: lists lag behind a create by seconds."""
GONE_S = 300.0
"""How long the end may take: a droplet that is still being made takes no notice of a DELETE."""
POLL_S = 3.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Kind:
    """Something that the API makes. ``entry`` and ``entries`` are its names in the answers for one and for a list."""

    path: str
    entry: str
    entries: str
    title: str


DROPLET = Kind(path="droplets", entry="droplet", entries="droplets", title="droplet")
FIREWALL = Kind(path="firewalls", entry="firewall", entries="firewalls", title="firewall")
KEY = Kind(path="account/keys", entry="ssh_key", entries="ssh_keys", title="SSH key")
TAG = Kind(path="tags", entry="tag", entries="tags", title="tag")
KINDS = (DROPLET, FIREWALL, KEY, TAG)
"""In the order in which they go: a droplet is never without its firewall."""


class Resources:
    """All that carries the name of one droplet.

    ``asked`` has, for each kind that was asked for, its id (None as long as no answer gave one) and the Unix time of
    the request. It is kept in ``file``; without that file, on another machine, everything may be there.
    """

    def __init__(self, client: Client, mark: CloudName, file: Path) -> None:
        self.client = client
        self.name = str(mark)
        self._file = file
        self.asked: dict[str, tuple[str | int | None, float]] = {kind.path: (None, 0.0) for kind in KINDS}
        if file.exists():
            self.asked = json.loads(file.read_text())["asked"]

    def begin(self) -> None:
        """Write down that nothing was asked for yet."""
        self.asked = {}
        self._save()

    def _save(self) -> None:
        fresh = self._file.with_suffix(".new")
        fresh.write_text(json.dumps({"name": self.name, "asked": self.asked}))
        fresh.replace(self._file)

    def make(self, kind: Kind, **settings: Any) -> str | int:
        """Make one; its id."""
        self.asked[kind.path] = (None, time.time())
        self._save()
        try:
            made = self.client.create(kind.path, kind.entry, name=self.name, **settings)
        except ApiError as error:
            if error.is_refusal:
                del self.asked[kind.path]
                self._save()
            raise
        found = self._id_of(made)
        self.asked[kind.path] = (found, time.time())
        self._save()
        return found

    def _id_of(self, thing: dict[str, Any]) -> str | int:
        """A tag has none but its name."""
        found: str | int = thing.get("id", self.name)
        return found

    def remove(self) -> None:
        """Remove all of it, the droplet first. LeftBehind names what is left."""
        left = []
        for kind in [kind for kind in KINDS if kind.path in self.asked]:
            try:
                wait_until(f"its end ({self.name})", self._end_of(kind), Deadline.after(GONE_S), interval_s=POLL_S)
            except NodeError as error:
                left.append(f"{kind.title} {self.asked[kind.path][0] or self.name}: {error}")
                if kind is DROPLET:
                    left[0] = f"{left[0]}. It may still run, and cost money; firewall, key and tag stay with it"
                    break
        if left:
            raise LeftBehind(f"not everything is gone from the account at DigitalOcean: {'; '.join(left)}")

    def _end_of(self, kind: Kind) -> Callable[[], tuple[bool | None, str]]:
        """A probe that asks for the end of one, until the API says that there is none with this id."""
        was_there = False

        def probe() -> tuple[bool | None, str]:
            nonlocal was_there
            try:
                known = self.asked[kind.path][0] or self._find(kind)
                if known and self.client.delete(f"{kind.path}/{known}"):
                    was_there = True
                    # All but a droplet go at once.
                    return (None if kind is DROPLET else True), "it is still there"
            except ApiError as error:
                if error.is_about_the_token:
                    raise
                return None, str(error)
            except NodeError as error:
                return None, str(error)
            is_known_by_now = time.time() - self.asked[kind.path][1] > LAG_S
            return (True if was_there or is_known_by_now else None), "it was asked for, and may still appear"

        return probe

    def _find(self, kind: Kind) -> str | int | None:
        """The id of the one with our name, from now on known."""
        found = next(
            (self._id_of(thing) for thing in self.client.all(kind.path, kind.entries) if thing["name"] == self.name),
            None,
        )
        self.asked[kind.path] = (found, self.asked[kind.path][1])
        return found
