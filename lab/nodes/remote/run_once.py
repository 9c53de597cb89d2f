"""Run a command at most once, without needing the connection, and print its output. This program runs on the node.

The lab sends the same request again after a lost connection. The first one that arrives whole starts the command.
Every one waits for its end, and prints its output. Its standard error is followed by the name of the command's folder,
and by the exit status or one of the words below. The input stays in memory, because it can hold Secrets.
"""

from __future__ import annotations

import marshal
import os
import subprocess
import sys

TIMED_OUT = "timed-out"
REBOOTED = "rebooted"
"""A reboot empties /run, so nothing shows whether the command has run."""
LOST = "lost"
"""The process that waited for the command was killed, or could not store its output."""
BOOT_ID = "/proc/sys/kernel/random/boot_id"
RESULT = "result"


def main(folder: str, boot_id: str, input_bytes: str, limit_s: str, *argv: str) -> None:
    """Start the command unless its ``folder`` exists, and print its result."""
    # The lab imports this module for its constants, also on Windows.
    import fcntl

    data = sys.stdin.buffer.read()
    if len(data) != int(input_bytes):
        sys.exit("the input is incomplete")
    with open(BOOT_ID) as file:
        if file.read().strip() != boot_id:
            _print_result(folder, b"", b"", REBOOTED)
            return
    os.makedirs(os.path.dirname(folder), mode=0o700, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        # The child inherits the lock, so a later request waits here until the command has ended.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(folder):
            os.mkdir(folder, mode=0o700)
            if os.fork() == 0:
                _leave_session()
                _run_and_store(folder, argv, data, float(limit_s))
                return
            os.wait()
    try:
        with open(f"{folder}/{RESULT}", "rb") as result:
            out, err, ending = marshal.load(result)
    except (FileNotFoundError, EOFError):
        _print_result(folder, b"", b"", LOST)
        return
    _print_result(folder, out, err, ending)


def _leave_session() -> None:
    os.setsid()
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(null, descriptor)


def _run_and_store(folder: str, argv: tuple[str, ...], data: bytes, limit_s: float) -> None:
    """As over SSH, a command has ended when it has exited and its background children have closed its output."""
    pipe = subprocess.PIPE
    command = subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=pipe, env=_read_environment())
    try:
        out, err = command.communicate(data, timeout=limit_s)
        status = command.returncode
        ending = str(status if status >= 0 else 128 - status)
    except subprocess.TimeoutExpired:
        out = b""
        err = b""
        ending = TIMED_OUT
    with open(f"{folder}/{RESULT}", "wb") as result:
        marshal.dump((out, err, ending), result)


def _read_environment() -> dict[bytes, bytes]:
    """Return the variables of the SSH session. Python has added LC_CTYPE to its own (PEP 538)."""
    with open("/proc/self/environ", "rb") as file:
        entries = file.read().split(b"\0")
    return dict(entry.split(b"=", 1) for entry in entries if b"=" in entry)


def _print_result(folder: str, out: bytes, err: bytes, ending: str) -> None:
    sys.stdout.buffer.write(out)
    sys.stderr.buffer.write(err + f"{folder}{ending}\n".encode())


if __name__ == "__main__":
    main(*sys.argv[1:])
