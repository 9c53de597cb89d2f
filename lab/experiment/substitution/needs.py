"""Find what a pod needs from its cluster: ConfigMaps, Secrets and other hosts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from lab.core.model import JSON

REFERENCES = {
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), "ConfigMap"),
    **dict.fromkeys(("secret", "secretRef", "secretKeyRef"), "Secret"),
}
_NAME = r"([a-z][a-z0-9.-]{0,252})"
_HOST = re.compile(rf"://(?:[^/@\s]*@)?+{_NAME}|\b{_NAME}(?<=\.svc)\b|(?:^|=){_NAME}:\d{{2,5}}$|HOST={_NAME}$")


def find_references(value: Any) -> Iterator[tuple[str, str, JSON]]:
    """Yield the kind and name of the ConfigMaps and Secrets in a part of a pod, and the reference itself."""
    if isinstance(value, dict):
        for key, kind in REFERENCES.items():
            if isinstance(reference := value.get(key), dict):
                yield kind, str(reference.get("name", reference.get("secretName"))), reference
        value = list(value.values())
    for child in value if isinstance(value, list) else ():
        yield from find_references(child)


def find_hosts(containers: list[JSON], config_maps: list[JSON]) -> list[str]:
    """Return what looks like a host name in commands, variables and ConfigMaps."""
    texts = [f"{key}={value}" for obj in config_maps for key, value in (obj.get("data") or {}).items()]
    for container in containers:
        texts += [*container.get("command", ()), *container.get("args", ())]
        texts += [f"{variable['name']}={variable.get('value', '')}" for variable in container.get("env", ())]
    return sorted({"".join(groups) for text in texts for groups in _HOST.findall(text)} - {"localhost"})
