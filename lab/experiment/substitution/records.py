"""Write and read the part of a stored record that says which substitutions applied to a pod."""

from collections.abc import Iterable
from dataclasses import asdict

from lab.core.model import JSON
from lab.experiment.substitution.draft import Substituted
from lab.experiment.substitution.edited import SubstitutionEffect

_OLD_TITLES = {
    "running state": "running-state",
    "missing image": "missing-image",
    "ServiceAccount": "service-account",
    "PriorityClass": "priority-class",
    "RuntimeClass": "runtime-class",
    "image and command": "image-and-command",
    "defaults": "defaults",
    "restart policy": "restart-policy",
    "probes and hooks": "probes-and-hooks",
    "variables": "variables",
    "volumes": "volumes",
    "network": "network",
    "user": "user",
    "page cache": "page-cache",
    "security profiles": "security-profiles",
    "placement": "placement",
    "devices": "devices",
    "device quota": "device-quota",
    "runtime handler": "runtime-handler",
    "persistent volumes": "persistent-volumes",
    "missing objects": "missing-objects",
    "Services and DNS": "hosts",
    "image pull": "image-pull",
    "API token": "api-token",
}
"""The IDs for the titles that releases up to 0.4.0 stored. It describes existing files, so it never changes."""


def format_record(pod: Substituted) -> JSON:
    """Return the sentences, which are only shown, and the effects by ID, from which warnings are derived."""
    effects = {row_id: asdict(effect) for row_id, effect in pod.effects.items()}
    return {"substitutions": pod.describe(), "effects": effects}


def read_effects(record: JSON) -> dict[str, SubstitutionEffect]:
    """Return the effects by ID. Raise LookupError, TypeError or AttributeError if the record is malformed."""
    if "effects" not in record:
        return _convert_old_lines(record["substitutions"])
    effects = {}
    for row_id, effect in record["effects"].items():
        effects[row_id] = SubstitutionEffect(names=tuple(effect["names"]), containers=tuple(effect["containers"]))
    return effects


def _convert_old_lines(lines: Iterable[str]) -> dict[str, SubstitutionEffect]:
    """Read lines such as ``placement (nodeSelector, affinity): removed``, which name no containers."""
    effects = {}
    for line in lines:
        heading, _, _ = line.partition(": ")
        title, _, listed = heading.removesuffix(")").partition(" (")
        if title in _OLD_TITLES:
            names = listed.split(", ") if listed else []
            effects[_OLD_TITLES[title]] = SubstitutionEffect(names=tuple(names), containers=None)
    return effects
