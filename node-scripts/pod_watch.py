"""Follow the cgroups of pods until SIGTERM, then print their counters and the containers' run times and logs.

systemd removes a container's cgroup as soon as it is empty. This script sleeps on ``cgroup.events`` with real-time
priority, so it normally reads the counters first. A reading is ``final`` only if it did, or if the cgroup still exists.
"""

from __future__ import annotations

import ctypes
import glob
import gzip
import json
import os
import re
import select
import shutil
import signal
import socket
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from labnode import CGROUPS, emit, keyed, read

BUNDLES = "/run/containerd/io.containerd.runtime.v2.task/k8s.io"
STATUSES = "/var/lib/containerd/io.containerd.grpc.v1.cri/containers"
LOGS = "/var/log/containers"
KEPT = "/var/log/lab-watch"
IN_CREATE = 0x100
INTERVAL_MS = 2000
TAIL_LINES = 50
MAX_NAMES = 200
MAX_LINE = 2000
ASSIGNMENT = re.compile(rb"([A-Za-z_][\w.-]{0,63})=")


def identify(folder: str) -> dict[str, Any] | None:
    """Return the pod and container of a cgroup; None for a sandbox or a QoS class."""
    match = re.search(r"-pod(\w+)\.slice(?:/cri-containerd-(\w+)\.scope)?$", folder)
    if match is None:
        return None
    name = ""
    if match[2]:
        config = json.loads(read(f"{BUNDLES}/{match[2]}/config.json") or "{}")
        name = config.get("annotations", {}).get("io.kubernetes.cri.container-name")
    return None if name is None else {"uid": match[1].replace("_", "-"), "id": match[2], "container": name}


def sample(folder: str, is_final: bool) -> dict[str, Any]:
    """Return the counters of a cgroup, or nothing if it is gone or has not run yet."""
    peak, cpu, events = (read(f"{folder}/{name}") for name in ("memory.peak", "cpu.stat", "memory.events"))
    if not peak or not events or not keyed(cpu, "usage_usec"):
        return {}
    counters = {key: keyed(cpu, key) for key in ("usage_usec", "nr_periods", "nr_throttled")}
    return {"final": is_final, "peak": int(peak), "oom_kill": keyed(events, "oom_kill"), **counters}


def list_logs() -> dict[str, str]:
    """Return the kubelet's log files by container ID."""
    links = [link for link in sorted(glob.glob(f"{LOGS}/*.log")) if os.path.exists(link)]
    return {link.removesuffix(".log").rpartition("-")[2]: os.path.realpath(link) for link in links}


def keep_logs() -> None:
    """Keep a hard link to every log. The kubelet removes those of an evicted pod, and of older instances."""
    for container, path in list_logs().items():
        link = f"{KEPT}/{container}"
        # After a rotation the name belongs to another file.
        with suppress(OSError):
            if not os.path.exists(link) or not os.path.samefile(path, link):
                os.link(path, f"{KEPT}/.new")
                os.replace(f"{KEPT}/.new", link)


class Watcher:
    """The latest counters of every pod and container cgroup that has existed."""

    def __init__(self) -> None:
        self.records: dict[str, dict[str, Any]] = {}
        self._folders: dict[int, str] = {}
        self._libc = ctypes.CDLL(None)
        self._inotify = self._libc.inotify_init()
        self._poll = select.poll()
        self._poll.register(self._inotify, select.POLLIN)

    def discover(self, folder: str = f"{CGROUPS}/kubepods.slice") -> None:
        """Start to follow the new cgroups in a tree."""
        with suppress(OSError):
            if folder not in self._folders.values() and (identity := identify(folder)):
                descriptor = os.open(f"{folder}/cgroup.events", os.O_RDONLY)
                self._folders[descriptor] = folder
                self.records.setdefault(folder, identity)
                self._poll.register(descriptor, select.POLLPRI)
            if folder.endswith(".slice"):
                self._libc.inotify_add_watch(self._inotify, folder.encode(), IN_CREATE)
                for name in os.listdir(folder):
                    if name.endswith((".slice", ".scope")):
                        self.discover(f"{folder}/{name}")

    def follow(self, stop: int) -> None:
        """Update the records until a file descriptor is readable."""
        self._poll.register(stop, select.POLLIN)
        while stop not in (ready := dict(self._poll.poll(INTERVAL_MS))):
            for descriptor in self._folders.keys() & (ready or self._folders):
                self._update(descriptor)
            if self._inotify in ready:
                os.read(self._inotify, 65536)
                self.discover()
            keep_logs()
        for folder in self._folders.values():
            populated = keyed(read(f"{folder}/cgroup.events"), "populated")
            self.records[folder].update(sample(folder, True), populated=populated)

    def _update(self, descriptor: int) -> None:
        folder = self._folders[descriptor]
        try:
            self.records[folder].update(sample(folder, b"populated 0" in os.pread(descriptor, 100, 0)))
        except OSError:
            self._poll.unregister(descriptor)
            os.close(descriptor)
            del self._folders[descriptor]


def select_lines(entries: Iterable[bytes]) -> list[dict[str, object]]:
    """Return the last ``name=value`` line of every name and the tail of a CRI log.

    Each line has its text, the number of lines before it, and whether it is in the tail.
    """
    tail: deque[tuple[int, bytes]] = deque(maxlen=TAIL_LINES)
    named: dict[bytes, tuple[int, bytes]] = {}
    is_partial: dict[bytes, bool] = {}
    position = 0
    for entry in entries:
        fields = entry.split(b" ", 3)
        if len(fields) < 4 or not entry.endswith(b"\n"):
            continue
        _, stream, tag, text = fields
        if not is_partial.get(stream):
            tail.append((position, text[:-1]))
            position += 1
            if (match := ASSIGNMENT.match(text)) and (match[1] in named or len(named) < MAX_NAMES):
                named[match[1]] = tail[-1]
        is_partial[stream] = tag == b"P"
    return [
        {"text": line[1].decode(errors="replace")[:MAX_LINE], "position": line[0], "tail": line in tail}
        for line in sorted({*named.values(), *tail})
    ]


def read_log(path: str) -> Iterable[bytes]:
    """Yield the entries of a log, beginning with its rotated files."""
    for name in [*sorted(glob.glob(f"{path}.*[0-9z]")), path]:
        with suppress(OSError, EOFError), (gzip.open if name.endswith(".gz") else open)(name, "rb") as file:
            # A container can write faster than this script reads.
            remaining = float("inf") if name.endswith(".gz") else os.path.getsize(name)
            while remaining > 0 and (entry := file.readline()):
                remaining -= len(entry)
                yield entry


def main() -> None:
    """Run as a systemd service of type notify."""
    emit("start", program="pod-watch", version=1)
    stop, wake = os.pipe2(os.O_NONBLOCK)
    signal.signal(signal.SIGTERM, lambda *_: os.write(wake, b"x"))
    with suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    shutil.rmtree(KEPT, ignore_errors=True)
    os.makedirs(KEPT)
    watcher = Watcher()
    watcher.discover()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
    before = sum(os.times()[:2])
    watcher.follow(stop)
    own_s = sum(os.times()[:2]) - before
    for record in watcher.records.values():
        emit("cgroup", **record)
    kept = {os.path.basename(link): link for link in sorted(glob.glob(f"{KEPT}/*"))}
    for container, path in (kept | list_logs()).items():
        status = json.loads(read(f"{STATUSES}/{container}/status") or "{}")
        emit("instance", id=container, started_ns=status.get("StartedAt"), finished_ns=status.get("FinishedAt"))
        for line in select_lines(read_log(path)):
            emit("log", id=container, **line)
    emit("end", own_s=round(own_s, 2))


if __name__ == "__main__":
    main()
