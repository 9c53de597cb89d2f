"""Read the usage of quotas, and wait until the quota controller has freed it."""

import json
from collections.abc import Sequence
from fractions import Fraction

from lab.kubernetes.client.kubectl import Kubectl
from lab.nodes.host import Deadline, wait_until
from lab.rules.quantities import parse_quantity
from lab.stages.common.admissions.quota_records import Quota
from lab.stages.common.admissions.requests import list_quotas

Usage = dict[tuple[str, str], Fraction]
"""The used amounts by quota and resource."""
RELEASE_S = 60.0
STORED_PODS = "count/pods"
"""Unlike ``pods``, this resource includes the pods that have ended."""


def read_usage(kubectl: Kubectl, quota_namespace: str) -> Usage:
    """Return numbers, because the admission plugin and the controller may write one quantity in different units."""
    usage = {}
    for quota in map(Quota.from_object, list_quotas(kubectl, quota_namespace)):
        for resource, value in quota.used.items():
            usage[quota.name, resource] = parse_quantity(value)
    return usage


def end_pods(kubectl: Kubectl, quota_namespace: str, names: Sequence[str], before: Usage) -> None:
    """Mark pods as succeeded, and wait until the usage is what it was ``before`` them."""
    pods = [f"pod/{name}" for name in names]
    patch = json.dumps({"status": {"phase": "Succeeded"}})
    kubectl.call("patch", *pods, "-n", quota_namespace, "--subresource=status", "-p", patch, repeatable=True)
    freed = {(quota, resource): amount for (quota, resource), amount in before.items() if resource != STORED_PODS}
    wait_for_release(kubectl, quota_namespace, freed)


def wait_for_release(kubectl: Kubectl, quota_namespace: str, before: Usage) -> None:
    """Wait for the quota controller, which frees the quota of pods that have ended or were deleted."""

    def probe() -> tuple[bool, str]:
        usage = read_usage(kubectl, quota_namespace)
        held = []
        for (name, resource), amount in before.items():
            if usage[name, resource] > amount:
                held.append(f"{resource} of {name}")
        return not held, f"they still use {', '.join(held)}"

    wait_until("the quotas to release the pods", probe, Deadline.after(RELEASE_S), interval_s=0.1)
