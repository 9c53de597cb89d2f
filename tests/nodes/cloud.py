"""A small DigitalOcean on loopback, with the habits of the real one. It makes no machines.

Where the API's own description is at hand (``../shared/digitalocean/openapi.json``), every request and every answer is
held against it: see :func:`serving`.
"""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.parse import parse_qs, urlsplit

DESCRIPTION = Path(__file__).resolve().parents[3] / "shared" / "digitalocean" / "openapi.json"
TOKEN = "dop_v1_of_the_tests"
LISTS = {"tags": "tag", "firewalls": "firewall", "account/keys": "ssh_key", "droplets": "droplet"}
NOW = "2026-12-21T03:00:00Z"
REGION = {"slug": "fra1", "name": "Frankfurt 1", "available": True, "features": [], "sizes": []}
IMAGE = {"id": 1, "name": "24.04", "slug": "ubuntu-24-04-x64", "distribution": "Ubuntu"}


def size(slug: str, vcpus: int, memory: int, price: float, regions: tuple[str, ...] = ("fra1",)) -> dict[str, Any]:
    return {
        "slug": slug, "vcpus": vcpus, "memory": memory, "price_hourly": price, "price_monthly": price * 672,
        "regions": list(regions), "available": True, "disk": 25, "transfer": 4.0, "description": "of the tests",
    }  # fmt: skip


SIZES = [
    size("s-1vcpu-1gb", 1, 1024, 0.00893),
    size("g-2vcpu-8gb", 2, 8192, 0.09375),
    size("g-4vcpu-16gb", 4, 16384, 0.1875),
    size("g-8vcpu-32gb", 8, 32768, 0.375, ("nyc1",)),
]


class Cloud:
    """``things`` are what the account has, by path. The other attributes are habits; all count answers, not seconds."""

    def __init__(self) -> None:
        self.things: dict[str, dict[str, dict[str, Any]]] = {path: {} for path in LISTS}
        self.calls: list[tuple[str, str, dict[str, Any]]] = []
        self.against_description: list[str] = []
        self.limit = 10
        self.errors: dict[tuple[str, str], list[int]] = {}
        """By method and path: the next answers are these errors."""
        self.lacking: set[str] = set()
        """Scopes that the token does not have, such as ``firewall:create``."""
        self.lag = 0
        """So many lists do not show a new droplet yet."""
        self.deaf = 0
        """So many requests to delete a new droplet are granted, and ignored."""
        self.unguarded = 0
        """So many questions for a new droplet's firewalls are answered without ours."""
        self.lost: set[str] = set()
        """What is made at these paths is made, but nobody hears of it."""
        self.interrupts = ""
        """When something is made at this path, the user presses Ctrl-C before the answer is there."""
        self.page: bytes | None = None
        """A proxy answers every request with status 200 and this body."""
        self._ids = count(101)

    def answer(self, method: str, path: str, query: dict[str, str], body: dict[str, Any]) -> tuple[int, Any]:
        self.calls.append((method, path, body))
        collection = next((each for each in LISTS if path.startswith(each)), "")
        deed = {"GET": "read", "POST": "create", "DELETE": "delete"}[method]
        kind = "firewall" if path.endswith("/firewalls") else LISTS.get(collection, path)
        if f"{kind}:{deed}" in self.lacking:
            return error(403, "forbidden", "You are not authorized to perform this operation")
        if planned := self.errors.get((method, path)):
            return error(planned.pop(0), "error", "as planned")
        if path == "sizes":
            return 200, {"sizes": SIZES, "meta": {"total": len(SIZES)}, "links": {}}
        if path == "account":
            return 200, {"account": {
                "droplet_limit": self.limit, "email": "a@example.com", "email_verified": True, "floating_ip_limit": 3,
                "status": "active", "status_message": "", "uuid": "1",
            }}  # fmt: skip
        if path == collection:
            return self._all(method, path, query, body)
        name, _, part = path.removeprefix(f"{collection}/").partition("/")
        thing = self.things[collection].get(name)
        if thing is None:
            return error(404, "not_found", "The resource you were accessing could not be found.")
        if part == "firewalls":
            self.unguarded -= 1
            guards = [each for each in self.things["firewalls"].values() if set(each["tags"]) & set(thing["tags"])]
            return 200, {"firewalls": guards if self.unguarded < 0 else [], "meta": {"total": len(guards)}, "links": {}}
        if method == "GET":
            return 200, {LISTS[collection]: thing}
        if collection == "droplets" and self.deaf:
            self.deaf -= 1
        else:
            del self.things[collection][name]
        return 204, None

    def _all(self, method: str, path: str, query: dict[str, str], body: dict[str, Any]) -> tuple[int, Any]:
        things, kind = self.things[path], LISTS[path]
        if method == "POST":
            if path == "firewalls" and not set(body["tags"]) <= self.things["tags"].keys():
                return error(422, "unprocessable_entity", "tag does not exist")
            if path == "droplets" and len(things) >= self.limit:
                return error(
                    422, "unprocessable_entity", "creating this/these droplet(s) will exceed your droplet limit"
                )
            made = self._made(path, next(self._ids), body)
            things[str(made.get("id", body["name"]))] = made
            return (202 if path in ("droplets", "firewalls") else 201), {kind: made, "links": {}}
        found = list(things.values())
        if path == "droplets":
            tag = query.get("tag_name")
            self.lag -= 1
            found = [thing for thing in found if tag in (None, *thing["tags"])] if self.lag < 0 else []
            if method == "DELETE":
                for thing in found:
                    del things[str(thing["id"])]
                return 204, None
        page, per_page = int(query.get("page", 1)), int(query.get("per_page", 20))
        after = {"pages": {"next": "unreachable://elsewhere/?page=2"}} if len(found) > page * per_page else {}
        shown = found[(page - 1) * per_page : page * per_page]
        return 200, {f"{kind}s": shown, "links": after, "meta": {"total": len(found)}}

    def _made(self, path: str, number: int, body: dict[str, Any]) -> dict[str, Any]:
        if path == "tags":
            return {"name": body["name"], "resources": {"count": 0}}
        if path == "account/keys":
            return {**body, "id": number, "fingerprint": "3b:16"}
        if path == "firewalls":
            return {
                **body,
                "id": f"00000000-0000-4000-8000-{number:012}",
                "status": "succeeded",
                "created_at": NOW,
                "pending_changes": [],
            }
        networks = {"private": "10.0.0.2", "public": "203.0.113.7"}
        wanted = next(each for each in SIZES if each["slug"] == body["size"])
        return {
            "id": number, "name": body["name"], "tags": body["tags"], "status": "active", "locked": False,
            "networks": {"v4": [{"type": kind, "ip_address": place} for kind, place in networks.items()], "v6": []},
            "size": wanted, "size_slug": body["size"], "vcpus": wanted["vcpus"], "memory": wanted["memory"], "disk": 25,
            "region": REGION, "image": IMAGE, "created_at": NOW, "features": [], "backup_ids": [], "snapshot_ids": [],
            "volume_ids": [], "next_backup_window": None,
        }  # fmt: skip


def error(status: int, name: str, message: str) -> tuple[int, Any]:
    return status, {"id": name, "message": message}


@contextmanager
def serving(cloud: Cloud) -> Iterator[str]:
    """The end point, for LAB_DIGITALOCEAN_API. What is not as described is in ``against_description``."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle_any(self) -> None:
            url, text = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
            query = {name: values[0] for name, values in parse_qs(url.query).items()}
            path = url.path.removeprefix("/v2/")
            status, data = error(401, "unauthorized", "Unable to authenticate you")
            if self.headers["Authorization"] == f"Bearer {TOKEN}":
                status, data = cloud.answer(self.command, path, query, json.loads(text or "{}"))
            if self.command == "POST" and cloud.interrupts == path:
                os.kill(os.getpid(), signal.SIGINT)
                time.sleep(1)
            if self.command == "POST" and path in cloud.lost:
                self.close_connection = True
                return
            answer = b"" if data is None else json.dumps(data).encode()
            if DESCRIPTION.exists():
                cloud.against_description += faults(self.command, url.path, query, text, status, answer)
            if cloud.page is not None:
                status, answer = 200, cloud.page
            self.send_response(status)
            if status == 429:
                self.send_header("Retry-After", "0")
            if answer:
                self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        do_GET = do_POST = do_DELETE = handle_any

        def log_message(self, *_: Any) -> None:
            pass

    if DESCRIPTION.exists():
        description()
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield f"http://127.0.0.1:{server.server_port}/v2/"
    finally:
        server.shutdown()
        server.server_close()


@cache
def description() -> Any:
    from openapi_core import OpenAPI

    said = json.loads(DESCRIPTION.read_text())
    # A key's id is marked as one that only answers have, although it stands in the path of requests.
    for name in ("ssh_key_id", "ssh_key_fingerprint"):
        del said["components"]["schemas"][name]["readOnly"]
    return OpenAPI.from_dict(said)


def faults(method: str, path: str, query: dict[str, str], text: bytes, status: int, answer: bytes) -> list[str]:
    """What DigitalOcean's description says against a request that was granted, and against an answer."""
    from openapi_core.exceptions import OpenAPIError
    from openapi_core.testing import MockRequest, MockResponse

    request = MockRequest(
        "https://api.digitalocean.com", method.lower(), path, args=query, data=text or None,
        headers={"Authorization": f"Bearer {TOKEN}"}, content_type="application/json",
    )  # fmt: skip
    found = []
    try:
        if status < 400:
            description().validate_request(request)
        description().validate_response(request, MockResponse(answer, status_code=status))
    except OpenAPIError as fault:
        why = getattr(fault.__cause__, "schema_errors", fault.__cause__)
        found.append(f"{method} {path}: {status}: {fault!r}: {why!r}"[:1000])
    return found
