"""Find what a pod needs from its cluster: ConfigMaps, Secrets and other hosts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from lab.core.model import JSON

REFERENCES = {
    "configMap": "ConfigMap",
    "configMapRef": "ConfigMap",
    "configMapKeyRef": "ConfigMap",
    "secret": "Secret",
    "secretRef": "Secret",
    "secretKeyRef": "Secret",
}
_NAME = r"([a-z][a-z0-9.-]{0,252})"
_HOST = re.compile(rf"://(?:[^/@\s]*@)?+{_NAME}|\b{_NAME}(?<=\.svc)\b|(?:^|=){_NAME}:\d{{2,5}}$|HOST={_NAME}$")


def find_references(value: Any) -> Iterator[tuple[str, str, JSON]]:
    """Yield the kind and name of the ConfigMaps and Secrets in a part of a pod, and the reference itself."""
    if isinstance(value, dict):
        for key, kind in REFERENCES.items():
            reference = value.get(key)
            if isinstance(reference, dict):
                yield kind, str(get_referenced_name(reference)), reference
        yield from find_references(list(value.values()))
    elif isinstance(value, list):
        for child in value:
            yield from find_references(child)


def get_referenced_name(reference: JSON) -> Any:
    """Return the name of the ConfigMap or Secret. A Secret volume has its own key for it."""
    return reference.get("name", reference.get("secretName"))


def find_hosts(containers: list[JSON], config_maps: list[JSON]) -> list[str]:
    """Return what looks like a host name in commands, variables and ConfigMaps."""
    texts = []
    for config_map in config_maps:
        data = config_map.get("data") or {}
        texts += [f"{key}={value}" for key, value in data.items()]
    for container in containers:
        texts += [*container.get("command", ()), *container.get("args", ())]
        for variable in container.get("env", ()):
            name = variable["name"]
            value = variable.get("value", "")
            texts.append(f"{name}={value}")
    hosts = set()
    for text in texts:
        for groups in _HOST.findall(text):
            # Only the group of the alternative that matched is not empty.
            hosts.add("".join(groups))
    return sorted(hosts - {"localhost"})
