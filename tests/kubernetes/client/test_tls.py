"""The clients of the API server and the kubelet trust only their own cluster's certificate authority."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from lab.core.model import CommandError
from lab.kubernetes.client.api import Api
from lab.kubernetes.kubelet import readback
from lab.kubernetes.upstream.pki import Pki
from lab.nodes.host import LocalHost
from tests.helpers.images import require_program


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")


def write_credentials(folder):
    folder.mkdir()
    texts = Pki.make().texts
    for name, text in texts.items():
        (folder / name).write_text(text)
    for suffix in ("crt", "key"):
        (folder / f"reader.{suffix}").write_text(texts[f"kubelet.{suffix}"])
    return folder


@pytest.fixture
def credentials(tmp_path):
    return write_credentials(tmp_path / "own")


@pytest.fixture
def other(tmp_path):
    return write_credentials(tmp_path / "other")


@pytest.fixture
def url(credentials):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(credentials / "apiserver.crt", credentials / "apiserver.key")
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_the_api_server_of_another_cluster_is_refused(url, credentials, other):
    with Api(url, credentials) as api:
        assert api.get("readyz") == "ok"
    with Api(url, other) as api, pytest.raises(CommandError, match="CERTIFICATE_VERIFY_FAILED"):
        api.get("readyz")


def test_the_kubelet_of_another_cluster_is_refused(url, credentials, other, monkeypatch):
    require_program("curl")
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(readback, "KUBELET_URL", url)
    assert readback.query_kubelet(LocalHost(), str(credentials), "healthz") == "ok\n"
    with pytest.raises(CommandError, match="certificate"):
        readback.query_kubelet(LocalHost(), str(other), "healthz")
