"""The host names that an experiment's Services give to its pods."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from lab.core.model import JSON
from lab.experiment.cases import Case
from lab.manifest.workloads import get_mapping

DOMAIN = "cluster.local"


def list_reachable_hosts(cases: Collection[Case], namespace: str) -> set[str]:
    """Return the names under which a pod in ``namespace`` reaches other pods. A Service without pods gives none."""
    hosts = set()
    for case in cases:
        pods = [pod for pod in cases if pod.spec and pod.namespace == case.namespace]
        for name in _list_names(case, pods):
            qualified = f"{name}.{case.namespace}"
            for suffix in ("", ".svc", f".svc.{DOMAIN}", f".svc.{DOMAIN}."):
                hosts.add(qualified + suffix)
            if case.namespace == namespace:
                hosts.add(name)
    return hosts


def _list_names(case: Case, pods: list[Case]) -> Iterator[str]:
    """Yield the names of a case's Services and of their pods, relative to their namespace."""
    for obj in case.objects:
        if obj.get("kind") != "Service":
            continue
        name = str(get_mapping(obj, "metadata").get("name"))
        for pod in pods:
            if not _selects(obj, pod):
                continue
            yield name
            spec = pod.spec or {}
            if spec.get("subdomain") == name and spec.get("hostname"):
                yield f"{spec['hostname']}.{name}"


def _selects(service: JSON, pod: Case) -> bool:
    spec = get_mapping(service, "spec")
    selector = get_mapping(spec, "selector")
    if not selector:
        return False
    labels = get_mapping(pod.metadata, "labels")
    return all(labels.get(key) == value for key, value in selector.items())
