"""``cases.toml`` of an experiment that was made with the first release, in today's form."""

from __future__ import annotations

from typing import Any

_ARTICLE = ("be", "ctl-burstable", "emp-burstable", "ctl-guaranteed", "emp-guaranteed", "plr-burstable")
_EVICTION = ("evict-be", "evict-ctl", "evict-gua-ctl", "evict-emp", "evict-gua-emp")
_STAGES: dict[str, dict[str, tuple[str, ...]]] = {
    "class": {"pods": _ARTICLE},
    "kernel": {"pods": _ARTICLE},
    "quota": {"pods": _ARTICLE},
    "cpu": {"compare": ("cpu-ctl", "cpu-emp"), "neighbour": ("cpu-neighbour",)},
    "eviction": {"pods": _EVICTION},
    "eviction-priority": {"pods": (*_EVICTION, "evict-low"), "objects": ("priority-low",)},
}
"""The pods that the stages of that release looked at: their names stood in its code."""
_HELPERS = ("probe", "critical", "namespace", "quota-namespace", "quota")
"""What the lab brings by itself today."""


def is_earlier(data: dict[str, Any]) -> bool:
    """Only the first release had a table ``[defaults]``."""
    return "defaults" in data


def as_today(data: dict[str, Any]) -> dict[str, Any]:
    """Defaults become part of each case, each stage gets the pods that it had, and helpers stand apart."""
    cases = {name: {**data["defaults"], **case} for name, case in data.get("cases", {}).items()}
    helpers = {name: cases.pop(name) for name in _HELPERS if name in cases}
    stages: dict[str, dict[str, Any]] = {}
    for stage, settings in _STAGES.items():
        there = {key: [name for name in names if name in cases] for key, names in settings.items()}
        if any(there.values()):
            stages[stage] = {key: names for key, names in there.items() if names}
    if "neighbour" in stages.get("cpu", {}):
        stages["cpu"]["neighbour"] = stages["cpu"]["neighbour"][0]
    rest = {key: value for key, value in data.items() if key != "defaults"}
    return {"stages": stages, **rest, "cases": cases, "helpers": helpers}
