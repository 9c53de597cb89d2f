"""The API server's route to the kubelet: an HTTP CONNECT proxy on a Unix socket that forwards over SSH.

A port forward is not enough, because the API server refuses to proxy to a node with a loopback address. This program
runs in the node's folder, which only the user can access, and is killed with the node's other processes.
"""

from __future__ import annotations

import socket
import socketserver
import threading
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from lab.kubernetes.contract import KUBELET_PORT
from lab.nodes.folders import load_address
from lab.nodes.ssh import SshHost

if TYPE_CHECKING:
    from paramiko import Channel

SOCKET = "kubelet.sock"
"""Relative, because the path of a Unix socket is limited to 107 bytes."""
EGRESS_CONFIG = f"""\
apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport:
      uds:
        udsName: {SOCKET}
"""


def serve(host: SshHost) -> None:
    """Forward connections to the kubelet, and refuse those to other ports."""
    lock = threading.Lock()

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            request = self.rfile.readline()
            while self.rfile.readline().strip():
                pass
            if f":{KUBELET_PORT} ".encode() not in request:
                self.wfile.write(b"HTTP/1.1 403 Only the kubelet is reachable\r\n\r\n")
                return
            with lock:
                channel = host.open_channel(KUBELET_PORT)
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with closing(channel):
                threading.Thread(target=_copy, args=(channel, self.connection)).start()
                _copy(self.connection, channel)

    socketserver.ThreadingUnixStreamServer(SOCKET, Handler).serve_forever()


def _copy(source: socket.socket | Channel, sink: socket.socket | Channel) -> None:
    with suppress(OSError, EOFError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


if __name__ == "__main__":
    serve(SshHost(load_address(Path()), Path.cwd().name))
