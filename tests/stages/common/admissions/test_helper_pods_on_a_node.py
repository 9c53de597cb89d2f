"""The lab's own pods on a real node whose policies would all reject them."""

import subprocess

import pytest

from tests.conftest import NEWEST
from tests.helpers.claim_blocks import CLAIM

CASES = """
stages = { quota.default_quota = false, eviction = {} }
cases.db = { limits = { cpu = "500m", memory = "128Mi" }, memory_mib = 40 }
"""
POLICIES = """
{apiVersion: v1, kind: ResourceQuota, metadata: {name: one-pod}, spec: {hard: {pods: "1", requests.memory: 1Gi}}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual}, value: 1000, globalDefault: true}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: limits}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations: [{expression: "object.spec.containers.all(c, has(c.resources.limits))"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: limits}
spec: {policyName: limits, validationActions: [Deny]}
"""
PREDICTIONS = {"quota": "pods.db.answer == 'admitted'", "eviction": "orders == [['db']] and critical_last"}


@pytest.mark.scenario
def test_no_policy_rejects_a_helper_pod(engine, tmp_path, artifacts, cache, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(CASES)
    (tmp_path / "manifests/policies.yaml").write_text(POLICIES)
    claims = [CLAIM.format(name=stage, stage=stage, prediction=text) for stage, text in PREDICTIONS.items()]
    (tmp_path / "CLAIM.md").write_text("".join(claims))
    flags = ["--versions", NEWEST, "--provider=local", "--quick", f"--artifacts={artifacts}"]

    result = subprocess.run(
        [*engine.lab, "run", str(tmp_path), *flags], capture_output=True, text=True, timeout=900 * engine.slowdown
    )

    assert "2 held" in result.stdout, result.stdout + result.stderr
