"""Choose the kubelet's eviction threshold for ``memory.available``, and how far below it to push available memory."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import ParseError, UsageError
from lab.experiment.model import Experiment
from lab.kubernetes.contract import ARTICLE_THRESHOLD, DEFAULT_THRESHOLD
from lab.kubernetes.kubelet.pressure import parse_threshold_bytes
from lab.manifest.workloads import get_mapping
from lab.rules.quantities import parse_memory_bytes

SIGNAL = "memory.available"
EVICTION_STAGES = ("eviction", "eviction-priority")
SHORTAGE_MIB = 200
"""How far below the eviction threshold the stage normally pushes MemAvailable."""
LEAST_MIB = 180
"""The lowest eviction threshold that the stage supports. It is a little less than 5% of the default node's memory."""
LONG_GRACE_S = 240
"""If the grace period of ``evictionSoft`` is at least this many seconds, it is too long to wait for.

The eviction stage then triggers ``evictionHard`` instead, if it can do so safely.
"""
UNITS_S = {"h": 3600, "m": 60, "s": 1}


@dataclass(frozen=True, slots=True, kw_only=True)
class Threshold:
    """An eviction threshold for ``memory.available``. ``setting`` is ``evictionHard`` or ``evictionSoft``.

    ``mib`` is 0 if no threshold is set. With a soft threshold, the kubelet evicts after ``grace_s``, and gives a pod up
    to ``pod_grace_s`` to stop.
    """

    setting: str
    mib: int
    grace_s: float = 0
    pod_grace_s: int = 0

    @property
    def target_mib(self) -> int:
        """The stage fills the node until at most this much memory is available: 200 MiB less than the threshold.

        For a threshold under 400 MiB, the value is half of the threshold.
        """
        return max(self.mib - SHORTAGE_MIB, self.mib // 2)

    def explain_unreachable(self) -> str:
        """Return why the stage cannot cross this threshold, or an empty string if it can."""
        if self.mib >= LEAST_MIB:
            return ""
        if not self.mib:
            return (
                f"[kubelet] sets no eviction threshold for {SIGNAL}, so the eviction stages have none to cross: "
                f'set one in evictionHard, such as "{SIGNAL}" = "2Gi"'
            )
        return (
            f"{self.setting} evicts below {self.mib} MiB available, where the kernel's OOM killer can act before "
            f"the kubelet. The eviction stages need a threshold of at least {LEAST_MIB}Mi. To keep yours, apply the "
            "pods in a step, add this step to cases.toml, and read `steps.pressure.evicted` in the claim:\n"
            "  [[steps]]\n"
            '  name = "pressure"\n'
            f'  press = {{ available = "{self.mib * 4 // 5}Mi", once = true }}\n'
            '  until = "60 s"'
        )


def build_kubelet_settings(experiment: Experiment, stages: Collection[str]) -> dict[str, Any]:
    """Return the experiment's ``[kubelet]`` table, with the lab's ``evictionHard`` unless the table has its own.

    The threshold is the kubelet's default of 100Mi. It is the article's 2Gi if the lab is to cause evictions: a step
    has ``press``, or an eviction stage is named in ``[stages]`` or in ``stages``, which come from claims and flags.
    """
    has_eviction_stage = any(name in stages or name in experiment.stages for name in EVICTION_STAGES)
    has_press = any(step.press for step in experiment.steps)
    threshold = ARTICLE_THRESHOLD if has_eviction_stage or has_press else DEFAULT_THRESHOLD
    return {"evictionHard": {SIGNAL: threshold}, **experiment.kubelet}


def select_threshold(config: Mapping[str, Any], capacity_mib: int) -> Threshold:
    """Return the eviction threshold that the stage aims to cross: ``evictionHard`` or ``evictionSoft``.

    This is normally the higher of the two in ``config``, the kubelet configuration. If the soft threshold has a long
    grace period, the stage prefers the hard threshold, unless that is so low that the OOM killer could act first.
    """
    hard = Threshold(setting="evictionHard", mib=_read_mib(config, "evictionHard", capacity_mib))
    soft_mib = _read_mib(config, "evictionSoft", capacity_mib)
    grace = get_mapping(config, "evictionSoftGracePeriod").get(SIGNAL, "")
    grace_s = _parse_seconds(str(grace))
    if soft_mib <= hard.mib or (grace_s >= LONG_GRACE_S and hard.mib >= LEAST_MIB):
        return hard
    pod_grace = config.get("evictionMaxPodGracePeriod")
    pod_grace_s = max(0, pod_grace) if isinstance(pod_grace, int) else 0
    return Threshold(setting="evictionSoft", mib=soft_mib, grace_s=grace_s, pod_grace_s=pod_grace_s)


def compute_reserved_mib(config: Mapping[str, Any]) -> int:
    """Return the memory of ``kubeReserved`` plus ``systemReserved`` in MiB, or 0 if allocatable is not enforced.

    If it is enforced, the kubelet applies its eviction threshold to the allocatable memory as well as to the whole
    node. The node then needs room for this reservation, the threshold and the pods.
    """
    if config.get("enforceNodeAllocatable") in ([], ["none"]):
        return 0
    amounts = [get_mapping(config, name).get("memory", 0) for name in ("kubeReserved", "systemReserved")]
    try:
        return sum(parse_memory_bytes(str(amount)) for amount in amounts) // MIB
    except ParseError as error:
        raise UsageError(f"the reserved memory under [kubelet] is {error}") from error


def _read_mib(config: Mapping[str, Any], setting: str, capacity_mib: int) -> int:
    text = str(get_mapping(config, setting).get(SIGNAL, 0))
    try:
        return parse_threshold_bytes(text, capacity_mib * MIB) // MIB
    except ParseError as error:
        raise UsageError(f"kubelet.{setting}: {SIGNAL} is {text!r}; use a quantity or a percentage") from error


def _parse_seconds(duration: str) -> float:
    """Return the seconds in a duration: 90 for ``1m30s``. Units below a second and invalid text are ignored."""
    parts = re.findall(r"(\d*\.?\d+)([hms])(?!s)", duration)
    return sum(float(number) * UNITS_S[unit] for number, unit in parts)
