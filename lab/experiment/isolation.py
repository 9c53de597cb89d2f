"""Refuses input that would give a real image access to the node and this machine, and lists what is not checked."""

from collections.abc import Iterator, Mapping
from typing import Any

from lab.core.model import JSON, UsageError
from lab.experiment.cases import HELPERS, Case, decode_case
from lab.experiment.model import Experiment
from lab.manifest.workloads import get_mapping, list_containers, list_mappings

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
        if is_built_in and not experiment.overrides(case.template):
            continue
        if problem := find_problem(name, case):
            errors.append(f"{problem}, or run without real images")
    if errors:
        raise UsageError("\n".join(dict.fromkeys(errors)))


def list_unchecked_settings(experiment: Experiment, *, with_steps: bool) -> list[str]:
    """Describe the parts of ``cases.toml``, other than commands, that could undo the isolation of real images.

    Values are left out, because a patch may write a Secret.
    """
    if not experiment.node.real_images:
        return []
    lines = []
    if experiment.kubelet:
        lines.append(f"[kubelet]: {', '.join(experiment.kubelet)}")
    if parameters := experiment.node.kernel_parameters:
        lines.append(f"[node] kernel_parameters: {', '.join(parameters)}")
    steps = experiment.steps if with_steps else ()
    for step in steps:
        if step.kubelet:
            lines.append(f"step {step.name}: kubelet settings {', '.join(step.kubelet)}")
        if step.patch:
            target = step.patch.object or f"pod/{step.patch.pod}"
            lines.append(f"step {step.name}: a patch of {target}")
    return lines


def find_problem(name: str, case: Case) -> str:
    for obj in case.objects:
        if obj.get("kind") not in KINDS:
            return f"{obj.get('kind')} {name} could undo the isolation of real images: remove it"
    if case.objects:
        return ""
    if not case.spec:
        return f"case {name} uses the template {case.template}, which cannot be isolated: replace it with a manifest"
    settings = list(find_node_access(case.spec))
    if case.static:
        settings.append("static = true")
    if settings:
        names = ", ".join(dict.fromkeys(settings))
        return f"{case.origin} would give a real image access to the node: remove {names}"
    return ""


def find_node_access(spec: JSON) -> Iterator[str]:
    """Yield the settings that let a pod reach the node. Malformed fields are left to the API server."""
    for key in ("hostNetwork", "hostPID", "hostIPC"):
        if spec.get(key):
            yield key
    for volume in list_mappings(spec, "volumes"):
        if volume.get("hostPath") is not None:
            yield f"hostPath volume {volume.get('name')}"
    for container in list_containers(spec, init_last=True):
        yield from _find_privileges(get_mapping(container, "securityContext"))
        yield from _find_handler_hosts(container)


def _find_privileges(context: Mapping[str, Any]) -> Iterator[str]:
    if context.get("privileged"):
        yield "privileged"
    if context.get("procMount") == "Unmasked":
        yield "procMount"
    added = get_mapping(context, "capabilities").get("add")
    if not isinstance(added, list):
        return
    for capability in added:
        name = str(capability).upper().removeprefix("CAP_")
        if name not in CAPABILITIES:
            yield f"capability {capability}"


def _find_handler_hosts(container: JSON) -> Iterator[str]:
    """The kubelet connects from the node, outside the pods' firewall."""
    handlers = {}
    for key in ("startupProbe", "livenessProbe", "readinessProbe"):
        handlers[key] = get_mapping(container, key)
    lifecycle = get_mapping(container, "lifecycle")
    for key in ("postStart", "preStop"):
        handlers[key] = get_mapping(lifecycle, key)
    for key, handler in handlers.items():
        for action in ("httpGet", "tcpSocket"):
            if get_mapping(handler, action).get("host"):
                yield f"{key}.{action}.host"
