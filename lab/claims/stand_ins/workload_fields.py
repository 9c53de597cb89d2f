"""Classify each top-level field in the spec of a built-in workload. The lab runs one pod, and no controller reads them.

An entry is either a rule that says when a controller would have acted on the pod, or the reason why none is needed.
Source: ``syncJob`` in pkg/controller/job/job_controller.go, and the API reference of each kind.
"""

import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import JSON
from lab.experiment.substitution.pod_state import PodState
from lab.manifest import selectors
from lab.manifest.controllers import DEFAULT_BACKOFF_LIMIT
from lab.manifest.numbers import read_integer
from lab.manifest.workloads import get_mapping, list_mappings

REPLACEMENT = "runs no controller that would create another pod of {pods}"
JOB_CONTROLLER = "kubernetes.io/job-controller"


class Action(enum.IntEnum):
    """What a controller would have done with a pod. If several apply, the first counts."""

    WITHHOLD = enum.auto()
    """It would not have created the pod."""
    STOP = enum.auto()
    """It would have deleted the pod before that ended."""
    REPLACE = enum.auto()
    """It would have created another pod."""
    CLEAN_UP = enum.auto()
    """It would have deleted the pod after that ended."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ControlledPod:
    """A pod at one moment, with the ``spec`` of its workload."""

    spec: JSON
    replicas: int
    state: PodState
    time_s: float
    is_patched: bool

    @property
    def is_lost(self) -> bool:
        """Whether it has failed, or something other than a ``delete`` step has deleted it."""
        return self.state.is_stopping or self.state.is_failing

    def get_number(self, field: str) -> int | None:
        return read_integer(self.spec.get(field))


@dataclass(frozen=True, slots=True)
class Rule:
    """If ``applies``, a controller would have taken the ``action``. ``text`` follows the words "the lab"."""

    action: Action
    text: str
    applies: Callable[[ControlledPod], bool]


def _get_backoff_limit(pod: ControlledPod) -> int:
    limits = map(pod.get_number, ("backoffLimitPerIndex", "backoffLimit"))
    return next((limit for limit in limits if limit is not None), DEFAULT_BACKOFF_LIMIT)


def _has_used_up_restarts(pod: ControlledPod) -> bool:
    """The restarts of all parallel pods count together."""
    restarts = pod.state.restarts * pod.replicas
    return pod.state.spec.get("restartPolicy") == "OnFailure" and restarts >= max(1, _get_backoff_limit(pod))


def _may_ignore_failure(pod: ControlledPod) -> bool:
    rules = list_mappings(get_mapping(pod.spec, "podFailurePolicy"), "rules")
    return pod.is_lost and any(rule.get("action") == "Ignore" for rule in rules)


def _needs_more_completions(pod: ControlledPod) -> bool:
    return pod.state.phase == "Succeeded" and (pod.get_number("completions") or 0) > pod.replicas


def _is_past_deadline(pod: ControlledPod) -> bool:
    deadline_s = pod.get_number("activeDeadlineSeconds")
    if deadline_s is None or not pod.state.created_s:
        return False
    return (pod.state.ended_s or pod.time_s) - pod.state.created_s >= deadline_s


def _has_expired(pod: ControlledPod) -> bool:
    ttl_s = pod.get_number("ttlSecondsAfterFinished")
    return ttl_s is not None and pod.state.ended_s is not None and pod.time_s - pod.state.ended_s >= ttl_s


def _has_left_selector(pod: ControlledPod) -> bool:
    """The selector of a ReplicationController is a plain mapping of labels."""
    selector = get_mapping(pod.spec, "selector")
    if not selectors.list_requirements(selector):
        selector = {"matchLabels": selector}
    return pod.is_patched and not selectors.matches(selector, pod.state.labels)


def _withhold(field: str, applies: Callable[[ControlledPod], bool]) -> Rule:
    return Rule(Action.WITHHOLD, f"runs {{pods}} in spite of `{field}`", applies)


def _replace(applies: Callable[[ControlledPod], bool]) -> Rule:
    return Rule(Action.REPLACE, REPLACEMENT, applies)


def _stop(field: str, applies: Callable[[ControlledPod], bool]) -> Rule:
    return Rule(Action.STOP, f"runs no controller that would stop {{pods}} at its `{field}`", applies)


def _clean_up(applies: Callable[[ControlledPod], bool]) -> Rule:
    return Rule(Action.CLEAN_UP, "runs no controller that would delete {pods} after its end", applies)


def _limit_history(field: str, phase: str) -> Rule:
    return _clean_up(lambda pod: pod.get_number(field) == 0 and pod.state.phase == phase)


type Entry = tuple[Rule, ...] | str

_SUSPEND = _withhold("suspend", lambda pod: pod.spec.get("suspend") is True)
_KEEP_RUNNING = _replace(lambda pod: pod.is_lost)
_TEMPLATE = "the substitutions declare what they change in it"
_ROLLOUT = "it concerns only a rollout, which no step can begin"
_IDENTITY = "the lab gives the pod what follows from it, such as its hostname and labels"
_ALIKE = "it ends the other pods of a Job, which are taken to end when this one does"
_ONE_RUN = "a CronJob stands for one run, which starts at once"

OF_ANY_WORKLOAD: Mapping[str, Entry] = {
    # The module `room` has what further replicas decide.
    "replicas": (_withhold("replicas: 0", lambda pod: pod.replicas == 0), _KEEP_RUNNING),
}
"""All that is assumed about a custom kind."""
_REPLICA_SET: Mapping[str, Entry] = {
    **OF_ANY_WORKLOAD,
    "minReadySeconds": "it delays only the status of the workload, a rollout and further replicas",
    "selector": (_replace(_has_left_selector),),
    "template": _TEMPLATE,
}
FIELDS: Mapping[str, Mapping[str, Entry]] = {
    "ReplicaSet": _REPLICA_SET,
    "ReplicationController": _REPLICA_SET,
    "Deployment": {
        **_REPLICA_SET,
        "paused": (_withhold("paused", lambda pod: pod.spec.get("paused") is True),),
        "progressDeadlineSeconds": "it changes only the status of the Deployment",
        "revisionHistoryLimit": _ROLLOUT,
        "strategy": _ROLLOUT,
    },
    "StatefulSet": {
        **_REPLICA_SET,
        "ordinals": _IDENTITY,
        "persistentVolumeClaimRetentionPolicy": "the module `volume_claims` counts the claims that remain",
        "podManagementPolicy": "it delays only further replicas, which count from the start",
        "revisionHistoryLimit": _ROLLOUT,
        "serviceName": _IDENTITY,
        "updateStrategy": _ROLLOUT,
        "volumeClaimTemplates": "a substitution replaces the volumes, and the module `volume_claims` counts them",
    },
    "DaemonSet": {
        "minReadySeconds": _ROLLOUT,
        "revisionHistoryLimit": _ROLLOUT,
        "selector": (_replace(_has_left_selector), _KEEP_RUNNING),
        "template": _TEMPLATE,
        "updateStrategy": _ROLLOUT,
    },
    "Job": {
        "activeDeadlineSeconds": (_stop("activeDeadlineSeconds", _is_past_deadline),),
        "backoffLimit": (
            _stop("backoffLimit", _has_used_up_restarts),
            _replace(lambda pod: pod.is_lost and _get_backoff_limit(pod) > 0),
        ),
        "backoffLimitPerIndex": "it takes the place of backoffLimit in that field's rules",
        "completionMode": _IDENTITY,
        "completions": (
            _withhold("completions: 0", lambda pod: pod.get_number("completions") == 0),
            _replace(_needs_more_completions),
        ),
        "managedBy": (_withhold("managedBy", lambda pod: pod.spec.get("managedBy", JOB_CONTROLLER) != JOB_CONTROLLER),),
        "manualSelector": _IDENTITY,
        "maxFailedIndexes": _ALIKE,
        "parallelism": (_withhold("parallelism: 0", lambda pod: pod.get_number("parallelism") == 0),),
        "podFailurePolicy": (_replace(_may_ignore_failure),),
        "podReplacementPolicy": "it can only delay a replacement, which counts as soon as the pod is lost",
        # It needs a feature gate, and can keep all pods Pending until they fit together.
        "scheduling": (_withhold("scheduling", lambda pod: "scheduling" in pod.spec),),
        "selector": (_replace(_has_left_selector),),
        "successPolicy": _ALIKE,
        "suspend": (_SUSPEND,),
        "template": _TEMPLATE,
        "ttlSecondsAfterFinished": (_clean_up(_has_expired),),
    },
    "CronJob": {
        "concurrencyPolicy": _ONE_RUN,
        "failedJobsHistoryLimit": (_limit_history("failedJobsHistoryLimit", "Failed"),),
        "jobTemplate": "its spec has the fields of a Job",
        "schedule": _ONE_RUN,
        "startingDeadlineSeconds": _ONE_RUN,
        "successfulJobsHistoryLimit": (_limit_history("successfulJobsHistoryLimit", "Succeeded"),),
        "suspend": (_SUSPEND,),
        "timeZone": _ONE_RUN,
    },
}
"""By kind and field. A field that is missing here decides all values of its pod."""
