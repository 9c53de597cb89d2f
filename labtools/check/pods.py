"""Derive the pod of each workload, so that the API server can admit it and give it a class."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import fields, replace

from lab.core.model import UsageError
from lab.manifest.controllers import add_revision
from lab.manifest.pods import build_pod
from lab.manifest.podspecs import list_workloads
from lab.rules.validation import find_structure_error
from labtools.reader.parts import ObjectPart, PodPart

POD = ": pod"
"""What the key of a pod adds to that of its workload."""
_WORKLOADS = frozenset(
    {
        ("", "ReplicationController"), ("apps", "DaemonSet"), ("apps", "Deployment"), ("apps", "ReplicaSet"),
        ("apps", "StatefulSet"), ("batch", "CronJob"), ("batch", "Job"), ("apps.openshift.io", "DeploymentConfig"),
        ("argoproj.io", "Rollout"),
    }
)  # fmt: skip
"""Their controllers create pods as the template says. An operator may complete a template in any way."""


def derive_pods(parts: Iterable[ObjectPart]) -> Iterator[PodPart]:
    """Yield the first pod of each workload. A Pod is its own."""
    for part in parts:
        if part.gap is None and part.group_kind in _WORKLOADS:
            # The dry run of the workload says what is wrong with a template that gives no pod.
            with suppress(UsageError):
                yield from _derive_pod(part)


def _derive_pod(part: ObjectPart) -> Iterator[PodPart]:
    for workload in list_workloads(part.item)[:1]:
        if workload.is_complete and not find_structure_error(workload.spec):
            item = replace(part.item, value=add_revision(build_pod(workload), part.value), key=part.key + POD)
            shared = {field.name: getattr(part, field.name) for field in fields(part)}
            pod = PodPart(**shared, owner=part.key, template=workload.path[:-1])
            yield replace(pod, item=item, original=part.original and part.original + POD)
