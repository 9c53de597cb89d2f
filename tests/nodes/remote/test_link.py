"""The link of these tests resets only its client, because a reset can end the network process of a local node."""

import socket
from contextlib import suppress

import pytest

from tests.helpers.link import linking


def test_a_server_that_is_behind_can_still_write_and_read_after_its_client_was_reset():
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        linking(listener.getsockname()[1]) as link,
        socket.create_connection(("127.0.0.1", link.port), timeout=0.2) as client,
        listener.accept()[0] as server,
    ):
        server.settimeout(60)
        server.recv(client.send(b"hello"))
        with suppress(TimeoutError):
            client.sendall(bytes(64 << 20))

        link.reset()

        with pytest.raises(ConnectionResetError):
            client.recv(1)
        server.sendall(bytes(64 << 20))
        while server.recv(1 << 20):
            pass
