"""The API server's route into the cluster: an HTTP CONNECT proxy on a Unix socket that forwards over SSH.

A port forward is not enough, because the API server refuses to proxy to a node with a loopback address. This program
runs in the node's folder, which only the user can access, and is killed with the node's other processes.
"""

import ipaddress
import re
import socket
import socketserver
import threading
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from lab.core.model import TransportError
from lab.kubernetes.upstream.pod_network import SERVICE_SUBNET, SUBNET
from lab.nodes.folders import load_address
from lab.nodes.local.network import NODE_ADDRESS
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
    """Forward connections to the node, pods and Services, and refuse those to other addresses."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            request = self.rfile.readline().decode(errors="replace")
            while self.rfile.readline().strip():
                pass
            target = find_target(request)
            if target is None:
                self.wfile.write(b"HTTP/1.1 403 Only the node, pods and Services are reachable\r\n\r\n")
                return
            try:
                channel = host.open_channel(target)
            except TransportError as error:
                self.wfile.write(f"HTTP/1.1 502 {error}\r\n\r\n".encode())
                return
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with closing(channel):
                threading.Thread(target=_copy, args=(channel, self.connection)).start()
                _copy(self.connection, channel)

    # Defined here, because Windows imports this module and lacks the base class.
    class Server(socketserver.ThreadingUnixStreamServer):
        # The API server calls webhooks in parallel, and fails at once if the queue is full.
        request_queue_size = socket.SOMAXCONN

    Server(SOCKET, Handler).serve_forever()


def find_target(request: str) -> tuple[str, int] | None:
    """Return the address and port in a CONNECT request, if they belong to the cluster."""
    match = re.match(r"CONNECT ([\d.]+):(\d+) ", request)
    if match is None:
        return None
    try:
        address = ipaddress.ip_address(match[1])
    except ValueError:
        return None
    for network in (NODE_ADDRESS, SUBNET, SERVICE_SUBNET):
        if address in ipaddress.ip_network(network):
            return match[1], int(match[2])
    return None


def _copy(source: socket.socket | Channel, sink: socket.socket | Channel) -> None:
    with suppress(OSError, EOFError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


if __name__ == "__main__":
    serve(SshHost(load_address(Path()), Path.cwd().name))
