"""The default address range of the firewall, with a local stand-in for the services that report it."""

import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

from lab.nodes.digitalocean import firewall


def test_the_public_address_is_the_first_valid_answer_without_a_proxy(tmp_path, monkeypatch):
    (tmp_path / "range").write_text("198.0.0.0/8\n")
    (tmp_path / "address").write_text("198.51.100.4\n")
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        url = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setattr(firewall, "PUBLIC_IP_SERVICES", (f"{url}/absent", f"{url}/address"))
        monkeypatch.setenv("LAB_PUBLIC_ADDRESS_URL", f"{url}/range")
        # As a proxy, the server finds no file.
        monkeypatch.setenv("http_proxy", url)
        monkeypatch.setenv("no_proxy", "")
        monkeypatch.setenv("NO_PROXY", "")
        try:
            assert firewall.resolve_allowed_range(None) == "198.51.100.4/32"
        finally:
            server.shutdown()
