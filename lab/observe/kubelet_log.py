"""What the kubelet's eviction manager did, from its log as ``journalctl -o short-unix`` gives it. Pure.

The messages are those of ``pkg/kubelet/eviction/eviction_manager.go`` and ``helpers.go`` next to it. Other lines are
skipped; a line of the eviction manager that is not whole raises ParseError, so that no order is read from a part.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from lab.core.model import ParseError

PREFIX = "Eviction manager: "
# Message to kind, and the key that the line is not whole without.
MESSAGES = {
    "Evicting pod": ("evicting", "pod"),
    PREFIX + "attempting to reclaim": ("reclaim", "resourceName"),
    PREFIX + "pods ranked for eviction": ("ranked", "pods"),
    PREFIX + "pod is evicted successfully": ("evicted", "pod"),
    PREFIX + "pod failed to evict": ("failed", "pod"),
    PREFIX + "cannot evict a critical pod": ("critical_refused", "pod"),
    PREFIX + "pods successfully cleaned up": ("cleaned_up", "pods"),
    PREFIX + "threshold observed resource": ("observation", "available"),
    PREFIX.strip(): ("observation", "available"),
}
MARKS = ("eviction_manager.go:", '"Eviction manager:')
VALUE = r'"(?:[^"\\]|\\.)*"|\[[^]]*\]|[^\s"\[]+'
LINE = re.compile(
    r"(?P<time>\d{10}\.\d{6}) \S+ \S+: [IWEF]\d{4} [\d:.]+ +\d+ \S+:\d+\] "
    rf'"(?P<message>(?:[^"\\]|\\.)*)"(?P<pairs>(?: [\w.]+=(?:{VALUE}))*)\s*'
)
PAIR = re.compile(rf" ([\w.]+)=({VALUE})")


@dataclass(frozen=True, slots=True, kw_only=True)
class EvictionEvent:
    """One line of the eviction manager: ``pods`` as ``namespace/name``, in a ranking the next victim first."""

    time_s: float
    kind: str
    pods: tuple[str, ...]
    detail: Mapping[str, str]
    line: int


def parse_events(text: str) -> list[EvictionEvent]:
    """The events of a log, in its order."""
    events = []
    for number, line in enumerate(text.splitlines(), start=1):
        if not any(mark in line for mark in MARKS):
            continue
        match = LINE.fullmatch(line)
        if match is None:
            raise ParseError("a line of the eviction manager that is not whole", line)
        kind, needed = MESSAGES.get(match["message"], ("", ""))
        if not kind:
            continue
        detail = {key: value.strip('"') for key, value in PAIR.findall(match["pairs"])}
        if needed not in detail:
            raise ParseError(f"a line of the eviction manager without {needed}", line)
        pods = tuple(re.findall(r"[a-z0-9.-]+/[a-z0-9.-]+", detail.get("pod", "") + detail.get("pods", "")))
        if needed in ("pod", "pods") and not pods:
            raise ParseError("a line of the eviction manager that names no pod", line)
        events.append(EvictionEvent(time_s=float(match["time"]), kind=kind, pods=pods, detail=detail, line=number))
    return events
