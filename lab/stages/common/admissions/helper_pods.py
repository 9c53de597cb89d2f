"""Keep the user's policies away from the lab's helper pods, such as the pod that competes for CPU in the cpu stage.

To escape LimitRanges and quotas, the helper pods run in kube-system. Admission policies can match kube-system too, so
the lab adds a match condition that exempts the helper pods.

The helper pods do get the user's default PriorityClass. Without that priority, the user's pods could preempt them.
"""

from __future__ import annotations

import yaml

from lab.core.model import JSON
from lab.experiment.cases import HELPERS
from lab.manifest.workloads import get_mapping, list_mappings

SHELTER = HELPERS["critical"]["namespace"]
NAMES = [name for name, table in HELPERS.items() if "template" not in table]
ADMISSION_KINDS = ("ValidatingAdmissionPolicy", "MutatingAdmissionPolicy")
EXEMPTION = {
    "name": "lab-helper-pods",
    "expression": (
        f"!(has(request.namespace) && request.namespace == '{SHELTER}' && has(request.name) && request.name in {NAMES})"
    ),
}


def load_objects(manifest: str) -> list[JSON]:
    """Return the documents of a manifest."""
    return [obj for obj in yaml.load_all(manifest, Loader=yaml.CSafeLoader) if obj]


def exempt(manifest: str) -> str:
    """Return the manifest with a match condition added to each admission policy, to exempt the lab's helper pods."""
    objects = load_objects(manifest)
    policies = [obj for obj in objects if obj["kind"] in ADMISSION_KINDS]
    for policy in policies:
        spec = get_mapping(policy, "spec")
        policy["spec"] = {**spec, "matchConditions": [*list_mappings(spec, "matchConditions"), EXEMPTION]}
    return yaml.safe_dump_all(objects, sort_keys=False) if policies else manifest
