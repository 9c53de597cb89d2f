"""An SSH server on loopback that records commands and answers from a table. It runs nothing."""

import io
import shlex
import socketserver
from contextlib import contextmanager
from dataclasses import dataclass
from threading import Event, Thread

import paramiko

from lab.nodes.host import Deadline, wait_until
from lab.nodes.ssh import KeyPair


@dataclass(frozen=True)
class Answer:
    """The reply to a program. ``fault`` is "hang", or "drop" to lose the connection before the end of the output."""

    stdout: str = ""
    status: int = 0
    fault: str = ""


@dataclass(frozen=True)
class Received:
    line: str
    program: str
    stdin: bytes


class Sshd(paramiko.ServerInterface):
    """Accepts any user with the key ``login``. A program that is not in ``answers`` succeeds without output."""

    def __init__(self):
        self.host_key = KeyPair.make()
        self.other_host_keys: list[paramiko.PKey] = []
        self.login = KeyPair.make()
        self.answers: dict[str, Answer] = {}
        self.received: list[Received] = []
        self.transports: list[paramiko.Transport] = []
        self.port = 0

    def wait_disconnected(self):
        """Raise WaitTimeout unless the client closes all of its connections."""

        def probe():
            return not any(transport.is_active() for transport in self.transports), "connected"

        wait_until("the client to disconnect", probe, Deadline.after(15), interval_s=0.01)

    def get_allowed_auths(self, username):
        return "publickey"

    def check_auth_publickey(self, username, key):
        if key == load_key(self.login):
            return paramiko.AUTH_SUCCESSFUL
        return paramiko.AUTH_FAILED

    def check_channel_request(self, kind, chanid):
        return paramiko.OPEN_SUCCEEDED

    def check_channel_exec_request(self, channel, command):
        Thread(target=self._answer, args=(channel, command.decode()), daemon=True).start()
        return True

    def _answer(self, channel, line):
        stdin = channel.makefile("rb").read()
        words = shlex.split(line.removesuffix("; exit $?"))
        _, _, _, _, program, *_ = words[words.index("timeout") :]
        self.received.append(Received(line, program, stdin))
        answer = self.answers.get(program, Answer())
        # The event is set when the connection closes. A client that never gives up gets its answer.
        if answer.fault == "hang" and channel.status_event.wait(15):
            return
        channel.sendall(answer.stdout.encode())
        channel.send_exit_status(answer.status)
        if answer.fault == "drop":
            channel.get_transport().close()
        else:
            channel.shutdown_write()


def load_key(pair):
    return paramiko.Ed25519Key.from_private_key(io.StringIO(pair.private))


@contextmanager
def serving():
    sshd = Sshd()

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            transport = paramiko.Transport(self.request)
            sshd.transports.append(transport)
            for key in (load_key(sshd.host_key), *sshd.other_host_keys):
                transport.add_server_key(key)
            transport.start_server(Event(), sshd)
            transport.join()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        _, sshd.port = server.server_address
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield sshd
        finally:
            server.shutdown()
            for transport in sshd.transports:
                transport.close()
