"""Print the logs of the containers that have run since "reset", even if their pods are gone. "keep" prints nothing.

The kubelet removes the logs of a deleted pod, so every call keeps a hard link to each log file that exists.
Lines: an "instance" for the last two instances of every container, each followed by its "log" lines.
"""

from __future__ import annotations

import glob
import os
import shutil
import sys
from contextlib import suppress

from labnode import emit
from pod_watch import read_log, select_lines

LOGS = "/var/log/pods"
KEPT = "/var/log/lab-pods"
INSTANCES = 2


def keep_logs() -> None:
    """Link the files NAMESPACE_POD_UID/CONTAINER/RESTARTS.log of the lab's namespace."""
    for path in glob.glob(f"{LOGS}/lab_*/*/*.log"):
        link = KEPT + path.removeprefix(LOGS)
        os.makedirs(os.path.dirname(link), exist_ok=True)
        # After a rotation the name belongs to another file. The kubelet may also remove it at any time.
        with suppress(FileNotFoundError):
            if not os.path.exists(link) or not os.path.samefile(path, link):
                os.link(path, f"{link}.new")
                os.replace(f"{link}.new", link)


def print_container(folder: str) -> None:
    """Print the newest instances of a container."""
    pod_folder, container = folder.split("/")[-2:]
    uid = pod_folder.rpartition("_")[2]
    numbers = sorted(int(name.removesuffix(".log")) for name in os.listdir(folder))
    for number in numbers[-INSTANCES:]:
        link = f"{folder}/{number}.log"
        original = LOGS + link.removeprefix(KEPT)
        emit("instance", uid=uid, container=container, restarts=number)
        # Only the original has its rotated files next to it.
        for line in select_lines(read_log(original if os.path.exists(original) else link)):
            emit("log", **line)


def main(mode: str) -> None:
    """Run in the mode "reset", "keep" or "print"."""
    if mode == "reset":
        shutil.rmtree(KEPT, ignore_errors=True)
        return
    keep_logs()
    if mode == "print":
        emit("start", program="pod-logs", version=1)
        for folder in sorted(glob.glob(f"{KEPT}/*/*")):
            print_container(folder)
        emit("end")


if __name__ == "__main__":
    main(sys.argv[1])
