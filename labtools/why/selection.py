"""Select the pods to explain from files or from a cluster."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from lab.core.version import parse_minor
from lab.manifest.read import Item
from lab.manifest.workloads import Object, Title, Workload, get_mapping
from labtools.cluster.client import ClusterReader, KubectlError
from labtools.pods.finder import PodFinder
from labtools.pods.load import list_version_warnings
from labtools.reader.sources import Source
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.why.computing import FINISHED
from labtools.why.incidents import Incident, is_eviction_or_oom_kill
from labtools.why.inventory import PodRecord, is_named, make_record


@dataclass
class PodSelection:
    """The selected pods. A cluster provides its version, and ``pod`` if one pod is named."""

    finder: PodFinder = field(default_factory=PodFinder)
    records: list[PodRecord] = field(default_factory=list)
    minors: tuple[int, ...] = ()
    pod: Workload | None = None
    kubectl_flags: Sequence[str] = ()
    workloads_per_file: Mapping[str, int] = field(default_factory=dict)

    def is_named_pod(self, record: PodRecord) -> bool:
        """Return whether a record is that of ``pod``."""
        if self.pod is None:
            return False
        return record.title == self.pod.subject and record.namespace == self.pod.namespace

    def update_incidents(self, update: Callable[[Sequence[Incident]], Sequence[Incident]]) -> None:
        """Replace the incidents of ``pod``, after its node was read."""
        for index, record in enumerate(self.records):
            if self.is_named_pod(record):
                incidents = tuple(update(record.incidents))
                self.records[index] = record._replace(incidents=incidents)
        self.records = _mark_workloads(self.records)


def select_from_files(selection: InputSelection, name: str | None, minors: Sequence[int]) -> PodSelection:
    """Return the pods of some manifests. Charts are rendered for the ``minors``."""
    finder = PodFinder(InputReader(selection), "why", versions=[f"1.{minor}.0" for minor in minors])
    records = [make_record(workload) for workload in finder.stream()]
    records = _mark_workloads(records)
    workloads_per_file = Counter(record.file for record in records)
    if name:
        records = [record for record in records if record.has_name(name)]
    records = _place(finder, records)
    finder.skip_context(("ResourceQuota", "Namespace"))
    return PodSelection(finder, records, workloads_per_file=workloads_per_file)


def _place(finder: PodFinder, records: Iterable[PodRecord]) -> list[PodRecord]:
    """Return a record for each placement, with the objects that the rules apply."""
    placed = []
    for record in records:
        kind, name = record.title
        for namespace, objects, warnings in finder.place(record.file, record.namespace, kind, name):
            warnings += list_version_warnings(record.minors)
            context = tuple(obj for obj in objects if obj["kind"] in ("LimitRange", "RuntimeClass"))
            placed.append(record._replace(namespace=namespace, context=context, warnings=warnings))
    return placed


def _mark_workloads(records: list[PodRecord]) -> list[PodRecord]:
    """Mark the pods that have a problem, and their replicas and templates, which have the same limits."""
    affected = set()
    for record in records:
        if record.incidents:
            for title in _list_controllers(record):
                affected.add((record.namespace, title))
                # A manifest often has no namespace.
                affected.add((None, title))
    marked = []
    for record in records:
        is_affected = (record.namespace, record.workload) in affected
        marked.append(record._replace(withholds_advice=True) if is_affected else record)
    return marked


def _list_controllers(pod: PodRecord) -> Iterator[Title]:
    """Yield the title of a pod's workload, and those that its generated name implies."""
    yield pod.workload
    if pod.workload.kind == "Deployment":
        replica_set, _, _ = pod.title.name.rpartition("-")
        yield Title("ReplicaSet", replica_set)
    elif pod.workload.kind == "Job" and (match := re.fullmatch(r"(.+)-\d{8,}", pod.workload.name)):
        yield Title("CronJob", match[1])


def select_from_cluster(
    cluster: ClusterReader, selector: str, name: str | None, *, all_namespaces: bool
) -> PodSelection:
    """Read the pods of a cluster. ``name`` is that of a pod or of a controller."""
    selection = PodSelection(kubectl_flags=cluster.flags)
    finder = selection.finder
    named = []
    try:
        selection.minors = (parse_minor(cluster.get_version()),)
        pod_name = None if all_namespaces or selector else name
        pods = _fetch_pods(cluster, selector, pod_name)
        for workload in _split_pods(finder, pods):
            record = make_record(workload)
            if not name or record.has_name(name):
                selection.records.append(record)
                if name:
                    named.append(workload)
    except KubectlError as error:
        finder.account.add_error("cluster", None, str(error))
        return selection
    _add_limit_ranges(finder, cluster)
    selection.records = _place(finder, _mark_workloads(selection.records))
    selection.pod = _select_only_pod(named)
    return selection


def _split_pods(finder: PodFinder, pods: Iterable[Object]) -> Iterator[Workload]:
    cluster = Source.from_file("", "cluster")
    for pod in pods:
        yield from finder.derive(cluster.classify(Item(value=pod, file="cluster", kind="Pod")), cluster)


def _add_limit_ranges(finder: PodFinder, cluster: ClusterReader) -> None:
    try:
        by_namespace = cluster.list_limit_ranges()
    except KubectlError as error:
        finder.account.add(Unjudged(Gap.PARTLY_READ, "LimitRanges", error=str(error)))
        return
    for objects in by_namespace.values():
        for obj in objects:
            finder.scopes.add(Item(value=obj, file="cluster"), "LimitRange")


def _select_only_pod(pods: Sequence[Workload]) -> Workload | None:
    """Return the pod if there is only one. Finished pods count only if there is no other."""
    unfinished = [pod for pod in pods if pod.status.get("phase") not in FINISHED]
    candidates = unfinished or pods
    return candidates[0] if len(candidates) == 1 else None


def _fetch_pods(cluster: ClusterReader, selector: str, name: str | None) -> Iterator[Object]:
    if name:
        _, _, bare_name = name.rpartition("/")
        if is_named(Title("Pod", bare_name), name):
            with suppress(KubectlError):
                return iter([cluster.get_pod(bare_name)])
    return filter(_is_of_interest, cluster.list_pods(selector, finished=True))


def _is_of_interest(pod: Object) -> bool:
    return get_mapping(pod, "status").get("phase") not in FINISHED or is_eviction_or_oom_kill(pod)
