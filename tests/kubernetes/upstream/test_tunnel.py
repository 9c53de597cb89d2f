"""The API server may connect only to the cluster, and not through the node to this machine."""

import socket
import socketserver
from types import SimpleNamespace

import pytest

from lab.kubernetes.upstream.tunnel import find_target, serve


@pytest.mark.parametrize("address", ["10.0.2.15", "10.244.0.7", "10.96.3.1"])
def test_the_node_pods_and_services_are_reachable(address):
    assert find_target(f"CONNECT {address}:443 HTTP/1.1\r\n") == (address, 443)


@pytest.mark.parametrize("target", ["10.0.2.2:80", "127.0.0.1:22", "example.com:443", "10.244.0.999:1", "10.244.0.1"])
def test_other_targets_are_refused(target):
    assert find_target(f"CONNECT {target} HTTP/1.1\r\n") is None


class FakeChannel:
    """A target that sends one message and ends."""

    def __init__(self):
        self.is_closed = False
        self._unread = [b"", b"hello"]

    def recv(self, size):
        return self._unread.pop()

    def shutdown(self, how):
        pass

    def close(self):
        self.is_closed = True


@pytest.fixture
def connect(tmp_path, monkeypatch):
    """Return a function that serves one request, and returns the response and the channels that were opened."""
    monkeypatch.chdir(tmp_path)

    def connect(target):
        channels = []

        def open_channel(_address):
            channels.append(FakeChannel())
            return channels[-1]

        client, connection = socket.socketpair()
        client.settimeout(10)

        def serve_once(server):
            with server:
                server.finish_request(connection, "")

        monkeypatch.setattr(socketserver.BaseServer, "serve_forever", serve_once)
        with client, connection, client.makefile("rb") as response:
            client.sendall(f"CONNECT {target} HTTP/1.1\r\n\r\n".encode())
            client.shutdown(socket.SHUT_WR)
            serve(SimpleNamespace(open_channel=open_channel))
            if not channels:
                connection.close()
            return response.read(), channels

    return connect


def test_a_refused_target_gets_no_channel(connect):
    response, channels = connect("192.0.2.1:80")
    assert response.startswith(b"HTTP/1.1 403 ")
    assert channels == []


def test_both_ends_are_closed_after_a_connection(connect):
    response, (channel,) = connect("10.244.0.7:80")
    assert response == b"HTTP/1.1 200 OK\r\n\r\nhello"
    assert channel.is_closed
