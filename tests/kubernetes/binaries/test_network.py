"""The lab's HTTPS clients on a network that drops connections, inspects TLS or has no internet access."""

import hashlib
import socket
import sys
import threading
import time
from functools import partial
from http.server import BaseHTTPRequestHandler
from unittest.mock import patch

import pytest

from lab.core.children import Child
from lab.core.model import NodeError
from lab.kubernetes.binaries import build, download
from lab.kubernetes.binaries.releases import KUBE_PROXY, KUBERNETES, Releases, fetch_newest_patch
from lab.kubernetes.k3s import K3S_PRODUCT
from lab.nodes.digitalocean import api, firewall
from tests.helpers.servers import AUTHORITY, Tunnel, serve

VERSION = "v1.37.1+k3s1"
FILES = {
    "k3s": b"program",
    "sha256sum-amd64.txt": hashlib.sha256(b"program").hexdigest().encode(),
    "kubelet": b"program",
    "kube-proxy": b"program",
    "kube-proxy.sha256": hashlib.sha256(b"program").hexdigest().encode(),
    "stable-1.38.txt": b"v1.38.4",
    "account": b'{"account": {"status": "active"}}',
    "address": b"198.51.100.4",
}
needs_openssl = pytest.mark.skipif(sys.platform != "linux", reason="SSL_CERT_FILE stands for the system's authorities")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = FILES.get(self.path.partition("?")[0].rpartition("/")[2], b"")
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET


@pytest.fixture(autouse=True)
def server(tmp_path, monkeypatch):
    """One server for all clients, which REQUESTS_CA_BUNDLE trusts."""
    AUTHORITY.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "ca.pem"))
    monkeypatch.delenv("CURL_CA_BUNDLE", raising=False)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with serve(Handler) as server:
        for name in ("LAB_K3S_MIRROR", "LAB_KUBERNETES_MIRROR", "LAB_DIGITALOCEAN_API"):
            monkeypatch.setenv(name, server.url)
        monkeypatch.delenv("LAB_PUBLIC_ADDRESS_URL", raising=False)
        monkeypatch.setattr(firewall, "PUBLIC_IP_SERVICES", (f"{server.url}/address",))
        yield server


def open_releases(cache):
    return Releases(cache=cache, artifacts=None, progress=print)


def get_k3s(cache):
    return open_releases(cache).get(K3S_PRODUCT, VERSION)["k3s"].read_bytes()


def get_kube_proxy(releases):
    """Return it from the server, or fail at its other source."""
    with patch.object(build, "build_kube_proxy", side_effect=NodeError("no Go")):
        return releases.get(KUBE_PROXY, "v1.37.1")["kube-proxy"].read_bytes()


def get_account(_cache):
    return api.Client("token", retries=0).find("account", "account")


@pytest.mark.matrix
@pytest.mark.parametrize("variable", ["REQUESTS_CA_BUNDLE", pytest.param("SSL_CERT_FILE", marks=needs_openssl)])
@pytest.mark.parametrize("has_proxy", [False, True])
def test_every_client_trusts_the_system_and_the_variable(tmp_path, monkeypatch, variable, has_proxy):
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    monkeypatch.setenv(variable, str(tmp_path / "ca.pem"))
    with serve(Tunnel, is_tls=False) as proxy:
        monkeypatch.setenv("https_proxy", proxy.url)
        if has_proxy:
            monkeypatch.setenv("no_proxy", "example.invalid")
        assert get_k3s(tmp_path) == b"program"
        assert fetch_newest_patch("v1.38") == "v1.38.4"
        assert get_account(tmp_path) == {"status": "active"}
        assert firewall.resolve_allowed_range(None) == "198.51.100.4/32"
    assert bool(proxy.connections) == has_proxy


@pytest.mark.parametrize("client", [get_k3s, get_account])
def test_an_untrusted_certificate_is_refused_with_the_remedy(tmp_path, server, monkeypatch, client):
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    with pytest.raises(NodeError, match=r"certificate.*; if a proxy inspects TLS, set REQUESTS_CA_BUNDLE"):
        client(tmp_path)
    assert server.connections == 1


@pytest.mark.parametrize("client", [get_k3s, get_account])
def test_a_missing_bundle_is_named(tmp_path, monkeypatch, client):
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "absent.pem"))
    with pytest.raises(NodeError, match=r"invalid path: .*absent.pem"):
        client(tmp_path)


@pytest.mark.parametrize("client", [get_k3s, get_account])
@pytest.mark.parametrize(
    ("variables", "reason"),
    [(["LAB_K3S_MIRROR", "LAB_DIGITALOCEAN_API"], ""), (["https_proxy"], "the proxy failed: ")],
)
def test_an_error_has_the_underlying_reason(tmp_path, monkeypatch, client, variables, reason):
    monkeypatch.setenv("no_proxy", "example.invalid")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name in variables:
            monkeypatch.setenv(name, f"http://127.0.0.1:{closed.getsockname()[1]}")
        with pytest.raises(NodeError, match=rf"(reached|failed): {reason}\[Errno \d+\] Connection refused$"):
            client(tmp_path)


@pytest.mark.matrix
@pytest.mark.parametrize("answered", [0, 1, 2])
def test_dropped_connections_are_retried(tmp_path, server, answered):
    server.faults = [None] * answered + ["drop", "drop"]
    assert get_kube_proxy(open_releases(tmp_path)) == b"program"
    assert server.faults == []


def test_a_first_connection_that_hangs_is_retried(tmp_path, server, monkeypatch):
    monkeypatch.setattr(download, "FIRST_CONNECT_S", 1)
    server.faults = ["hang"]
    assert get_kube_proxy(open_releases(tmp_path)) == b"program"


def test_a_dropped_connection_does_not_announce_a_build(tmp_path, server):
    server.faults = ["drop", None, "drop"]
    assert open_releases(tmp_path).plan_build(KUBERNETES, "v1.37.1") is None


def test_a_server_that_has_answered_is_asked_again_after_a_failure(tmp_path, server):
    server.faults = [None, "drop", "drop", "drop"]
    assert "EOF" in report_failure(open_releases(tmp_path))
    assert get_kube_proxy(open_releases(tmp_path)) == b"program"


def test_a_lookup_that_hangs_is_given_up(tmp_path, monkeypatch):
    finished = threading.Event()

    def look_up(*_):
        finished.wait()
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(download, "FIRST_ANSWER_S", 0.1)
    assert "no answer within 0.1 s" in report_failure(open_releases(tmp_path))
    finished.set()


def test_a_download_without_another_source_waits_for_a_slow_network(tmp_path, monkeypatch):
    look_up = socket.getaddrinfo

    def look_up_slowly(*args):
        time.sleep(0.1)
        return look_up(*args)

    monkeypatch.setattr(socket, "getaddrinfo", look_up_slowly)
    monkeypatch.setattr(download, "FIRST_ANSWER_S", 0.01)
    # The same server has just been given up for a product that has a build.
    assert "no answer within" in report_failure(open_releases(tmp_path))

    assert open_releases(tmp_path).plan_build(K3S_PRODUCT, VERSION) is None
    assert get_k3s(tmp_path) == b"program"
    assert fetch_newest_patch("v1.38") == "v1.38.4"


def report_failure(releases):
    with pytest.raises(NodeError) as caught:
        get_kube_proxy(releases)
    return str(caught.value)


def test_an_unreachable_server_is_asked_for_no_other_version_and_by_no_other_process(tmp_path, server):
    server.faults = ["drop"] * 3
    open_releases(tmp_path).plan_build(KUBE_PROXY, "v1.34.12")

    child = Child(partial(report_failure, open_releases(tmp_path)), fork=False)
    child.start()

    assert "cannot be reached" in child.join()
    assert "cannot be reached" in report_failure(open_releases(tmp_path))
    assert server.connections == 3


def test_a_server_that_redirects_to_an_unreachable_one_is_unreachable(tmp_path, server, monkeypatch):
    class Redirect(BaseHTTPRequestHandler):
        def do_HEAD(self):
            self.send_response(302)
            self.send_header("Location", server.url + self.path)
            self.end_headers()

    server.faults = ["drop"] * 3
    with serve(Redirect) as front:
        monkeypatch.setenv("LAB_KUBERNETES_MIRROR", front.url)
        assert "cannot be reached" in report_failure(open_releases(tmp_path))


def test_an_unreachable_server_does_not_affect_another(tmp_path, server, monkeypatch):
    with serve(Handler) as blocked:
        blocked.faults = ["drop"] * 3
        monkeypatch.setenv("LAB_KUBERNETES_MIRROR", blocked.url)
        assert open_releases(tmp_path).plan_build(KUBERNETES, "v1.37.1")
    monkeypatch.setenv("LAB_KUBERNETES_MIRROR", server.url)
    assert get_kube_proxy(open_releases(tmp_path)) == b"program"
