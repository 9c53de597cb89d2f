"""Refuses input that would give a real image access to the node, and through it to this machine."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from lab.core.model import JSON, UsageError
from lab.experiment import HELPERS, Experiment
from lab.experiment.cases import Case, decode_case
from lab.manifest.workloads import get_mapping

CAPABILITIES = {
    # The Baseline Pod Security Standard.
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
    # containerd grants the first by default. The others concern resources, not access.
    "NET_RAW", "IPC_LOCK", "SYS_NICE", "SYS_RESOURCE",
}  # fmt: skip
KINDS = (
    "ConfigMap", "LimitRange", "Namespace", "PersistentVolumeClaim", "PriorityClass", "ResourceQuota", "RuntimeClass",
    "Secret", "Service", "ServiceAccount",
)  # fmt: skip
"""Other kinds could grant permissions, mutate a pod after this check, or make the API server call a URL."""


def validate(experiment: Experiment) -> None:
    """Raise UsageError with every case that cannot be isolated, if the experiment uses real images."""
    if not experiment.node.real_images:
        return
    errors = []
    for name, case in experiment.cases.items():
        is_built_in = name in HELPERS and case == decode_case(name, HELPERS[name])
        if is_built_in and not (experiment.folder / "manifests" / case.template).exists():
            continue
        if problem := _find_problem(name, case):
            errors.append(f"{problem}, or run without real images")
    if errors:
        raise UsageError("\n".join(dict.fromkeys(errors)))


def _find_problem(name: str, case: Case) -> str:
    for obj in case.objects:
        if obj.get("kind") not in KINDS:
            return f"{obj.get('kind')} {name} could undo the isolation of real images: remove it"
    if case.objects:
        return ""
    if not case.spec:
        return f"case {name} uses the template {case.template}, which cannot be isolated: replace it with a manifest"
    if fields := ", ".join(dict.fromkeys([*find_node_access(case.spec), *["static = true"] * case.static])):
        return f"{case.origin} would give a real image access to the node: remove {fields}"
    return ""


def find_node_access(spec: JSON) -> Iterator[str]:
    """Yield the settings that let a pod reach the node. Malformed fields are left to the API server."""
    yield from (key for key in ("hostNetwork", "hostPID", "hostIPC") if spec.get(key))
    for volume in _get_list(spec, "volumes"):
        if isinstance(volume, dict) and volume.get("hostPath") is not None:
            yield f"hostPath volume {volume.get('name')}"
    for container in (*_get_list(spec, "containers"), *_get_list(spec, "initContainers")):
        context = get_mapping(container, "securityContext")
        if context.get("privileged"):
            yield "privileged"
        if context.get("procMount") == "Unmasked":
            yield "procMount"
        for capability in _get_list(get_mapping(context, "capabilities"), "add"):
            if str(capability).upper().removeprefix("CAP_") not in CAPABILITIES:
                yield f"capability {capability}"
        # The kubelet connects from the node, outside the pods' firewall.
        handlers = {key: get_mapping(container, key) for key in ("startupProbe", "livenessProbe", "readinessProbe")}
        handlers |= {key: get_mapping(get_mapping(container, "lifecycle"), key) for key in ("postStart", "preStop")}
        for key, handler in handlers.items():
            for action in ("httpGet", "tcpSocket"):
                if get_mapping(handler, action).get("host"):
                    yield f"{key}.{action}.host"


def _get_list(owner: Mapping[str, Any], key: str) -> list[Any]:
    value = owner.get(key)
    return value if isinstance(value, list) else []
