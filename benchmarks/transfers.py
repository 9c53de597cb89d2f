"""Compare the lab's CPU time for what goes over SSH, at a real size and at a tenth of it: `transfers.py`.

The server is another process on 127.0.0.1. It runs no command, so its work is not counted.
"""

import io
import multiprocessing
import os
import socket
import tempfile
import time
from functools import partial
from pathlib import Path
from queue import SimpleQueue

import paramiko
from tabulate import tabulate

from lab.nodes.host import UNPACK, Command, pack
from lab.nodes.ssh import KeyPair, SshHost, known_address
from lab.nodes.streams import Stream
from lab.preparation.masks.masking import Masker
from lab.runner.bug_report import CREDENTIAL_PATTERN

MIB = 1 << 20
ROUNDS = 5
LINE = b'I1231 10:00:00.000000 412 kubelet.go:2541] "SyncLoop (PLEG): event for pod" pod="default/web"\n'
SECRET = {"kind": "Secret", "metadata": {"name": "database"}, "stringData": {"password": "correct-horse"}}


class Server(paramiko.ServerInterface):
    """Answers `print N` and `follow N` with a log of N lines, and reads the input of any other command."""

    def __init__(self):
        self.commands = SimpleQueue()

    def check_auth_publickey(self, username, key):
        return paramiko.AUTH_SUCCESSFUL

    def check_channel_request(self, kind, chanid):
        return paramiko.OPEN_SUCCEEDED

    def check_channel_exec_request(self, channel, command):
        self.commands.put((channel, command.decode().removesuffix("; exit $?").split()))
        return True


def serve(listener, host_key):
    server = Server()
    transport = paramiko.Transport(listener.accept()[0])
    transport.add_server_key(paramiko.Ed25519Key.from_private_key(io.StringIO(host_key.private)))
    transport.start_server(server=server)
    while True:
        channel, words = server.commands.get()
        if words[-1].isdigit():
            channel.sendall(memoryview(LINE * int(words[-1])))
        else:
            channel.makefile("rb").read()
        if "follow" not in words:
            channel.send_exit_status(0)
            channel.shutdown_write()


def prepare_upload(host, folder, size, count=1):
    """Return what `SshHost.put` does for files that the node lacks, without the checksums."""
    files = {}
    for number in range(count):
        files[f"/opt/{number}"] = folder / str(number)
        files[f"/opt/{number}"].write_bytes(os.urandom(size // count))

    def upload():
        archive = io.BytesIO()
        pack(archive, {}, files)
        host.run(Command(argv=UNPACK, stdin=archive.getvalue(), timeout_s=3600))

    return upload


def read_log(host, size):
    return host.run(Command(argv=("print", str(size // len(LINE))), timeout_s=3600)).stdout


def follow_log(host, size):
    missing = size // len(LINE)
    stream = Stream(host, ("follow", str(missing)))
    while missing:
        time.sleep(0.01)
        missing -= len(stream.read_lines())
    stream.close()


def report_log(host, size):
    masked = Masker([SECRET]).mask(read_log(host, size), may_be_cut=True)
    CREDENTIAL_PATTERN.sub("***", masked)


def measure_cpu_s(transfer):
    times = []
    for _ in range(ROUNDS):
        before = time.process_time()
        transfer()
        times.append(time.process_time() - before)
    return min(times)


def main():
    host_key = KeyPair.make()
    listener = socket.create_server(("127.0.0.1", 0))
    multiprocessing.get_context("fork").Process(target=serve, args=(listener, host_key), daemon=True).start()
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        address = known_address(folder, "127.0.0.1", listener.getsockname()[1], KeyPair.make(), host_key)
        host = SshHost(address, "benchmark")
        cases = [
            ("Uploading k3s", 78, partial(prepare_upload, host, folder)),
            ("Uploading an image of 10 layers", 400, partial(prepare_upload, host, folder, count=10)),
            ("Reading a log", 40, lambda size: partial(read_log, host, size)),
            ("Following a log", 40, lambda size: partial(follow_log, host, size)),
            ("Reading and masking a log for a bug report", 4, lambda size: partial(report_log, host, size)),
        ]
        rows = []
        for title, mib, prepare in cases:
            small_s = measure_cpu_s(prepare(mib * MIB // 10))
            large_s = measure_cpu_s(prepare(mib * MIB))
            rows.append([title, mib, large_s, large_s / small_s])
        host.close()
    print(tabulate(rows, ["Transfer", "MiB", "CPU time, s", "Relative to a tenth"], "github", floatfmt=".2f"))


if __name__ == "__main__":
    main()
