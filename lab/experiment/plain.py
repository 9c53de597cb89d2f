"""Adapt plain manifests to a lab node: keep the resources, and replace images and commands."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from typing import Any

import yaml

from lab.core.model import UsageError
from lab.experiment.cases import Case
from lab.experiment.loads import build_command, build_init_command
from lab.experiment.schema import NAMESPACE, Load

NODE = "node"


def render_pod(case: Case, spec: Mapping[str, Any], command: list[str], objects: Container[str]) -> str:
    """Render a pod whose first container runs ``command``. Only resource claims defined in ``objects`` are kept."""
    name = case.name
    claims = [
        claim
        for claim in spec.get("resourceClaims") or ()
        if claim.get("resourceClaimTemplateName", claim.get("resourceClaimName")) in objects
    ]
    claimed = [claim["name"] for claim in claims]
    pod = {
        **{key: spec[key] for key in ("priorityClassName",) if key in spec},
        **_filter_resources(spec, claimed),
        **({"resourceClaims": claims} if claims else {}),
        **({"nodeName": NODE} if case.bound else {}),
        "restartPolicy": _choose_restart_policy(case, spec),
        "hostNetwork": True,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 0,
        "containers": [
            _build_container(container, build_command(case.get_load(container["name"])) if index else command, claimed)
            for index, container in enumerate(spec["containers"])
        ],
    }
    if spec.get("initContainers"):
        pod["initContainers"] = [
            _build_container(container, _choose_init_command(case, container), claimed)
            for container in spec["initContainers"]
        ]
    documents: list[dict[str, Any]] = []
    if not case.scheduled:
        pod["schedulerName"] = "nobody"
    elif spec.get("overhead"):
        # The API server accepts an overhead only from a RuntimeClass.
        pod |= {"runtimeClassName": f"lab-{name}", "overhead": spec["overhead"]}
        runtime = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": f"lab-{name}"}}
        documents.append({**runtime, "handler": "runc", "overhead": {"podFixed": spec["overhead"]}})
    metadata = {"name": name, "namespace": case.namespace, "labels": {"lab": "pod"}}
    documents.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod})
    return yaml.safe_dump_all(documents, sort_keys=False)


def render_objects(documents: Iterable[dict[str, Any]]) -> str:
    """Render objects in the lab's namespace, except those in ``kube-*``. Cluster-scoped kinds ignore the namespace."""

    def set_namespace(document: dict[str, Any]) -> dict[str, Any]:
        original = str(document["metadata"].get("namespace"))
        namespace = original if original.startswith("kube-") else NAMESPACE
        return {**document, "metadata": {**document["metadata"], "namespace": namespace}}

    return yaml.safe_dump_all(map(set_namespace, documents), sort_keys=False)


def _choose_restart_policy(case: Case, spec: Mapping[str, Any]) -> str:
    """Keep the policy of a pod whose containers may terminate. Otherwise, restart only those with ``lives_s``."""
    if (case.load is not None or case.lives_s or case.memory_mib) and "restartPolicy" in spec:
        return str(spec["restartPolicy"])
    return "Always" if any(case.get_load(container["name"]).lives_s for container in spec["containers"]) else "Never"


def _choose_init_command(case: Case, container: Mapping[str, Any]) -> list[str]:
    load = case.get_load(container["name"])
    if container.get("restartPolicy") == "Always":
        return build_command(load)
    if load != Load() and not load.lives_s:
        raise UsageError(f"cases.{case.name}.load.{container['name']}: an init container must exit; add lives_s")
    return build_init_command(load)


def _build_container(container: Mapping[str, Any], command: list[str], claimed: Container[str]) -> dict[str, Any]:
    kept = {key: container[key] for key in ("restartPolicy",) if key in container}
    image = {"image": "lab.local/busybox:1", "imagePullPolicy": "Never", "command": list(command)}
    return {"name": container["name"], **image, **kept, **_filter_resources(container, claimed)}


def _filter_resources(owner: Mapping[str, Any], claimed: Container[str]) -> dict[str, Any]:
    """Return ``resources`` without those that a lab node lacks, such as GPUs."""
    if owner.get("resources") is None:
        return {}
    kept: dict[str, Any] = {
        kind: {name: quantity for name, quantity in (quantities or {}).items() if name in ("cpu", "memory")}
        for kind, quantities in owner["resources"].items()
        if kind in ("requests", "limits")
    }
    if claims := [claim for claim in owner["resources"].get("claims") or () if claim.get("name") in claimed]:
        kept["claims"] = claims
    return {"resources": kept}
