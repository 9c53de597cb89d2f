"""Select the pods to explain from files or from a cluster."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.core.version import parse_minor
from lab.explain.inventory import Record, is_named, make_record
from lab.manifest.load import Loader
from lab.manifest.read import Item, Problem
from lab.manifest.sources import read_paths
from lab.manifest.workloads import Object, Workload
from lab.scan.live import ClusterReader, KubectlError


@dataclass
class Selection:
    """The selected pods. A cluster provides its version, and ``pod`` and its node's memory if one pod is named."""

    loader: Loader = field(default_factory=Loader)
    records: list[Record] = field(default_factory=list)
    minors: tuple[int, ...] = ()
    pod: Workload | None = None
    node_memory: int | None = None


def select_from_files(paths: Sequence[str], namespace: str | None, name: str | None) -> Selection:
    """Read manifests. Objects without a namespace match every ``namespace``."""
    loader = Loader()

    def is_in_namespace(actual: str | None) -> bool:
        return namespace is None or actual in (None, namespace)

    records = [
        record if record.namespace or not namespace else record._replace(namespace=namespace)
        for record in map(make_record, loader.stream(read_paths(paths)))
        if is_in_namespace(record.namespace) and (not name or record.has_name(name))
    ]
    loader.fragments = {
        fragment: None
        for fragment in loader.fragments
        if is_in_namespace(fragment.namespace) and (not name or not fragment.title or is_named(fragment.title, name))
    }
    return Selection(loader, records)


def select_from_cluster(cluster: ClusterReader, selector: str, name: str | None, *, all_namespaces: bool) -> Selection:
    """Read the pods of a cluster. ``name`` is that of a pod or of a controller."""
    selection = Selection()
    loader = selection.loader
    try:
        selection.minors = (parse_minor(cluster.get_version()),)
        pods = _fetch_pods(cluster, selector, None if all_namespaces or selector else name)
        for workload in loader.stream(Item(value=pod, file="cluster", kind="Pod") for pod in pods):
            record = make_record(workload)
            if not name or record.has_name(name):
                selection.records.append(record)
                selection.pod = workload if name and len(selection.records) == 1 else None
    except KubectlError as error:
        loader.problems.append(Problem("cluster", None, str(error)))
        return selection
    try:
        loader.context += [obj for objects in cluster.list_limit_ranges().values() for obj in objects]
    except KubectlError as error:
        loader.problems.append(Problem("LimitRanges", None, str(error), harmless=True))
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
