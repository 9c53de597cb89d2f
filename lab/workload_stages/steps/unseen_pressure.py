"""Recognize a ``press`` that took only MemAvailable below the threshold. No pod has then survived a shortage."""

from lab.core.formatting import MIB
from lab.core.model import JSON, Raw
from lab.kubernetes.kubelet.pressure import THRESHOLDS, parse_threshold_mib
from lab.parsers.kubelet_log import parse_events
from lab.rules.quantities import parse_memory_bytes
from lab.stages.eviction.crossing import BLOCK_MIB, Available
from lab.stages.eviction.threshold import SIGNAL
from lab.workload_stages.steps.waits import SECONDS

ROUNDS = 2
"""The hog may still have been allocating in the eviction manager's first round."""


class PressTracker:
    """Follows a continuous ``press`` through the steps, until it has a victim or the hog is stopped."""

    def __init__(self) -> None:
        self._target_mib: int | None = None
        self._start_s = 0.0
        self._capacity_bytes = 0
        self._observed_mib: list[int] = []

    def explain(self, step: JSON, files: Raw, end_s: float, kernel_mib: int | None, *, has_victims: bool) -> str:
        """Say why the kubelet has seen no shortage, or return an empty string. Call this for each step in order.

        No record has the start of the hog, which first waits for statistics. It precedes the end of its step by at
        least a fixed time in ``until``. For a step that timed out, ``end_s`` is 0, so that all rounds count.
        """
        if step.get("release") or step.get("press", {}).get("once"):
            self._target_mib = None
        elif "press" in step:
            self._target_mib = parse_memory_bytes(step["press"]["available"]) // MIB
            fixed = SECONDS.fullmatch(step.get("until", ""))
            self._start_s = end_s - int(fixed[1]) if fixed else end_s
            self._observed_mib = []
        if has_victims:
            self._target_mib = None
        if self._target_mib is None or kernel_mib is None or "configz.json" not in files:
            return ""
        for event in parse_events(files.get("evictions.log", ""), marks=[f'signal="{SIGNAL}"']):
            if "capacity" in event.detail and event.time_s > self._start_s:
                self._capacity_bytes = parse_memory_bytes(event.detail["capacity"])
                self._observed_mib.append(parse_memory_bytes(event.detail["available"]) // MIB)
        threshold_mib = parse_threshold_mib(files["configz.json"], THRESHOLDS, self._capacity_bytes)
        if len(self._observed_mib) < ROUNDS or min(self._observed_mib) < threshold_mib:
            return ""
        if self._target_mib >= threshold_mib or kernel_mib > self._target_mib + 2 * BLOCK_MIB:
            return ""
        available = Available(kubelet_mib=self._observed_mib[-1], kernel_mib=kernel_mib)
        return (
            f"`press` did not cross the eviction threshold of {threshold_mib} MiB: {available.describe()}. "
            "Lower `available`, or add `once = true`, which follows the kubelet's figure"
        )
