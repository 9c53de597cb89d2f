"""The persistent connection to an API server, against a small server on loopback."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.core.model import CommandError
from lab.kubernetes.client.api import Api

REFUSAL = {"kind": "Status", "message": 'Pod "web" is invalid: spec: too small'}


@pytest.fixture
def server():
    """List one object of each kind and reject pods. ``requests`` records the requests."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def answer(self):
            httpd.requests.append((self.command, self.path, self.client_address))
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            is_refused = self.command == "PATCH" and "/pods/" in self.path
            body = json.dumps(REFUSAL if is_refused else {"items": [{"metadata": {"name": "one"}}]}).encode()
            self.send_response(422 if is_refused else 200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_PATCH = answer

        def log_message(self, *_):
            pass

    httpd = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    httpd.daemon_threads = True
    httpd.requests = []
    thread = threading.Thread(target=httpd.serve_forever, args=(0.01,))
    thread.start()
    yield httpd
    httpd.shutdown()
    thread.join()
    httpd.server_close()


@pytest.fixture
def api(server, tmp_path):
    for name in ("ca.crt", "admin.crt", "admin.key"):
        (tmp_path / name).touch()
    with Api(f"http://127.0.0.1:{server.server_port}", tmp_path) as api:
        yield api


def test_lists_match_kubectl_and_share_one_connection(server, api):
    objects = api.list_objects("nodes,serviceaccounts", "-A")

    assert [item["kind"] for item in objects["items"]] == ["Node", "ServiceAccount"]
    api.list_objects("pods", "-n", "lab")
    assert server.requests[-1][1] == "/api/v1/namespaces/lab/pods"
    assert len({client for _, _, client in server.requests}) == 1


def test_unsupported_requests_are_left_to_kubectl(server, api):
    assert api.list_objects("pod", "web", "-n", "lab") is None
    assert not api.apply("{kind: Namespace, metadata: {name: a}}\n---\n{kind: Gadget, metadata: {name: b}}")
    assert server.requests == []


def test_a_rejection_has_the_api_servers_message(api):
    assert api.apply("{kind: Namespace, metadata: {name: a}}")
    with pytest.raises(CommandError, match="too small"):
        api.apply("{kind: Pod, metadata: {name: web, namespace: a}}")


def test_the_users_proxy_is_not_used(server, api, monkeypatch):
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{server.server_port}")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    api.get("readyz")
    # A proxy would be sent the whole URL.
    assert server.requests[-1][1] == "/readyz"


def test_the_connection_ends_with_the_context(server, api):
    with api:
        api.get("readyz")
    api.get("readyz")
    assert len({client for _, _, client in server.requests}) == 2


def test_the_server_is_asked_to_refuse_unknown_fields(server, api):
    api.apply("{kind: Namespace, metadata: {name: a}}")
    assert "fieldValidation=Strict" in server.requests[-1][1]
