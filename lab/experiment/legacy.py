"""Convert a ``cases.toml`` of the first release, which is recognized by its ``[defaults]`` table."""

from __future__ import annotations

from lab.core.model import JSON
from lab.experiment.decode import decode
from lab.experiment.schema import TemplateCase

_ARTICLE = ("be", "ctl-burstable", "emp-burstable", "ctl-guaranteed", "emp-guaranteed", "plr-burstable")
_EVICTION = ("evict-be", "evict-ctl", "evict-gua-ctl", "evict-emp", "evict-gua-emp")
_STAGES: dict[str, dict[str, tuple[str, ...]]] = {
    "class": {"pods": _ARTICLE},
    "kernel": {"pods": _ARTICLE},
    "quota": {"pods": _ARTICLE},
    "cpu": {"compare": ("cpu-ctl", "cpu-emp")},
    "eviction": {"pods": _EVICTION},
    "eviction-priority": {"pods": (*_EVICTION, "evict-low"), "objects": ("priority-low",)},
}
"""The pod names that were hard-coded in that release."""
_HELPERS = ("probe", "critical", "namespace", "quota-namespace", "quota")


def convert(data: JSON) -> tuple[JSON, dict[str, JSON]]:
    """Return the data in the current schema, and the built-in cases that it overrides."""
    if "defaults" not in data:
        return data, {}
    variables = decode(data["defaults"], JSON, "defaults")
    defaults = {key: value for key, value in variables.items() if key in TemplateCase.__struct_fields__}
    cases = {name: defaults | case for name, case in decode(data.get("cases", {}), dict[str, JSON], "cases").items()}
    helpers = {name: cases.pop(name) for name in _HELPERS if name in cases}
    stages: dict[str, JSON] = {"cpu": {"neighbour": "cpu-neighbour"}} if "cpu-neighbour" in cases else {}
    for stage, settings in _STAGES.items():
        for key, names in settings.items():
            if present := [name for name in names if name in cases]:
                stages.setdefault(stage, {})[key] = present
    rest = {key: value for key, value in data.items() if key != "defaults"}
    return {"stages": stages, **rest, "cases": cases}, helpers
