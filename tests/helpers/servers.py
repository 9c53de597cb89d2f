"""HTTPS servers on 127.0.0.1, with a certificate authority of their own, and the faults of an ordinary network."""

import select
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import trustme

AUTHORITY = trustme.CA()


class Server(ThreadingHTTPServer):
    """``faults`` has what happens to the next connections: "drop", "hang" or None."""

    def __init__(self, handler, is_tls):
        super().__init__(("127.0.0.1", 0), handler)
        self.url = f"{'https' if is_tls else 'http'}://127.0.0.1:{self.server_port}"
        self.faults = []
        self.connections = 0
        self.stopped = threading.Event()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if is_tls else None
        if is_tls:
            AUTHORITY.issue_cert("127.0.0.1").configure_cert(self.tls)

    def finish_request(self, connection, address):
        self.connections += 1
        fault = self.faults.pop(0) if self.faults else None
        if fault == "hang":
            self.stopped.wait()
        elif fault == "drop":
            connection.recv(4096)
        elif self.tls:
            with suppress(OSError), self.tls.wrap_socket(connection, server_side=True) as secure:
                super().finish_request(secure, address)
        else:
            super().finish_request(connection, address)


class Tunnel(BaseHTTPRequestHandler):
    """A proxy for HTTPS."""

    def do_CONNECT(self):
        port = int(self.path.removeprefix("127.0.0.1:"))
        with socket.create_connection(("127.0.0.1", port)) as upstream, suppress(OSError):
            self.send_response(200)
            self.end_headers()
            peers = {upstream: self.connection, self.connection: upstream}
            while True:
                source = select.select(list(peers), [], [])[0][0]
                data = source.recv(1 << 16)
                if not data:
                    return
                peers[source].sendall(data)


@contextmanager
def serve(handler, *, is_tls=True):
    with Server(handler, is_tls) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.stopped.set()
            server.shutdown()
