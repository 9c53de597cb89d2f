"""Wait until the admission policies that a stage has applied take part in admission."""

import json

from lab.experiment.schema import NAMESPACE
from lab.nodes.host import Deadline
from lab.stages.common.admissions.exemptions import POLICY_GROUP
from lab.stages.common.collecting.context import StageContext, poll

WAIT_S = 60.0
PROBE = "lab-policy-probe"
_PROBE_RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["podtemplates"]}
_PROBE_POLICY = {
    "ValidatingAdmissionPolicy": {
        "matchConstraints": {"resourceRules": [_PROBE_RULE]},
        "validations": [{"expression": "false", "message": PROBE}],
    },
    "ValidatingAdmissionPolicyBinding": {"policyName": PROBE, "validationActions": ["Warn"]},
}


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
