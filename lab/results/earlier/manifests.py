"""How earlier releases rendered manifests."""

from collections.abc import Callable, Container, Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml
from msgspec import structs

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.experiment.files import read_folder
from lab.experiment.loads import build_command, build_init_command
from lab.experiment.render import render_objects
from lab.experiment.schema import Load
from lab.manifest.documents import dump_documents
from lab.manifest.read import Item, Problem, SourceText, expand_lists, read
from lab.manifest.workloads import Workload


def restore_sparse_files(case: Case) -> Case:
    """Undo the ``write_mib`` that is derived from ``file_mib``: those releases had only sparse files."""

    def restore(load: Load) -> Any:
        return structs.replace(load, write_mib=0) if load.write_mib == load.file_mib else load

    loads = None
    if case.load is not None:
        loads = {name: restore(load) for name, load in case.load.items()}
    result: Case = structs.replace(restore(case), load=loads)
    return result


def restore_pods(folder: Path, cases: Mapping[str, Case], build: Callable[[Workload], JSON]) -> dict[str, Case]:
    """Return the cases with the pods that an earlier release built, which omitted some of what a controller adds."""
    manifests = read_folder(folder / "manifests", build, read_with_pyyaml)
    restored = dict(cases)
    for name in manifests.pods.keys() & cases.keys():
        pod = manifests.pods[name]
        restored[name] = structs.replace(cases[name], spec=pod.spec, metadata=pod.metadata)
    return restored


def read_with_pyyaml(text: SourceText, file: str) -> Iterator[Item | Problem]:
    """Yield the objects of a file with the values that releases up to 0.19.0 read, such as 750 for ``12:30``.

    A JSON file is read as it is today, and so is a file that those releases refused.
    """
    if file.lower().endswith(".json"):
        return read(text, file)
    try:
        documents = list(yaml.load_all(text.text, Loader=yaml.CSafeLoader))
    except yaml.YAMLError, ValueError:
        return read(text, file)
    entries = expand_lists(text, documents)
    return (Item(value=value, file=file, kind=kind) for _, _, value, kind in entries if isinstance(value, dict))


def restore_quotes(text: str, case: Case) -> str:
    """Return a rendered manifest with only the quotes that PyYAML needs, as releases up to 0.19.0 wrote it."""
    if not (case.spec or case.objects):
        return text
    comment = text[: text.index("\n") + 1] if text.startswith("#") else ""
    return comment + yaml.safe_dump_all(yaml.load_all(text, Loader=yaml.CSafeLoader), sort_keys=False)


def render(case: Case, command: list[str], objects: Container[str]) -> str:
    """Render a manifest byte for byte as for formats 1 and 2, which kept only the resources of a pod.

    ``command`` is that of the first container. ``objects`` are the names of the experiment's cases.
    """
    if case.spec is None:
        return render_objects(case.objects, case.namespace, substitute=lambda obj: obj)
    spec = case.spec
    claims = [claim for claim in spec.get("resourceClaims", ()) if _get_claim_source(claim) in objects]
    pod = _build_spec(case, spec, command, claims)
    documents = []
    if not case.scheduled:
        pod["schedulerName"] = "nobody"
    elif overhead := spec.get("overhead"):
        pod |= {"runtimeClassName": f"lab-{case.name}", "overhead": overhead}
        header = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": f"lab-{case.name}"}}
        documents.append({**header, "handler": "runc", "overhead": {"podFixed": overhead}})
    metadata = {"name": case.name, "namespace": case.namespace, "labels": {"lab": "pod"}}
    documents.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod})
    return dump_documents(documents)


def _get_claim_source(claim: JSON) -> Any:
    return claim.get("resourceClaimTemplateName", claim.get("resourceClaimName"))


def _build_spec(case: Case, spec: JSON, command: list[str], claims: list[JSON]) -> JSON:
    def build_container(container: JSON) -> JSON:
        load = case.get_load(container["name"])
        runs_once = container not in spec["containers"] and container.get("restartPolicy") != "Always"
        if container is spec["containers"][0]:
            argv = list(command)
        elif runs_once:
            argv = build_init_command(load)
        else:
            argv = build_command(load)
        return {
            "name": container["name"],
            "image": "lab.local/busybox:1",
            "imagePullPolicy": "Never",
            "command": argv,
            **_pick(container, "restartPolicy"),
            **_select_resources(container, claims),
        }

    pod = _pick(spec, "priorityClassName") | _select_resources(spec, claims)
    if claims:
        pod["resourceClaims"] = claims
    if case.bound:
        pod["nodeName"] = "node"
    pod["restartPolicy"] = _choose_restart_policy(case, spec)
    pod["hostNetwork"] = True
    pod["automountServiceAccountToken"] = False
    pod["enableServiceLinks"] = False
    pod["terminationGracePeriodSeconds"] = 0
    for key in ("containers", "initContainers"):
        if spec.get(key):
            pod[key] = [build_container(container) for container in spec[key]]
    return pod


def _choose_restart_policy(case: Case, spec: JSON) -> Any:
    keeps_policy = case.load is not None or case.lives_s or case.memory_mib
    if keeps_policy and spec.get("restartPolicy"):
        return spec["restartPolicy"]
    exits = any(case.get_load(container["name"]).lives_s for container in spec["containers"])
    return "Always" if exits else "Never"


def _pick(mapping: JSON, *keys: str) -> JSON:
    return {key: value for key, value in mapping.items() if key in keys}


def _select_resources(owner: JSON, claims: list[JSON]) -> JSON:
    if "resources" not in owner:
        return {}
    lists = _pick(owner["resources"], "requests", "limits")
    resources: JSON = {key: _pick(quantities, "cpu", "memory") for key, quantities in lists.items()}
    names = [claim["name"] for claim in claims]
    requested = owner["resources"].get("claims", ())
    if used := [claim for claim in requested if claim.get("name") in names]:
        resources["claims"] = used
    return {"resources": resources}
