"""Simulates LAB_TEST_SYSTEM (linux, mac or windows) in every Python process that has this folder in PYTHONPATH.

Connections are limited to 127.0.0.1. For the droplets of the mock API, the file LAB_TEST_SSH_PORTS/ADDRESS has
the port there that replaces port 22 of an address.
"""

import builtins
import io
import locale
import os
import platform
import signal
import socket
import subprocess  # noqa: F401  (must be imported before fcntl is removed)
import sys

SYSTEM = os.environ.get("LAB_TEST_SYSTEM", "linux")
PLATFORM, MACHINE = {"mac": ("darwin", "arm64"), "windows": ("win32", "AMD64"), "linux": ("linux", "x86_64")}[SYSTEM]
real_open = io.open
real_connection = socket.create_connection


def get_platform(name):
    """Only the lab sees the other system: libraries would import its native modules."""
    if name != "platform":
        raise AttributeError(name)
    return PLATFORM if sys._getframe(1).f_globals.get("__name__", "").startswith("lab.") else "linux"


def audit(event, args):
    if event == "socket.getaddrinfo" and args[0] != "127.0.0.1":
        raise socket.gaierror(socket.EAI_NONAME, f"{args[0]} is not a test server")
    if SYSTEM != "linux" and event == "os.fork":
        raise RuntimeError("fork is not available")
    if SYSTEM != "linux" and event in ("open", "os.listdir", "os.scandir"):
        path = str(args[0])
        if path.startswith(("/proc", "/sys", "/dev/shm", "/bin/busybox")):
            raise FileNotFoundError(2, "No such file or directory", path)


def connect(address, *args, **kwargs):
    if address[1] == 22:
        with real_open(os.path.join(os.environ["LAB_TEST_SSH_PORTS"], address[0])) as file:
            address = ("127.0.0.1", int(file.read()))
    return real_connection(address, *args, **kwargs)


def open_on_windows(file, mode="r", buffering=-1, encoding=None, errors=None, newline=None, *args, **kwargs):
    if "b" not in mode:
        encoding = "cp1252" if encoding in (None, "locale") else encoding
        newline = "\r\n" if newline is None and "r" not in mode else newline
    return real_open(file, mode, buffering, encoding, errors, newline, *args, **kwargs)


del sys.platform
sys.__getattr__ = get_platform
sys.addaudithook(audit)
platform.machine = lambda: MACHINE
socket.create_connection = connect
if SYSTEM != "linux":
    del socket.TCP_USER_TIMEOUT, os.sched_getaffinity
if SYSTEM == "windows":
    sys.modules.update(dict.fromkeys(("fcntl", "grp", "pty", "resource")))
    del signal.SIGHUP, signal.SIGPIPE, signal.SIGKILL, signal.pthread_sigmask
    del os.killpg, os.geteuid, os.sysconf, socket.AF_UNIX
    builtins.open = io.open = open_on_windows
    io.text_encoding = lambda encoding, *_: encoding or "cp1252"
    locale.getencoding = lambda: "cp1252"
    for stream in (sys.stdin, sys.stdout, sys.stderr):
        stream.reconfigure(encoding="cp1252")
