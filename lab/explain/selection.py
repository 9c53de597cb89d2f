"""Select the pods to explain from files or from a cluster."""

import os
import re
import shlex
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.cluster.client import ClusterReader, KubectlError
from lab.core.version import parse_minor
from lab.explain.incidents import CAUSED_BY_RESOURCES, Incident, is_eviction_or_oom_kill
from lab.explain.inventory import Record, is_named, make_record
from lab.explain.why import FINISHED
from lab.manifest.read import Item, Problem, format_argument
from lab.manifest.walk import Walker
from lab.manifest.workloads import Object, Workload, get_mapping

MAX_TRIED = 3
"""`lab try` runs all pods of a file. For a longer list, the suggested command fetches one pod from the cluster."""


@dataclass
class Selection:
    """The selected pods. A cluster provides its version, and ``pod`` and its node's memory if one pod is named."""

    walker: Walker = field(default_factory=Walker)
    records: list[Record] = field(default_factory=list)
    minors: tuple[int, ...] = ()
    pod: Workload | None = None
    node_memory: int | None = None

    def is_named_pod(self, record: Record) -> bool:
        """Return whether a record is that of ``pod``."""
        return self.pod is not None and (record.title, record.namespace) == (self.pod.title, self.pod.namespace)

    def update_incidents(self, update: Callable[[Sequence[Incident]], Sequence[Incident]]) -> None:
        """Replace the incidents of ``pod``, after its node was read."""
        for index, record in enumerate(self.records):
            if self.is_named_pod(record):
                self.records[index] = record._replace(incidents=tuple(update(record.incidents)))
        self.records = _mark_workloads(self.records)


def select_from_files(
    paths: Sequence[str], namespace: str | None, name: str | None, *, render: bool = False
) -> Selection:
    """Read manifests. Workloads without a namespace are placed in ``namespace``."""
    walker = Walker(paths, "why", namespace, render=render)
    records = _mark_workloads(list(map(make_record, walker.stream())))
    workloads_per_file = Counter(record.file for record in records)
    if name:
        records = [record for record in records if record.has_name(name)]
    records = _add_try_commands(_place(walker, records), workloads_per_file, ())
    command = shlex.join(["lab", "try", *map(format_argument, paths), *(["-n", namespace] if namespace else [])])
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


def _mark_workloads(records: list[Record]) -> list[Record]:
    """Mark the pods that may lack resources, and their replicas and templates, which have the same limits."""
    affected = set()
    for record in records:
        if record.incidents and any(incident.kind in CAUSED_BY_RESOURCES for incident in record.incidents):
            for title in _list_controllers(record):
                affected.add((record.namespace, title))
                # A manifest often has no namespace.
                affected.add((None, title))
    if not affected:
        return records
    marked = []
    for record in records:
        is_affected = (record.namespace, record.workload) in affected
        marked.append(record._replace(lacks_resources=True) if is_affected else record)
    return marked


def _list_controllers(pod: Record) -> Iterator[str]:
    """Yield the title of a pod's workload, and those that its generated name implies."""
    yield pod.workload
    kind, _, name = pod.workload.partition(" ")
    if kind == "Deployment":
        yield f"ReplicaSet {pod.title.partition(' ')[2].rpartition('-')[0]}"
    elif kind == "Job" and (match := re.fullmatch(r"(.+)-\d{8,}", name)):
        yield f"CronJob {match[1]}"


def _add_try_commands(
    records: Iterable[Record], workloads_per_file: Mapping[str, int], kubectl_flags: Sequence[str]
) -> list[Record]:
    """Give each incident the `lab try` command for its pod."""
    result = []
    for record in records:
        if not record.incidents:
            result.append(record)
            continue
        if 0 < workloads_per_file.get(record.file, 0) <= MAX_TRIED and os.path.isfile(record.file):
            path = f"./{record.file}" if record.file.startswith("-") else record.file
            command = f"lab try {shlex.quote(path)}"
        else:
            namespace = ["-n", record.namespace] if record.namespace else []
            get = ["kubectl", *kubectl_flags, "get", "pod", record.incidents[0].pod, *namespace, "-o", "yaml"]
            command = f"{shlex.join(get)} | lab try -"
        incidents = tuple(incident._replace(try_command=command) for incident in record.incidents)
        result.append(record._replace(incidents=incidents))
    return result


def select_from_cluster(cluster: ClusterReader, selector: str, name: str | None, *, all_namespaces: bool) -> Selection:
    """Read the pods of a cluster. ``name`` is that of a pod or of a controller."""
    selection = Selection()
    walker = selection.walker
    named = []
    try:
        selection.minors = (parse_minor(cluster.get_version()),)
        pods = _fetch_pods(cluster, selector, None if all_namespaces or selector else name)
        for workload in (
            workload for pod in pods for workload in walker.split(Item(value=pod, file="cluster", kind="Pod"))
        ):
            record = make_record(workload)
            if not name or record.has_name(name):
                selection.records.append(record)
                if name:
                    named.append(workload)
    except KubectlError as error:
        walker.problems.append(Problem("cluster", None, str(error)))
        return selection
    try:
        for obj in (obj for objects in cluster.list_limit_ranges().values() for obj in objects):
            walker.scopes.add(Item(value=obj, file="cluster"), "LimitRange")
    except KubectlError as error:
        walker.problems.append(Problem("LimitRanges", None, str(error), harmless=True))
    records = _place(walker, _mark_workloads(selection.records))
    selection.records = _add_try_commands(records, {}, cluster.flags)
    unfinished = [workload for workload in named if workload.status.get("phase") not in FINISHED]
    candidates = unfinished or named
    selection.pod = candidates[0] if len(candidates) == 1 else None
    if selection.pod and (node := selection.pod.spec.get("nodeName")):
        # The report on the pod names a missing permission.
        with suppress(KubectlError):
            selection.node_memory = cluster.get_node(node).memory_bytes
    return selection


def _fetch_pods(cluster: ClusterReader, selector: str, name: str | None) -> Iterator[Object]:
    if name and is_named(f"Pod {(bare := name.rpartition('/')[2])}", name):
        with suppress(KubectlError):
            return iter([cluster.get_pod(bare)])
    return filter(_is_of_interest, cluster.list_pods(selector, finished=True))


def _is_of_interest(pod: Object) -> bool:
    return get_mapping(pod, "status").get("phase") not in FINISHED or is_eviction_or_oom_kill(pod)
