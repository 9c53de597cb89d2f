"""Plain manifests made ready for a throw-away node: resources as written, the lab's own image and commands."""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Any

import yaml

from lab.core.model import UsageError
from lab.experiment.cases import NAMESPACE
from lab.experiment.loads import command, init_command

# What the lab calls every node.
NODE = "node"


def pod_manifest(parameters: Mapping[str, Any], objects: Container[str]) -> str:
    """A pod with resources, overhead and containers as they were written.

    ``command`` among the parameters is that of the first container. ``objects``: names of the experiment's other
    manifests; a claim for a device is kept when its own is among them.
    """
    spec, name, loads = parameters["spec"], parameters["name"], parameters.get("load", {})
    claims = [
        claim
        for claim in spec.get("resourceClaims") or ()
        if claim.get("resourceClaimTemplateName", claim.get("resourceClaimName")) in objects
    ]
    claimed = [claim["name"] for claim in claims]
    pod = {
        **{key: spec[key] for key in ("priorityClassName",) if key in spec},
        **_resources(spec, claimed),
        **({"resourceClaims": claims} if claims else {}),
        **({"nodeName": NODE} if parameters["bound"] else {}),
        "restartPolicy": _restart_policy(parameters),
        "hostNetwork": True,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 0,
        "containers": [
            _container(entry, parameters["command"] if index == 0 else command(loads.get(entry["name"], {})), claimed)
            for index, entry in enumerate(spec["containers"])
        ],
    }
    if spec.get("initContainers"):
        pod["initContainers"] = [
            _container(entry, _before_the_pod(entry, loads.get(entry["name"], {})), claimed)
            for entry in spec["initContainers"]
        ]
    documents: list[dict[str, Any]] = []
    if not parameters["scheduled"]:
        pod["schedulerName"] = "nobody"
    elif spec.get("overhead"):
        # The API server takes an overhead only from a RuntimeClass.
        pod |= {"runtimeClassName": f"lab-{name}", "overhead": spec["overhead"]}
        runtime = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": f"lab-{name}"}}
        documents.append({**runtime, "handler": "runc", "overhead": {"podFixed": spec["overhead"]}})
    metadata = {"name": name, "namespace": parameters["namespace"], "labels": {"lab": "pod"}}
    documents.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod})
    return yaml.safe_dump_all(documents, sort_keys=False)


def object_manifest(documents: list[dict[str, Any]]) -> str:
    """Other objects, where the pods are, or in a namespace that every cluster has.

    The API server takes the namespace away from an object that has none.
    """

    def placed(document: dict[str, Any]) -> dict[str, Any]:
        written = str(document["metadata"].get("namespace"))
        namespace = written if written.startswith("kube-") else NAMESPACE
        return {**document, "metadata": {**document["metadata"], "namespace": namespace}}

    return yaml.safe_dump_all(map(placed, documents), sort_keys=False)


def _restart_policy(parameters: Mapping[str, Any]) -> str:
    """As written where containers may end; else one that ends by itself is started again, and a killed one is not."""
    spec, loads = parameters["spec"], parameters.get("load", {})
    if ("load" in parameters or parameters["lives_s"] or parameters["memory_mib"]) and "restartPolicy" in spec:
        return str(spec["restartPolicy"])
    ends = [parameters["lives_s"], *(loads.get(entry["name"], {}).get("lives_s") for entry in spec["containers"])]
    return "Always" if any(ends) else "Never"


def _before_the_pod(entry: Mapping[str, Any], load: Mapping[str, Any]) -> list[str]:
    """Command of a sidecar, or of an init container, which must end before the others begin."""
    if entry.get("restartPolicy") == "Always":
        return command(load)
    if any(load.values()) and not load.get("lives_s"):
        raise UsageError(f"load of {entry['name']}: an init container must end before others begin: add lives_s")
    return init_command(load)


def _container(entry: Mapping[str, Any], words: list[str], claimed: Container[str]) -> dict[str, Any]:
    kept = {key: entry[key] for key in ("restartPolicy",) if key in entry}
    image = {"image": "lab.local/busybox:1", "imagePullPolicy": "Never", "command": list(words)}
    return {"name": entry["name"], **image, **kept, **_resources(entry, claimed)}


def _resources(holder: Mapping[str, Any], claimed: Container[str]) -> dict[str, Any]:
    """``resources`` as written, but for what a small node does not have, such as GPUs."""
    if holder.get("resources") is None:
        return {}
    kept: dict[str, Any] = {
        kind: {name: amount for name, amount in (amounts or {}).items() if name in ("cpu", "memory")}
        for kind, amounts in holder["resources"].items()
        if kind in ("requests", "limits")
    }
    if claims := [claim for claim in holder["resources"].get("claims") or () if claim.get("name") in claimed]:
        kept["claims"] = claims
    return {"resources": kept}
