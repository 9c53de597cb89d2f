"""Show helm the capabilities of a cluster, and nothing else of it.

``helm template --api-versions`` only appends to a built-in list that has removed versions, such as ``policy/v1beta1``.
So helm must ask a server. This one repeats what the real server has answered, which may be reachable only over SSH.
"""

import copy
import json
import tempfile
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lab.core.model import JSON
from labtools.check.definitions import Definition
from labtools.check.discovery import Discovery, locate_version
from labtools.external.programs import write_kubeconfig

_NOT_FOUND: JSON = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}
"""The answer to a ``lookup``, which then finds nothing, as in a first installation."""


@contextmanager
def serve(discovery: Discovery, definitions: Iterable[Definition]) -> Iterator[Path]:
    """Provide the kubeconfig of a cluster that also serves the kinds of some CustomResourceDefinitions."""
    documents = copy.deepcopy(dict(discovery.documents))
    for definition in definitions:
        _add_kinds(documents, definition)
    with ThreadingHTTPServer(("127.0.0.1", 0), _build_handler(documents)) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        try:
            with tempfile.TemporaryDirectory(prefix="lab-capabilities-") as folder:
                yield write_kubeconfig(folder, f"http://127.0.0.1:{server.server_port}")
        finally:
            server.shutdown()


def _add_kinds(documents: dict[str, JSON], definition: Definition) -> None:
    groups = documents["/apis"]["groups"]
    for name in definition.versions:
        version = {"groupVersion": f"{definition.group}/{name}", "version": name}
        group = next((group for group in groups if group["name"] == definition.group), None)
        if group is None:
            group = {"name": definition.group, "versions": [], "preferredVersion": version}
            groups.append(group)
        if version not in group["versions"]:
            group["versions"].append(version)
        empty = {"kind": "APIResourceList", "groupVersion": version["groupVersion"], "resources": []}
        resources = documents.setdefault(locate_version(version["groupVersion"]), empty)["resources"]
        resource = {"name": definition.plural, "kind": definition.kind, "namespaced": definition.is_namespaced}
        resources.append(resource | {"verbs": ["get", "list"]})


def _answer_lookup(path: str) -> JSON:
    """Return the answer to a ``lookup``. Helm fails for an unknown API version, which the user's cluster may serve."""
    _, root, *steps = path.split("/")
    if root == "apis" and len(steps) == 2:
        return {"kind": "APIResourceList", "groupVersion": "/".join(steps), "resources": [], "items": []}
    return _NOT_FOUND


def _build_handler(documents: Mapping[str, JSON]) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with suppress(ConnectionError):
                super().handle()

        def do_GET(self) -> None:
            path, _, _ = self.path.partition("?")
            document = documents.get(path) or _answer_lookup(path)
            body = json.dumps(document).encode()
            self.send_response(HTTPStatus.NOT_FOUND if document is _NOT_FOUND else HTTPStatus.OK)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    return Handler
