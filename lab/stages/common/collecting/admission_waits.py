"""Wait until the quotas and policies that a stage has applied take part in admission."""

from __future__ import annotations

import json

from lab.core.model import JSON
from lab.experiment.schema import NAMESPACE
from lab.nodes.host import Deadline
from lab.stages.common.admissions.requests import list_quotas
from lab.stages.common.collecting.context import StageContext, poll

WAIT_S = 60.0
POLICY_GROUP = "admissionregistration.k8s.io"
PROBE = "lab-policy-probe"
_PROBE_RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["podtemplates"]}
_PROBE_POLICY = {
    "ValidatingAdmissionPolicy": {
        "matchConstraints": {"resourceRules": [_PROBE_RULE]},
        "validations": [{"expression": "false", "message": PROBE}],
    },
    "ValidatingAdmissionPolicyBinding": {"policyName": PROBE, "validationActions": ["Warn"]},
}


def wait_for_quotas(ctx: StageContext) -> None:
    """Wait until every ResourceQuota in the lab's namespace has a status. Until then, admission ignores the quota."""

    def probe() -> tuple[bool, str]:
        quotas = list_quotas(ctx.kubectl, NAMESPACE)
        pending = [quota["metadata"]["name"] for quota in quotas if not _is_counted(quota)]
        return not pending, f"the quota controller has not counted {', '.join(pending)}"

    poll(ctx, "the quotas to apply", probe, Deadline.after(WAIT_S))


def _is_counted(quota: JSON) -> bool:
    return set(quota.get("status", {}).get("hard", ())) >= set(quota.get("spec", {}).get("hard", ()))


def wait_for_policies(ctx: StageContext) -> None:
    """Wait until the API server enforces the ValidatingAdmissionPolicies. No status field reports when it does.

    This function adds a temporary policy that warns about PodTemplates, and submits a PodTemplate as a dry run until
    the warning appears. The API server loads all policies together, so the earlier ones are then in force too.
    """
    items = []
    for kind, spec in _PROBE_POLICY.items():
        items.append({"apiVersion": f"{POLICY_GROUP}/v1", "kind": kind, "metadata": {"name": PROBE}, "spec": spec})
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    pod = {"spec": {"containers": [{"name": "probe", "image": "none"}]}}
    template = {"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": PROBE}, "template": pod}

    def probe() -> tuple[bool, str]:
        response = ctx.kubectl.post(f"/api/v1/namespaces/{NAMESPACE}/podtemplates?dryRun=All", template)
        # A policy of the experiment may refuse the template, which also shows that it applies.
        return response.require_verdict().is_rejection or PROBE in response.stderr, "no policy has answered"

    ctx.kubectl.apply(manifest)
    poll(ctx, "the admission policies to apply", probe, Deadline.after(WAIT_S))
    ctx.kubectl.call("delete", "--ignore-not-found", "-f", "-", stdin=manifest, repeatable=True)
