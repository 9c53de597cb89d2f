"""The journal of the fake node. Its markers show which part of it a saved file covers."""

import re

from tests.stages.requests.clock import Clock

KERNEL = "kernel"
KUBELET = "kubelet"
START_UNIX = 1_800_000_000
KLOG = "I0115 08:00:00.000000 1"
MARKED_LINES = {
    "kernel": (KERNEL, "marker"),
    "eviction": (KUBELET, f'{KLOG} eviction_manager.go:1] "Marker"'),
    "lifecycle": (KUBELET, f'{KLOG} kubelet.go:1] "SyncLoop DELETE"'),
    "other kubelet": (KUBELET, f'{KLOG} kubelet.go:1] "Marker"'),
}
"""The source and text of one line of each kind that the lab's filters tell apart."""
MARKER = re.compile(r'kind="([^"]+)" moment="([^"]+)"')


class Journal:
    """A cursor is the index of an entry."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._entries: list[tuple[str, str]] = []
        self.write("systemd", "Startup finished")

    def write(self, source: str, text: str) -> None:
        # The lab takes equal lines for an overlap, so each entry has its own process ID.
        pid = len(self._entries)
        line = f"{START_UNIX + self._clock.now_s:.6f} node {source}[{pid}]: {text}\n"
        self._entries.append((source, line))

    def mark(self, cause: str) -> None:
        """Write a line of every kind, for something that the lab did just now."""
        for kind, (source, text) in MARKED_LINES.items():
            self.write(source, f'{text} kind="{kind}" moment="{cause} at {self._clock.now_s:.1f} s"')

    def read_end(self) -> str:
        _, line = self._entries[-1]
        return f"{line}-- cursor: {len(self._entries) - 1}\n"

    def read_from(self, cursor: str, source: str) -> str:
        entries = self._entries[int(cursor) :]
        return "".join(line for origin, line in entries if origin == source)


def describe_coverage(text: str) -> str:
    """Say which part of the journal a text has; return an empty string if it has none."""
    markers = MARKER.findall(text)
    if not markers:
        return ""
    kinds = ", ".join(sorted({kind for kind, _ in markers}))
    moments = [moment for _, moment in markers]
    return f"{kinds} lines from [{moments[0]}] to [{moments[-1]}]"
