"""A network link on 127.0.0.1 that can reset its connections, or fall silent."""

import math
import socket
import struct
import threading
import time
from contextlib import contextmanager, suppress


class Link:
    """Forwards ``port`` to a server. ``reset_after_bytes`` resets the connections in the middle of a transfer.

    After that, ``later_resets_bytes`` has the bytes between further resets.
    """

    def __init__(self, target_port):
        self.resets = 0
        self.reset_after_bytes = math.inf
        self.later_resets_bytes = []
        self.bytes_per_s = math.inf
        self._target_port = target_port
        self._silent_until_s = 0.0
        self._connections = []
        self._lock = threading.Lock()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def fall_silent(self, seconds=math.inf):
        """Deliver nothing and report nothing, like a router that is down. What was sent arrives afterwards."""
        self._silent_until_s = time.monotonic() + seconds

    def reset(self):
        """Send each client a reset. The server only sees its input end, and what it still sends is discarded.

        libslirp, the network of a local node, can abort if a connection is reset while its buffer for the node is full.
        """
        with self._lock:
            connections = self._connections
            self._connections = []
            self.resets += bool(connections)
        for near, far in connections:
            with suppress(OSError):
                near.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                # This wakes the thread that reads. The client sees only the reset.
                near.shutdown(socket.SHUT_RD)
            near.close()
            with suppress(OSError):
                far.shutdown(socket.SHUT_WR)

    def close(self):
        # Closing alone does not end a call of accept(), and the sockets of a late connection would stay open.
        self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        self._listener.close()
        self.reset()
        self.fall_silent(0)

    def _accept(self):
        with suppress(OSError):
            while True:
                self._forward(self._listener.accept()[0])

    def _forward(self, near):
        try:
            far = socket.create_connection(("127.0.0.1", self._target_port))
        except OSError:
            near.close()
            return
        for sock in (near, far):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with self._lock:
            self._connections.append((near, far))
        threading.Thread(target=self._serve, args=(near, far), daemon=True).start()

    def _serve(self, near, far):
        sender = threading.Thread(target=self._copy, args=(near, far), daemon=True)
        sender.start()
        with far:
            self._copy(far, near)
            # Closing before the server does would reset the connection.
            with suppress(OSError):
                while far.recv(65536):
                    pass
            sender.join()

    def _copy(self, source, target):
        with suppress(OSError):
            while (data := source.recv(65536)) and target.fileno() >= 0:
                self._wait_while_silent()
                self.reset_after_bytes -= len(data)
                if self.reset_after_bytes < 0:
                    self.reset_after_bytes = self.later_resets_bytes.pop(0) if self.later_resets_bytes else math.inf
                    self.reset()
                target.sendall(data)
                time.sleep(len(data) / self.bytes_per_s)
        self._wait_while_silent()
        with suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    def _wait_while_silent(self):
        while time.monotonic() < self._silent_until_s:
            time.sleep(0.05)


@contextmanager
def linking(target_port):
    link = Link(target_port)
    try:
        yield link
    finally:
        link.close()
