"""Prevent and detect displacement: unintended memory pressure that evicts a stage's pods or keeps them off the node.

This module does nothing if the experiment's pods write to disk. Their own page cache may then cause the memory
pressure, so an eviction can be a real result of the experiment.
"""

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext

from lab.core.model import JSON, NodeError
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE
from lab.kubernetes.client.status import read_status
from lab.kubernetes.contract import Cluster
from lab.kubernetes.kubelet import pressure


def prevent(cluster: Cluster, experiment: Experiment) -> AbstractContextManager[None]:
    """Return a context manager that protects a stage's pods from evictions that the experiment did not cause.

    On a remote node, system programs can fill the page cache, which the kubelet counts as used memory. The context
    manager drops that cache as needed. It does nothing on a local node, or if the pods' own files are meant to be in
    the cache.
    """
    if experiment.writes_to_disk:
        return nullcontext()
    return pressure.prevent(cluster.node)


def find_displaced(cluster: Cluster, experiment: Experiment, pods: Iterable[JSON]) -> list[str]:
    """Return the names of the pods that memory pressure has evicted, or has kept from being scheduled or admitted."""
    if experiment.writes_to_disk:
        return []
    names = []
    for pod in pods:
        status = read_status(pod)
        # Recent schedulers do not name the taint.
        is_repelled = "untolerated taint" in status.find("PodScheduled").message
        if pressure.has_displaced(status) or (is_repelled and not _has_other_taints(cluster)):
            names.append(pod["metadata"]["name"])
    return names


def check(cluster: Cluster, experiment: Experiment, pods: Iterable[JSON]) -> None:
    """Raise NodeError if memory pressure has evicted one of these pods, or kept it from being scheduled or admitted."""
    if displaced := find_displaced(cluster, experiment, pods):
        sample = pressure.read_sample(cluster.node, cluster.credentials_folder)
        event = f"memory pressure on the node kept {', '.join(displaced)} from running"
        raise NodeError(pressure.explain(event, cluster.node, sample))


def _has_other_taints(cluster: Cluster) -> bool:
    taints = cluster.kubectl.get("node", NODE)["spec"].get("taints", [])
    return any(taint["key"] != pressure.TAINT for taint in taints)
