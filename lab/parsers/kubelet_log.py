"""Parse the eviction manager's events and those of container lifecycles from ``journalctl -o short-unix`` output."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.model import ParseError

EVICTION_PREFIX = "Eviction manager: "
RANKING = EVICTION_PREFIX + "pods ranked for eviction"
# Log message: (event kind, required key).
MESSAGES = {
    "Evicting pod": ("evicting", "pod"),
    EVICTION_PREFIX + "attempting to reclaim": ("reclaim", "resourceName"),
    RANKING: ("ranked", "pods"),
    EVICTION_PREFIX + "pod is evicted successfully": ("evicted", "pod"),
    EVICTION_PREFIX + "pod failed to evict": ("failed", "pod"),
    EVICTION_PREFIX + "cannot evict a critical pod": ("critical_refused", "pod"),
    EVICTION_PREFIX + "pods successfully cleaned up": ("cleaned_up", "pods"),
    EVICTION_PREFIX + "threshold observed resource": ("observation", "available"),
    EVICTION_PREFIX.strip(): ("observation", "available"),
    "SyncLoop DELETE": ("deleted", "pods"),
    "Killing container with a grace period": ("signalled", "containerID"),
    "PreStop hook not completed in grace period": ("hook_overran", "containerID"),
    "Container exited normally": ("exited", "containerID"),
    "Generic (PLEG): container finished": ("finished", "exitCode"),
}
MARKS = ("eviction_manager.go:", '"Eviction manager:')
LIFECYCLE_MARKS = ('"SyncLoop DELETE"', '"Container exited normally"', '"Generic (PLEG): container finished"')
STOP_MARKS = ('"Killing container with a grace period"', '"PreStop hook not completed in grace period"')
_ROUND_START = "synchronize housekeeping"
STORAGE_CHECK_PATTERN = f"{EVICTION_PREFIX}({_ROUND_START}|no resources are starved|attempting to reclaim)"
"""A round of the eviction manager logs one of the last two after it has evicted no pod for its disk usage."""
PRESSURE_CONDITIONS = frozenset({"MemoryPressure", "DiskPressure", "PIDPressure"})
VALUE = r'"(?:[^"\\]|\\.)*"|\[[^]]*\]|[^\s"\[]+'
KLOG = r"[IWEF]\d{4} [\d:.]+ +\d+ \S+:\d+\] "
LOGRUS = r'time="[^"]+" level=\w+ msg='
"""k3s can pass its components a logger that writes this format (pkg/util/logger)."""
LINE = re.compile(
    rf"(?P<time>\d{{10}}\.\d{{6}}) \S+ \S+: (?:{KLOG}|{LOGRUS})"
    rf'"(?P<message>(?:[^"\\]|\\.)*)"(?P<pairs>(?: [\w.]+=(?:{VALUE}))*)\s*'
)
PAIR = re.compile(rf" ([\w.]+)=({VALUE})")
POD_NAME = re.compile(r"[a-z0-9.-]+/[a-z0-9.-]+")


@dataclass(frozen=True, slots=True, kw_only=True)
class EvictionEvent:
    """An eviction manager log line. ``pods`` are ``namespace/name``; in a ranking, the next to be evicted is first."""

    time_s: float
    kind: str
    pods: tuple[str, ...]
    detail: Mapping[str, str]
    line: int


def select_lines(log: str, marks: Sequence[str]) -> str:
    """Return the lines with any of the marks, except the indented frames of a goroutine dump."""
    selected = []
    for line in log.splitlines(keepends=True):
        is_frame = "]: \t" in line
        if not is_frame and any(mark in line for mark in marks):
            selected.append(line)
    return "".join(selected)


def find_storage_check_s(log: str, end_s: float) -> float:
    """Return the start of the last round that had checked all pods' disk usage by ``end_s``, or 0 without one."""
    lines = re.findall(rf"^(\d+\.\d+) .*{STORAGE_CHECK_PATTERN}", log, re.MULTILINE)
    starts = [float(time) for time, message in lines if message == _ROUND_START]
    ends = [float(time) for time, message in lines if message != _ROUND_START and float(time) <= end_s]
    return max((start_s for start_s in starts if start_s < max(ends, default=0)), default=0)


def find_pressure_s(log: str) -> dict[str, float]:
    """Return the last round in which the eviction manager reported each pressure condition."""
    lines = re.findall(rf"^(\d+\.\d+) .*{EVICTION_PREFIX}node conditions(.*)", log, re.MULTILINE)
    return {name: float(time) for time, text in lines for name in PRESSURE_CONDITIONS if name in text}


def parse_events(text: str, marks: Sequence[str] = MARKS) -> list[EvictionEvent]:
    """Return the events in log order. Raise ParseError for a truncated event, which could give a wrong ranking."""
    events = []
    for number, line in enumerate(text.splitlines(), start=1):
        if not any(mark in line for mark in marks):
            continue
        match = LINE.fullmatch(line)
        if match is None:
            raise ParseError("truncated kubelet log line", line)
        if match["message"] not in MESSAGES:
            continue
        kind, required = MESSAGES[match["message"]]
        detail = {key: value.strip('"') for key, value in PAIR.findall(match["pairs"])}
        if required not in detail:
            raise ParseError(f"kubelet log line without {required}", line)
        pod_text = detail.get("pod", "") + detail.get("pods", "")
        pods = tuple(POD_NAME.findall(pod_text))
        if required in ("pod", "pods") and not pods:
            raise ParseError("kubelet log line without a pod name", line)
        time_s = float(match["time"])
        events.append(EvictionEvent(time_s=time_s, kind=kind, pods=pods, detail=detail, line=number))
    return events
