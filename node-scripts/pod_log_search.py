"""Print the lines of the containers' whole logs that match a regular expression. Run it after pod_watch.py has ended.

Lines: a "log" for each of the last different matches of every container.
"""

from __future__ import annotations

import glob
import os
import re
import sys
from collections.abc import Iterable

from labnode import emit
from pod_watch import KEPT, MAX_LINE, list_logs, read_log

MOST_MATCHES = 20


def search(entries: Iterable[bytes], pattern: re.Pattern[bytes]) -> list[str]:
    """Return the last different lines of a CRI log that match, the newest last."""
    matches: dict[bytes, None] = {}
    for entry in filter(pattern.search, entries):
        text = entry.split(b" ", 3)[-1].rstrip(b"\n")
        matches.pop(text, None)
        matches[text] = None
    return [text.decode(errors="replace")[:MAX_LINE] for text in list(matches)[-MOST_MATCHES:]]


def main(pattern: str) -> None:
    emit("start", program="pod-log-search", version=1)
    kept = {os.path.basename(link): link for link in sorted(glob.glob(f"{KEPT}/*"))}
    for container, path in (kept | list_logs()).items():
        for text in search(read_log(path), re.compile(pattern.encode())):
            emit("log", id=container, text=text)
    emit("end")


if __name__ == "__main__":
    main(sys.argv[1])
