"""A mock of DigitalOcean's API on loopback. It creates no machines.

It follows the sources in lab.nodes.digitalocean, and takes the inconvenient choice where they leave a behaviour open.
If ``LAB_TEST_OPENAPI`` names DigitalOcean's OpenAPI description, requests and responses are validated.
"""

import json
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from copy import deepcopy
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path
from threading import Lock, Thread
from typing import Any
from urllib.parse import parse_qs, urlsplit

JSON = dict[str, Any]
DESCRIPTION = os.environ.get("LAB_TEST_OPENAPI")
TOKEN = "dop_v1_of_the_tests"
KINDS = {"tags": "tag", "firewalls": "firewall", "account/keys": "ssh_key", "droplets": "droplet"}
NOW = "2026-12-21T03:00:00Z"
REGION = {"slug": "fra1", "name": "Frankfurt 1", "available": True, "features": [], "sizes": []}
IMAGE = {"id": 1, "name": "24.04", "slug": "ubuntu-24-04-x64", "distribution": "Ubuntu"}
NOT_FOUND = 404, {"id": "not_found", "message": "The resource you were accessing could not be found."}


def size(slug: str, vcpus: int, memory: int, price: float, regions: tuple[str, ...] = ("fra1",)) -> JSON:
    return {
        "slug": slug,
        "vcpus": vcpus,
        "memory": memory,
        "price_hourly": price,
        "price_monthly": round(price * 672),
        "regions": list(regions),
        "available": True,
        "disk": 25,
        "transfer": 4.0,
        "description": "of the tests",
    }


SIZES = [
    size("s-1vcpu-1gb", 1, 1024, 0.00893),
    size("s-2vcpu-4gb", 2, 4096, 0.03571),
    size("s-4vcpu-8gb", 4, 8192, 0.07143),
    size("g-2vcpu-8gb", 2, 8192, 0.09375),
    size("g-4vcpu-16gb", 4, 16384, 0.1875),
    size("g-8vcpu-32gb", 8, 32768, 0.375, ("nyc1",)),
    size("gpu-h100x1-80gb", 20, 245760, 3.39, ("nyc2",)),
]


class Cloud:
    """An account. ``resources`` holds its resources by path and ID, including those that the API does not show yet.

    Each request advances the mock's clock by one, so delays are numbers of requests and tests need not sleep.
    """

    def __init__(self) -> None:
        self.resources: dict[str, dict[str, JSON]] = {path: {} for path in KINDS}
        self.calls: list[tuple[str, str, JSON]] = []
        self.against_description: list[str] = []
        """Violations of the OpenAPI description."""
        self.limit = 10
        self.status = "active"
        self.errors: dict[tuple[str, str], list[int]] = {}
        """The statuses of the next responses, by method and path."""
        self.missing_scopes: set[str] = set()
        self.restricted_sizes = {"g-2vcpu-8gb", "g-4vcpu-16gb", "g-8vcpu-32gb"}
        """Sizes that are listed but refused, as for a new account."""
        self.lag = 2
        """How long a new resource is unknown to all other requests."""
        self.key_lag = 6
        """The same for an SSH key."""
        self.unknown_key_message = "{} are invalid key identifiers for Droplet creation."
        self.create_delay = 4
        """How long a droplet is `new`: it is locked, has no address, and accepts but ignores DELETE."""
        self.delete_delay = 2
        """How long a droplet exists after DELETE. A DELETE by tag takes four times as long to select its droplets."""
        self.firewall_delay = 4
        """How long a change of a firewall is pending."""
        self.lists_firewalls_by_tag = False
        """Whether the firewalls of a droplet include those that apply only through a tag."""
        self.unknown_tag_status = 422
        """The response to a DELETE by a tag that does not exist."""
        self.lost_responses: set[str] = set()
        """Paths at which a POST takes effect, but the connection closes without a response."""
        self.interrupt_at = ""
        """The path at which the user presses Ctrl-C during a POST."""
        self.proxy_page: bytes | None = None
        """A body that a proxy returns for every request, with status 200."""
        self._ids = count(101)
        self._visible_from: dict[tuple[str, str], int] = {}
        self._scheduled: list[tuple[int, Callable[[], object]]] = []
        self._deleting: set[str] = set()
        self._lock = Lock()

    def get_address(self, droplet: JSON) -> str:
        """Return the public address that a droplet has once it is active."""
        return "203.0.113.7"

    def on_droplet_created(self, droplet: JSON, request: JSON) -> None:
        """Called once for each droplet, when its creation is accepted. A subclass can boot a machine here."""

    def on_droplet_deleted(self, droplet: JSON) -> None:
        """Called once for each droplet, when it ceases to exist."""

    def answer(self, method: str, path: str, query: dict[str, str], body: JSON) -> tuple[int, Any]:
        """Return the status and body of the response. ``path`` is relative to /v2/."""
        with self._lock:
            self.calls.append((method, path, body))
            self._run_due_actions()
            return deepcopy(self._route(method, path, query, body))

    def _run_due_actions(self) -> None:
        now = len(self.calls)
        due = [(time_due, action) for time_due, action in self._scheduled if time_due < now]
        for time_due, action in due:
            self._scheduled.remove((time_due, action))
            action()

    def _schedule(self, delay: int, action: Callable[[], object]) -> None:
        self._scheduled.append((len(self.calls) + delay, action))

    def _get_visible(self, path: str) -> dict[str, JSON]:
        now = len(self.calls)
        return {key: resource for key, resource in self.resources[path].items() if self._visible_from[path, key] < now}

    def _route(self, method: str, path: str, query: dict[str, str], body: JSON) -> tuple[int, Any]:
        collection = next((prefix for prefix in KINDS if path.startswith(prefix)), path)
        key, _, part = path.removeprefix(collection).removeprefix("/").partition("/")
        if name_scope(method, collection, part) in self.missing_scopes:
            return error(403, "forbidden", "You are not authorized to perform this operation")
        if planned := self.errors.get((method, path)):
            return error(planned.pop(0), "error", "as planned")
        if path == "sizes":
            return 200, {"sizes": SIZES, "meta": {"total": len(SIZES)}, "links": {}}
        if path == "account":
            return 200, {
                "account": {
                    "droplet_limit": self.limit,
                    "email": "a@example.com",
                    "email_verified": True,
                    "floating_ip_limit": 3,
                    "status": self.status,
                    "status_message": "",
                    "uuid": "1",
                }
            }
        if key:
            return self._route_resource(method, collection, key, part, body)
        if method == "POST":
            return self._create(path, body)
        if method == "DELETE":
            return self._delete_by_tag(query["tag_name"])
        listed = list(self._get_visible(path).values())
        if path == "droplets":
            listed = [droplet for droplet in listed if get_type(droplet) == query.get("type", "droplets")]
        return paginate(path, listed, query)

    def _route_resource(self, method: str, collection: str, key: str, part: str, body: JSON) -> tuple[int, Any]:
        resource = self._get_visible(collection).get(key)
        if resource is None:
            return NOT_FOUND
        if part == "firewalls":
            return paginate(part, self._list_firewalls(resource), {})
        if method == "GET":
            return 200, {KINDS[collection]: resource}
        if part == "droplets":
            for droplet_id in body["droplet_ids"]:
                droplet = self._get_visible(part).get(str(droplet_id), {})
                if droplet.get("status") != "active":
                    return unprocessable("invalid droplet id")
                resource["droplet_ids"].append(droplet_id)
                self._apply_firewall(resource, droplet_id)
        elif collection != "droplets":
            del self.resources[collection][key]
        elif key in self._deleting:
            return unprocessable("Droplet already has a pending event.")
        elif not resource["locked"]:
            self._deleting.add(key)
            self._schedule(self.delete_delay, lambda: self._destroy(key))
        return 204, None

    def _list_firewalls(self, droplet: JSON) -> list[JSON]:
        firewalls = []
        for firewall in self._get_visible("firewalls").values():
            shares_tag = bool(set(droplet["tags"]) & set(firewall["tags"]))
            if droplet["id"] in firewall["droplet_ids"] or (self.lists_firewalls_by_tag and shares_tag):
                firewalls.append(firewall)
        return firewalls

    def _delete_by_tag(self, tag: str) -> tuple[int, Any]:
        def destroy_tagged() -> None:
            for key, droplet in list(self.resources["droplets"].items()):
                if tag in droplet["tags"]:
                    self._destroy(key)

        if tag not in self._get_visible("tags") and self.unknown_tag_status != 204:
            return error(self.unknown_tag_status, "error", f"tag {tag} does not exist")
        self._schedule(4 * self.delete_delay, destroy_tagged)
        return 204, None

    def _destroy(self, key: str) -> None:
        if droplet := self.resources["droplets"].pop(key, None):
            self.on_droplet_deleted(droplet)

    def _apply_firewall(self, firewall: JSON, droplet_id: int) -> None:
        def finish() -> None:
            firewall["pending_changes"].remove(change)
            firewall["status"] = "waiting" if firewall["pending_changes"] else "succeeded"

        change = {"droplet_id": droplet_id, "removing": False, "status": "waiting"}
        firewall["pending_changes"].append(change)
        firewall["status"] = "waiting"
        self._schedule(self.firewall_delay, finish)

    def _activate(self, droplet: JSON) -> None:
        addresses = {"private": "10.0.0.2", "public": self.get_address(droplet)}
        networks = [{"type": kind, "ip_address": address} for kind, address in addresses.items()]
        droplet.update(status="active", locked=False, networks={"v4": networks, "v6": []})
        for firewall in self.resources["firewalls"].values():
            if set(firewall["tags"]) & set(droplet["tags"]):
                self._apply_firewall(firewall, droplet["id"])

    def _find_objection(self, path: str, body: JSON) -> str:
        """Return the message of the 422 response to a creation, if there is one."""
        if path == "firewalls":
            unknown_tags = set(body["tags"]) - self._get_visible("tags").keys()
            if unknown_tags:
                return f"tag {unknown_tags.pop()} does not exist"
        if path != "droplets":
            return ""
        keys = {str(key) for key in body.get("ssh_keys", [])}
        unknown_keys = keys - self._get_visible("account/keys").keys()
        if unknown_keys:
            return self.unknown_key_message.format(unknown_keys.pop())
        if body["size"] in self.restricted_sizes:
            return "This size is currently restricted, please open a ticket to increase your account tier."
        if len(self.resources[path]) >= self.limit:
            return "creating this/these droplet(s) will exceed your droplet limit"
        return ""

    def _create(self, path: str, body: JSON) -> tuple[int, Any]:
        if message := self._find_objection(path, body):
            return unprocessable(message)
        resource = build_resource(path, next(self._ids), body)
        key = str(resource.get("id", body["name"]))
        self.resources[path][key] = resource
        lag = self.key_lag if path == "account/keys" else self.lag
        self._visible_from[path, key] = len(self.calls) + lag
        if path == "droplets":
            self._schedule(self.create_delay, lambda: self._activate(resource))
            self.on_droplet_created(resource, body)
        status = 202 if path in ("droplets", "firewalls") else 201
        return status, {KINDS[path]: resource, "links": {}}


def name_scope(method: str, collection: str, part: str) -> str:
    """Return the scope that a request needs. ``part`` is the rest of the path after the ID of a resource."""
    if method == "GET":
        listed = part or collection
        return f"{KINDS.get(listed, listed)}:read"
    kind = KINDS.get(collection, collection)
    if method == "DELETE":
        return f"{kind}:delete"
    return f"{kind}:update" if part else f"{kind}:create"


def build_resource(path: str, number: int, body: JSON) -> JSON:
    if path == "tags":
        return {"name": body["name"], "resources": {"count": 0}}
    if path == "account/keys":
        return {**body, "id": number, "fingerprint": "3b:16"}
    if path == "firewalls":
        return {
            "droplet_ids": [],
            **body,
            "id": f"00000000-0000-4000-8000-{number:012}",
            "status": "succeeded",
            "created_at": NOW,
            "pending_changes": [],
        }
    plan = next(entry for entry in SIZES if entry["slug"] == body["size"])
    return {
        "id": number,
        "name": body["name"],
        "tags": body["tags"],
        "status": "new",
        "locked": True,
        "networks": {"v4": [], "v6": []},
        "size": plan,
        "size_slug": body["size"],
        "vcpus": plan["vcpus"],
        "memory": plan["memory"],
        "disk": 25,
        "region": REGION,
        "image": IMAGE,
        "created_at": NOW,
        "features": [],
        "backup_ids": [],
        "snapshot_ids": [],
        "volume_ids": [],
        "next_backup_window": None,
    }


def get_type(droplet: JSON) -> str:
    """Return the value of the parameter ``type`` with which a droplet is listed."""
    return "gpus" if droplet["size_slug"].startswith("gpu-") else "droplets"


def paginate(path: str, resources: list[JSON], query: dict[str, str]) -> tuple[int, Any]:
    page = int(query.get("page", 1))
    per_page = int(query.get("per_page", 20))
    links = {"pages": {"next": "unreachable://elsewhere/?page=2"}} if len(resources) > page * per_page else {}
    page_items = resources[(page - 1) * per_page : page * per_page]
    return 200, {f"{KINDS[path]}s": page_items, "links": links, "meta": {"total": len(resources)}}


def unprocessable(message: str) -> tuple[int, Any]:
    return error(422, "unprocessable_entity", message)


def error(status: int, name: str, message: str) -> tuple[int, Any]:
    return status, {"id": name, "message": message}


class Handler(BaseHTTPRequestHandler):
    """Answers for the ``cloud`` of its server."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle_any(self) -> None:
        cloud = self.server.cloud
        status, answer = self.act(self.read_body())
        is_created = self.command == "POST" and status < 400
        if is_created and cloud.interrupt_at == self.api_path:
            os.kill(os.getpid(), signal.SIGINT)
            time.sleep(1)
        if is_created and self.api_path in cloud.lost_responses:
            self.close_connection = True
        elif cloud.proxy_page is not None:
            self.respond(200, cloud.proxy_page)
        else:
            self.respond(status, answer)

    do_GET = do_POST = do_DELETE = handle_any

    @property
    def api_path(self) -> str:
        return urlsplit(self.path).path.removeprefix("/v2/")

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def act(self, text: bytes) -> tuple[int, bytes]:
        """Pass the request to the account, and return the status and body of its response."""
        cloud = self.server.cloud
        url = urlsplit(self.path)
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        status, data = error(401, "unauthorized", "Unable to authenticate you")
        if self.headers["Authorization"] == f"Bearer {TOKEN}":
            status, data = cloud.answer(self.command, self.api_path, query, json.loads(text or "{}"))
        answer = b"" if data is None else json.dumps(data).encode()
        if DESCRIPTION:
            cloud.against_description += validate(self.command, url.path, tuple(query.items()), text, status, answer)
        return status, answer

    def respond(self, status: int, answer: bytes) -> None:
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "0")
        if 300 <= status < 400:
            self.send_header("Location", self.path)
        if answer:
            self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def serving(cloud: Cloud) -> Iterator[str]:
    """Serve the mock and yield its endpoint, for LAB_DIGITALOCEAN_API."""
    if DESCRIPTION:
        description()
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.cloud = cloud
    server.daemon_threads = True
    Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield f"http://127.0.0.1:{server.server_port}/v2/"
    finally:
        server.shutdown()
        server.server_close()


@cache
def description() -> Any:
    from openapi_core import OpenAPI

    spec = json.loads(Path(DESCRIPTION).read_text())
    # A key's ID is marked read-only, although it is a path parameter of requests.
    for name in ("ssh_key_id", "ssh_key_fingerprint"):
        del spec["components"]["schemas"][name]["readOnly"]
    return OpenAPI.from_dict(spec)


@cache
def validate(
    method: str, path: str, query: tuple[tuple[str, str], ...], text: bytes, status: int, answer: bytes
) -> list[str]:
    """Validate a response, and its request if that succeeded, against the OpenAPI description."""
    from openapi_core.exceptions import OpenAPIError
    from openapi_core.testing import MockRequest, MockResponse

    request = MockRequest(
        "https://api.digitalocean.com",
        method.lower(),
        path,
        args=dict(query),
        data=text or None,
        headers={"Authorization": f"Bearer {TOKEN}"},
        content_type="application/json",
    )
    errors = []
    try:
        if status < 400:
            description().validate_request(request)
        description().validate_response(request, MockResponse(answer, status_code=status))
    except OpenAPIError as fault:
        why = getattr(fault.__cause__, "schema_errors", fault.__cause__)
        errors.append(f"{method} {path}: {status}: {fault!r}: {why!r}"[:1000])
    return errors
