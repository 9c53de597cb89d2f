"""What the controller of a workload expects of its pod. The lab runs the pod without that controller."""

import enum
import math
from dataclasses import dataclass, replace

from lab.manifest.controllers import DEFAULT_BACKOFF_LIMIT
from lab.manifest.numbers import read_integer
from lab.manifest.workloads import SERVICE, Object, Workload, get_mapping, is_built_in, list_mappings
from lab.workload_stages.watch.helm_hooks import find_install_hook

DEFAULT_PROGRESS_DEADLINE_S = 600
_POLICIES = ("podFailurePolicy", "successPolicy", "backoffLimitPerIndex", "maxFailedIndexes")
_NUMBERS = (
    "minReadySeconds",
    "progressDeadlineSeconds",
    "activeDeadlineSeconds",
    "backoffLimit",
    "completions",
    "parallelism",
)
_BORROWED_FIELDS = (*_NUMBERS, "suspend", "paused", *_POLICIES)
"""Custom workloads, such as an Argo Rollout, have these too, but the lab does not know their controllers."""


class Peers(enum.Enum):
    """How the pods of a workload relate to each other."""

    NONE = enum.auto()
    DISCOVERED = enum.auto()
    """They are alike, and a headless Service lets them find each other."""
    NAMED = enum.auto()
    """Each has its own name, and they start together."""
    ORDERED = enum.auto()
    """Each has its own name, and the second starts once the first is ready."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Expectations:
    """The default is a bare pod, of which nothing is expected."""

    is_job: bool = False
    is_hook: bool = False
    is_one_off: bool = False
    """Whether the kubelet does not restart its containers after they have succeeded."""
    deadline_s: int | None = None
    """Within which a Job has to complete, or a Deployment's pod to become ready."""
    turns: int = 1
    """How many pods of a Job have to complete one after another."""
    backoff_limit: int | None = None
    """None unless it alone decides when a Job has failed."""
    min_ready_s: int = 0
    pods: int = 1
    """How many pods exist at once. The lab runs the first."""
    peers: Peers = Peers.NONE
    unapplied: tuple[str, ...] = ()
    """The fields of the workload that could change the outcome."""

    @property
    def must_complete(self) -> bool:
        """Whether a pod that only runs is not enough."""
        return self.is_job or self.is_hook or self.is_one_off


def read_expectations(workload: Workload) -> Expectations:
    """Read the fields around a pod template. A malformed number is named as not applied."""
    expected = replace(_read_fields(workload), is_one_off=_is_one_off(workload.spec))
    if workload.parallel_pods < 2:
        return expected
    return replace(expected, pods=workload.parallel_pods, peers=_find_peers(workload))


def _is_one_off(spec: Object) -> bool:
    containers = list_mappings(spec, "containers")
    policies = [container.get("restartPolicy") or spec.get("restartPolicy") for container in containers]
    return all(policy in ("Never", "OnFailure") for policy in policies)


def _find_peers(workload: Workload) -> Peers:
    spec = get_mapping(workload.owner, "spec")
    if workload.kind == "StatefulSet":
        return Peers.NAMED if spec.get("podManagementPolicy") == "Parallel" else Peers.ORDERED
    job = get_mapping(get_mapping(spec, "jobTemplate"), "spec") or spec
    if job.get("completionMode") == "Indexed":
        return Peers.NAMED
    labels = get_mapping(workload.metadata, "labels")
    for service in workload.get_context(SERVICE):
        settings = get_mapping(service, "spec")
        selector = get_mapping(settings, "selector")
        is_selected = selector and all(labels.get(key) == value for key, value in selector.items())
        if is_selected and settings.get("clusterIP") == "None":
            return Peers.DISCOVERED
    return Peers.NONE


def _read_fields(workload: Workload) -> Expectations:
    is_hook = bool(find_install_hook(workload))
    spec = get_mapping(workload.owner, "spec")
    if spec is workload.spec:
        return Expectations(is_hook=is_hook)
    unapplied = ["replicas"] if spec.get("replicas") == 0 else []
    if not is_built_in(workload.owner):
        unapplied += [key for key in _BORROWED_FIELDS if spec.get(key) is not None and spec[key] is not False]
        return Expectations(is_hook=is_hook, unapplied=tuple(unapplied))
    unapplied += [key for key in ("suspend", "paused") if spec.get(key) is True]
    if workload.kind == "CronJob":
        job = get_mapping(get_mapping(spec, "jobTemplate"), "spec")
        return _read_job(job, unapplied, is_hook=False)
    if workload.kind == "Job":
        return _read_job(spec, unapplied, is_hook=is_hook)
    deadline_s = _get_count(spec, "progressDeadlineSeconds", DEFAULT_PROGRESS_DEADLINE_S)
    return Expectations(
        deadline_s=deadline_s if workload.kind == "Deployment" else None,
        min_ready_s=_get_count(spec, "minReadySeconds", 0),
        unapplied=(*unapplied, *_list_malformed(spec)),
    )


def _read_job(job: Object, outer: list[str], *, is_hook: bool) -> Expectations:
    completions = _get_count(job, "completions", 1)
    parallelism = _get_count(job, "parallelism", 1)
    policies = [key for key in _POLICIES if job.get(key) is not None]
    is_unusual = {
        "suspend": job.get("suspend") is True,
        "completions": completions != 1,
        "parallelism": parallelism != 1,
    }
    unapplied = [*outer, *(key for key, applies in is_unusual.items() if applies), *policies, *_list_malformed(job)]
    return Expectations(
        is_job=True,
        is_hook=is_hook,
        deadline_s=read_integer(job.get("activeDeadlineSeconds")),
        turns=max(1, math.ceil(completions / max(1, parallelism))),
        backoff_limit=None if policies else _get_count(job, "backoffLimit", DEFAULT_BACKOFF_LIMIT),
        unapplied=tuple(dict.fromkeys(unapplied)),
    )


def _list_malformed(spec: Object) -> list[str]:
    return [key for key in _NUMBERS if spec.get(key) is not None and read_integer(spec[key]) is None]


def _get_count(spec: Object, key: str, default: int) -> int:
    value = read_integer(spec.get(key))
    return default if value is None else value
