"""The server that shows helm the capabilities of a cluster."""

import socket
import struct
import threading
from http.client import HTTPConnection

import yaml

from labtools.check.capabilities import serve
from labtools.check.discovery import Discovery


def test_a_helm_that_is_killed_causes_no_traceback(capfd):
    before = set(threading.enumerate())
    with serve(Discovery({"/apis": {"groups": []}}), []) as kubeconfig:
        [cluster] = yaml.safe_load(kubeconfig.read_text())["clusters"]
        connection = HTTPConnection(cluster["cluster"]["server"].removeprefix("http://"))
        connection.request("GET", "/apis")
        assert connection.getresponse().read() == b'{"groups": []}'
        # Closing then resets the connection.
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
    for thread in set(threading.enumerate()) - before:
        thread.join(10)

    assert capfd.readouterr().err == ""
