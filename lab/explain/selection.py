"""Select the pods to explain from files or from a cluster."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.cluster.client import ClusterReader, KubectlError
from lab.core.version import parse_minor
from lab.explain.inventory import Record, is_named, make_record
from lab.manifest.read import Item, Problem
from lab.manifest.walk import Walker
from lab.manifest.workloads import Object, Workload


@dataclass
class Selection:
    """The selected pods. A cluster provides its version, and ``pod`` and its node's memory if one pod is named."""

    walker: Walker = field(default_factory=Walker)
    records: list[Record] = field(default_factory=list)
    minors: tuple[int, ...] = ()
    pod: Workload | None = None
    node_memory: int | None = None


def select_from_files(
    paths: Sequence[str], namespace: str | None, name: str | None, *, render: bool = False
) -> Selection:
    """Read manifests. Workloads without a namespace are placed in ``namespace``."""
    walker = Walker(paths, "why", namespace, render=render)
    records = _place(
        walker, [record for record in map(make_record, walker.stream()) if not name or record.has_name(name)]
    )
    command = shlex.join(["lab", "try", *paths, *(["-n", namespace] if namespace else [])])
    walker.skip_context(("ResourceQuota", "Namespace"), command)
    return Selection(walker, records)


def _place(walker: Walker, records: Iterable[Record]) -> list[Record]:
    """Return a record for each placement, with the objects that the rules apply."""
    placed = []
    for record in records:
        kind, _, name = record.title.partition(" ")
        for namespace, objects, warnings in walker.place(record.file, record.namespace, kind, name):
            context = tuple(obj for obj in objects if obj["kind"] in ("LimitRange", "RuntimeClass")) if objects else ()
            is_same = namespace == record.namespace and not (context or warnings)
            placed.append(
                record if is_same else record._replace(namespace=namespace, context=context, warnings=warnings)
            )
    return placed


def select_from_cluster(cluster: ClusterReader, selector: str, name: str | None, *, all_namespaces: bool) -> Selection:
    """Read the pods of a cluster. ``name`` is that of a pod or of a controller."""
    selection = Selection()
    walker = selection.walker
    try:
        selection.minors = (parse_minor(cluster.get_version()),)
        pods = _fetch_pods(cluster, selector, None if all_namespaces or selector else name)
        for workload in (
            workload for pod in pods for workload in walker.split(Item(value=pod, file="cluster", kind="Pod"))
        ):
            record = make_record(workload)
            if not name or record.has_name(name):
                selection.records.append(record)
                selection.pod = workload if name and len(selection.records) == 1 else None
    except KubectlError as error:
        walker.problems.append(Problem("cluster", None, str(error)))
        return selection
    try:
        for obj in (obj for objects in cluster.list_limit_ranges().values() for obj in objects):
            walker.scopes.add(Item(value=obj, file="cluster"), "LimitRange")
    except KubectlError as error:
        walker.problems.append(Problem("LimitRanges", None, str(error), harmless=True))
    selection.records = _place(walker, selection.records)
    if selection.pod and (node := selection.pod.spec.get("nodeName")):
        # The report on the pod names a missing permission.
        with suppress(KubectlError):
            selection.node_memory = cluster.get_node(node).memory_bytes
    return selection


def _fetch_pods(cluster: ClusterReader, selector: str, name: str | None) -> Iterator[Object]:
    if name and is_named(f"Pod {(bare := name.rpartition('/')[2])}", name):
        with suppress(KubectlError):
            return iter([cluster.get_pod(bare)])
    return cluster.list_pods(selector)
