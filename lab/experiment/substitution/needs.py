"""Find what a pod needs from its cluster: ConfigMaps, Secrets and other hosts."""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from lab.core.model import JSON
from lab.core.texts import decode_base64
from lab.manifest.selectors import list_texts
from lab.manifest.workloads import Object, get_mapping, list_mappings

REFERENCES = {
    "configMap": "ConfigMap",
    "configMapRef": "ConfigMap",
    "configMapKeyRef": "ConfigMap",
    "secret": "Secret",
    "secretRef": "Secret",
    "secretKeyRef": "Secret",
}
TOKEN_CONFIG_MAP = ("ConfigMap", "kube-root-ca.crt")
"""Every namespace has it, and the API server adds it to each pod that gets a token."""
_NAME = r"([a-z][a-z0-9.-]{0,252})"
_HOST = re.compile(rf"://(?:[^/@\s]*@)?+{_NAME}|\b{_NAME}(?<=\.svc)\b|(?:^|=){_NAME}:\d{{2,5}}$|HOST={_NAME}$")
_VARIABLE = r"(?:\$\{[^{}\s]{1,99}\}|\$\([^()/]{1,99}\)|\$\w+)"
_WORD = re.compile(rf'(?:"{_VARIABLE}"|{_VARIABLE}|[\w.-])+')
"""A name with the variables in it, such as ``db-$i.db``."""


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


def list_settings(container: Object, spec: Object, objects: Mapping[tuple[str, str], Object]) -> Iterator[str]:
    """Yield ``NAME=value`` for a container's variables, and for the ConfigMaps and Secrets that it reads or mounts.

    ``spec`` is that of its pod, and ``objects`` are by kind and name.
    """
    for variable in list_mappings(container, "env"):
        yield f"{variable.get('name')}={variable.get('value', '')}"
    mounted = [mount.get("name") for mount in list_mappings(container, "volumeMounts")]
    volumes = [volume for volume in list_mappings(spec, "volumes") if volume.get("name") in mounted]
    for kind, name, reference in find_references([container, volumes]):
        obj = objects.get((kind, name), {})
        data = get_mapping(obj, "data")
        if kind == "Secret":
            data = {key: (decode_base64(str(value)) or b"").decode(errors="replace") for key, value in data.items()}
        data = {**data, **get_mapping(obj, "stringData")}
        yield from (f"{key}={value}" for key, value in data.items() if reference.get("key") in (None, key))


def join_command(container: Object) -> str:
    """Return the ``command`` and ``args`` of a container as one line."""
    return " ".join([*list_texts(container, "command"), *list_texts(container, "args")])


def find_hosts(containers: list[JSON], config_maps: list[JSON], provided: Collection[str] = ()) -> list[str]:
    """Return what looks like a host name in commands, variables and ConfigMaps, and is not ``provided``."""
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
        templates = [word for word in _WORD.finditer(text) if "$" in word[0]]
        for match in _HOST.finditer(text):
            # Only the group of the alternative that matched is set.
            group = match.lastindex or 0
            if match[group] != "localhost" and match[group] not in provided:
                around = (word[0] for word in templates if word.start() <= match.start(group) < word.end())
                hosts.add(next(around, match[group]))
    return sorted(hosts)
