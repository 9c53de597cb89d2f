"""Mitigations for an empty ``spec.resources``: an admission policy and a GitLab Runner patch."""

POLICY = "remove-empty-pod-resources"
WARNING_POLICY = "warn-of-empty-pod-resources"
PATCH_FLAG = "FF_USE_ADVANCED_POD_SPEC_CONFIGURATION"
"""The GitLab Runner feature flag that enables pod_spec patches."""


def render_policy(minor: int, *, beta: bool = False) -> str:
    """Return the policy for 1.34 to 1.36. ``beta`` means that MutatingAdmissionPolicy is enabled before 1.36."""
    if minor == 36 or beta:
        api = "v1beta1" if minor < 36 else "v1"
        return _REMOVE.format(name=POLICY, api=api)
    return _WARN.format(name=WARNING_POLICY, minor=minor)


def render_runner_patch() -> str:
    """Return the lines to add to GitLab Runner's configuration."""
    return _RUNNER.format(flag=PATCH_FLAG)


_REMOVE = """\
# Removes an empty `resources: {{}}` next to `containers:` from every pod that is created, so that the pod gets the QoS
# class of its containers. It does not change:
#   - existing pods: recreate them once the policy takes effect, a few seconds after you apply it
#     (`lab scan --live` lists the remaining ones)
#   - non-empty pod-level `resources`, and container `resources`
# If the policy itself fails, pods are created unchanged. Kubernetes 1.37 does not need it.
#
# To remove it: kubectl delete mutatingadmissionpolicybinding,mutatingadmissionpolicy {name}
apiVersion: admissionregistration.k8s.io/{api}
kind: MutatingAdmissionPolicy
metadata:
  name: {name}
spec:
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [pods]
      operations: [CREATE]
  matchConditions:
  - name: resources-are-empty
    expression: >-
      has(object.spec.resources) && !(has(object.spec.resources.requests)
      || has(object.spec.resources.limits) || has(object.spec.resources.claims))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: '[JSONPatch{{op: "remove", path: "/spec/resources"}}]'
  reinvocationPolicy: IfNeeded  # a webhook may add the block later
  failurePolicy: Ignore
---
apiVersion: admissionregistration.k8s.io/{api}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {name}
spec:
  policyName: {name}
"""

_WARN = """\
# Warns about each new pod and workload with an empty `resources: {{}}` next to `containers:`, in kubectl and the audit
# log. It does not change or reject anything.
#
# A policy that removes the block needs Kubernetes 1.36, or a 1.{minor} API server started with
#   --feature-gates=MutatingAdmissionPolicy=true --runtime-config=admissionregistration.k8s.io/v1beta1=true
# In that case: `lab cure --beta`. For GitLab Runner on any version: `lab cure --for runner`.
#
# To remove it: kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy {name}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {name}
spec:
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [pods]
      operations: [CREATE]
    - apiGroups: [apps, batch]
      apiVersions: [v1]
      resources: [deployments, statefulsets, daemonsets, jobs, cronjobs]
      operations: [CREATE, UPDATE]
  variables:
  - name: pod
    expression: >-
      has(object.spec.jobTemplate) ? object.spec.jobTemplate.spec.template.spec
      : has(object.spec.template) ? object.spec.template.spec : object.spec
  validations:
  - expression: >-
      !has(variables.pod.resources) || has(variables.pod.resources.requests)
      || has(variables.pod.resources.limits) || has(variables.pod.resources.claims)
    message: >-
      The empty `resources` next to `containers` makes this pod BestEffort on Kubernetes 1.34 to 1.36,
      whatever its containers request. Leave it out.
  failurePolicy: Ignore
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {name}
spec:
  policyName: {name}
  validationActions: [Warn, Audit]
"""

_RUNNER = """\
# For GitLab Runner 18.10 to 19.4 on Kubernetes 1.34 to 1.36. This patch deletes the pod-level `resources` of every new
# job pod, empty or not, so that the pod gets the QoS class of its containers.
#
# Run `lab scan config.toml` first. Do NOT use the patch if the runner has:
#   - pod-level requests or limits, which it deletes: pod_cpu_* or pod_memory_* settings, KUBERNETES_POD_CPU_* or
#     KUBERNETES_POD_MEMORY_* variables of the runner or of a job, or a pod_spec patch that sets them
#   - pod_spec patches that are inactive today: the feature flag enables all of them
# Instead, upgrade GitLab Runner to 19.5, or on Kubernetes 1.36 apply the admission policy that `lab cure` prints.
#
# Add these six lines at the end of each [[runners]] for which the scan recommends them, in config.toml or in
# `runners.config` of the Helm chart. If the runner already has a [runners.feature_flags] table, put the flag into that
# table AND add the last four lines.
# Job logs will show the warning "Advanced Pod Spec configuration enabled". Running jobs keep their QoS class.
# To undo it, delete these lines; GitLab Runner 19.5 does not need them.
  [runners.feature_flags]
    {flag} = true
  [[runners.kubernetes.pod_spec]]
    name = "no empty resources"
    patch_type = "merge"
    patch = "resources: null"
"""
