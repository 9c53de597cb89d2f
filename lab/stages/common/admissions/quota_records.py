"""Read what `lab try` stored about ResourceQuotas: their usage, and whether Deployment rollouts fit into them."""

import json
import math
from contextlib import suppress
from dataclasses import dataclass

from lab.core.formatting import count
from lab.core.model import JSON, Raw
from lab.rules.quantities import parse_quantity
from lab.rules.rollout import compute_bounds

QUOTAS_PREFIX = "quotas-"
EXCEEDED = "exceeded quota"
STUCK = "a rollout is stuck"
_POD_RESOURCES = ("pods", "count/pods", "cpu", "memory", "ephemeral-storage")
_CLAIM_RESOURCES = ("requests.storage", "persistentvolumeclaims")
_POD_PREFIXES = ("requests.", "limits.", "hugepages-")


@dataclass(frozen=True, slots=True, kw_only=True)
class Quota:
    """A ResourceQuota after the lab has tried to create the replicas of the user's workloads.

    ``used`` covers only pods and their PVCs.
    """

    name: str
    hard: dict[str, str]
    used: dict[str, str]

    @classmethod
    def from_object(cls, obj: JSON) -> Quota:
        """Read a ResourceQuota object. Of its ``status.used``, keep only the entries for pods and their PVCs.

        The lab does not submit other kinds, such as Services, so their usage would wrongly appear as 0.
        """
        usage = obj.get("status", {}).get("used", {})
        used = {resource: value for resource, value in usage.items() if _is_counted(resource, value)}
        hard = obj.get("spec", {}).get("hard", {})
        return cls(name=obj["metadata"]["name"], hard=dict(hard), used=used)

    def format_usage(self, resource: str) -> str:
        """Return the usage and the limit of a resource, such as ``1570m of 2 (78 %)``."""
        hard = self.hard[resource]
        if resource not in self.used:
            return f"not counted (hard: {hard})"
        used = self.used[resource]
        if parse_quantity(hard) == 0:
            return f"{used} of {hard}"
        percent = math.floor(100 * parse_quantity(used) / parse_quantity(hard))
        return f"{used} of {hard} ({percent} %)"


def _is_counted(resource: str, used: str) -> bool:
    if resource.endswith(_CLAIM_RESOURCES):
        return used != "0"
    return resource in _POD_RESOURCES or resource.startswith(_POD_PREFIXES)


@dataclass(frozen=True, slots=True)
class RolloutResult:
    """Whether a Deployment's rollout fits into the ResourceQuotas.

    ``text`` is the answer for users, such as "a rollout's surge of 1 pod fits". ``is_stuck`` means that the rollout
    cannot replace any pod.
    """

    text: str
    is_stuck: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaNamespace:
    """The result of `lab try` for one namespace: the submitted pods, the ResourceQuotas, and whether rollouts fit."""

    pods: list[str]
    quotas: list[Quota]
    rollouts: dict[str, RolloutResult]
    error: str
    """Why the ResourceQuotas could not be read, or an empty string if they were read."""

    @property
    def stuck(self) -> list[str]:
        """The names of the pods whose Deployment has a stuck rollout: the quotas leave no room to replace any pod."""
        return [pod for pod, result in self.rollouts.items() if result.is_stuck]


def read_quota_namespaces(raw: Raw) -> dict[str, QuotaNamespace]:
    """Return the last stored state of the quotas in each namespace, from the raw files ``quotas-*``.

    Unreadable files are skipped, because no measured value depends on them.
    """
    quota_namespaces = {}
    files = sorted(name for name in raw if name.startswith(QUOTAS_PREFIX))
    for name in files:
        with suppress(ValueError, LookupError, TypeError, AttributeError):
            record = json.loads(raw[name])
            quota_namespaces[record["namespace"]] = QuotaNamespace(
                pods=list(record["pods"]),
                quotas=[Quota.from_object(obj) for obj in record["quotas"]],
                rollouts={pod: judge_rollout(trial) for pod, trial in record["rollouts"].items()},
                error=record["error"],
            )
    return quota_namespaces


def judge_rollout(trial: JSON) -> RolloutResult:
    """Return whether a Deployment's rollout fits into the quotas, with a text like "a rollout's surge of 1 pod fits".

    ``trial`` is the stored JSON that says how many replicas and surge pods the API server admitted.
    """
    if "error" in trial:
        return RolloutResult(f"cannot tell whether a rollout fits: {trial['error']}")
    if "rejection" in trial:
        return RolloutResult(
            f"its replicas are counted, but the API server rejects the Deployment: {trial['rejection']}"
        )
    if trial["replicas"] == 0:
        return RolloutResult("a rollout creates no pods, because replicas is 0")
    if trial["existing"] < trial["replicas"]:
        return RolloutResult("a rollout cannot complete, because not all replicas fit")
    if trial["strategy"]["type"] == "Recreate":
        return RolloutResult("a rollout needs no surge, because the strategy is Recreate")
    if "surge" not in trial:
        return RolloutResult("a rollout needs no surge, because maxSurge is 0")
    return _judge_surge(trial)


def _judge_surge(trial: JSON) -> RolloutResult:
    bounds = compute_bounds(trial["replicas"], trial["strategy"])
    admitted = trial["surge"]["admitted"]
    rejection = trial["surge"]["rejection"]
    if admitted == bounds.surge:
        return RolloutResult(f"a rollout's surge of {count(bounds.surge, 'pod')} fits")
    if EXCEEDED not in rejection:
        return RolloutResult(f"cannot tell whether a rollout fits: {rejection}")
    if admitted:
        return RolloutResult(
            f"a rollout proceeds more slowly, because only {admitted} of {bounds.surge} surge pods fit: {rejection}"
        )
    if bounds.unavailable:
        return RolloutResult(
            f"a rollout proceeds more slowly, because no surge pod fits; maxUnavailable lets it replace "
            f"{count(bounds.unavailable, 'pod')} at a time: {rejection}"
        )
    return RolloutResult(
        f"{STUCK}, because no surge pod fits and maxUnavailable is {_explain_zero(trial)}: {rejection}. "
        "Raise the quota, or set maxUnavailable to 1 if one replica may be down",
        is_stuck=True,
    )


def _explain_zero(trial: JSON) -> str:
    value = trial["strategy"]["rollingUpdate"]["maxUnavailable"]
    if value in (0, "0%"):
        return "0"
    return f"0 ({value} of {trial['replicas']}, rounded down)"
