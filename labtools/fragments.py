"""Recognize text and objects that describe only part of a pod, or from which a tool or controller creates pods."""

import os
import re
from collections.abc import Iterator
from typing import Any

from lab.manifest.workloads import Object, Workload, get_group, get_mapping, is_built_in, list_mappings

RELEVANT = re.compile(r"apiVersion|containers|(?i:podSpec|pod-spec|podResource|\[\[ *[\"']?runners)")
"""An unreadable file that does not match is unrelated to Kubernetes."""
EMBEDDED = re.compile(r"(?:containers|resources?)[\"']?\s*:|/spec\b|\[\[ *[\"']?runners", re.IGNORECASE)
"""A string in an object that matches may be a manifest, a patch or a runner configuration."""
HELM_RELEASE_KINDS = ("HelmRelease", "HelmChart", "HelmChartConfig")

_ASSIGNMENT = r"(?:\\?[\"'])?[ \t]*(?:\+?:|=|\(|\{)(?![ \t]*(?:\d|true\b|false\b))"
_SIGNS_OF_PODS = (
    re.compile(rf"containers(?:{_ASSIGNMENT}|/[-\d])"),
    re.compile(rf"Containers(?:{_ASSIGNMENT}|/[-\d])"),
    re.compile(r"container(?:\.new\(|(?<=[\s\"_]container)\"? \{)"),
    re.compile(r"/spec/(?:resources|initContainers|containers)"),
    re.compile(r"runners\.kubernetes"),
    re.compile(r"helm(?:_release| install | upgrade )"),
    re.compile(r"kubectl (?:run |create (?:deploy|job|cronjob))"),
    re.compile(r"kind\"? *[:=] *[\"']?(?:Pod|Deployment|StatefulSet|DaemonSet|(?:Cron)?Job)\b"),
)
"""Each starts with literal text, which `re` finds many times faster than it tries the branches of one pattern."""
_ADMISSION = re.compile(
    r"admissionregistration\.k8s\.io/\w+(?:WebhookConfiguration|Policy)|(?:policies\.)?kyverno\.io/\w*Policy"
    r"|(?:constraints|mutations)\.gatekeeper\.sh/\w+|policies\.kubewarden\.io/\w*Policy\w*"
    r"|autoscaling\.k8s\.io/VerticalPodAutoscaler"
)
_POD_FIELDS = ("containers", "initContainers", "helmCharts", "chart")
_OPERATOR_FIELDS = ("image", "imageName", "replicas", "instances", "podTemplate")
_DOCUMENTATION = re.compile(
    r"\.(?:mdx?|markdown|rst|adoc)(?:\.gotmpl)?$|^(?:README|CHANGELOG)(?:\.txt)?$", re.IGNORECASE
)
_SOURCE_CODE = re.compile(
    r"\.(?:go|py|rb|rs|[cm]?[jt]s|[jt]sx|java|kts?|scala|groovy|cs|cc?|cpp|h|php|pl|exs?|proto|rego|(?:ba|z)?sh|ps1|mk|bazel)$"
    r"|^(?:Makefile|Jenkinsfile|Tiltfile|Dockerfile|[jJ]ustfile)$"
)
_TEST = re.compile(
    r"_test\.(?:go|py|rb|rego|exs)$|^test_.*\.py$|^conftest\.py$|\.(?:test|spec)\.[jt]sx?$|_spec\.rb$"
    r"|Tests?\.(?:java|kt|cs)$|\.(?:bats|snap)$"
)
_PATCH_FILE = re.compile(r"(?<![a-z])patch(?:es/)?[^/]*$")


def walk_mappings(value: Any) -> Iterator[Object]:
    pending = [value]
    while pending:
        node = pending.pop()
        if isinstance(node, dict):
            yield node
            pending += node.values()
        elif isinstance(node, list):
            pending += node


def has_sign_of_pods(text: str) -> bool:
    """Return whether text in any language may create or patch pods."""
    return any(pattern.search(text) for pattern in _SIGNS_OF_PODS)


def is_documentation(file: str) -> bool:
    """Return whether a file has the name of a text for people. Nothing deploys its examples."""
    return _DOCUMENTATION.search(os.path.basename(file)) is not None


def is_source_code(file: str, text: str) -> bool:
    return text.startswith("#!") or _SOURCE_CODE.search(os.path.basename(file)) is not None


def is_test(file: str) -> bool:
    """Return whether a file has a name by which a test runner finds it. A directory `test` may be an environment."""
    return _TEST.search(os.path.basename(file)) is not None


def is_chart_test(obj: Object) -> bool:
    """Return whether a mapping is a test suite of helm-unittest."""
    return "apiVersion" not in obj and any("asserts" in test for test in list_mappings(obj, "tests"))


def is_api_description(obj: Object) -> bool:
    """Return whether a mapping is an OpenAPI document or a JSON schema, which only describe pods."""
    return "swagger" in obj or ("openapi" in obj and "info" in obj) or "json-schema.org" in str(obj.get("$schema"))


def affects_admission(obj: Object, kind: str | None) -> bool:
    """Return whether an object is a webhook, a policy or an autoscaler that may reject or change pods."""
    return _ADMISSION.fullmatch(f"{get_group(obj)}/{kind}") is not None


def explain_partial(workload: Workload) -> str:
    """Return why the real pods may differ from this template, or an empty string."""
    if not is_built_in(workload.owner) and workload.kind != "Rollout":
        return "its controller may add containers or resources; see the real pods with `lab why --live`"
    has_selector = "selector" in get_mapping(workload.owner, "spec")
    if not (workload.is_pod or has_selector) and _lacks_image(workload):
        return "a container has no image, as in a patch; render it with `kubectl kustomize DIR`"
    return ""


def is_patch(workload: Workload) -> bool:
    """Return whether a pod spec is only laid over another one."""
    if "containers" not in workload.spec or workload.kind is None:
        return True
    is_operation_value = workload.path[-1:] == ("value",)
    if is_operation_value:
        return True
    # Nothing refers to the patch files of kubeadm and `kubectl patch`.
    return _lacks_image(workload) and is_patch_file(workload.item.file)


def is_patch_file(file: str) -> bool:
    return _PATCH_FILE.search(file) is not None


def _lacks_image(workload: Workload) -> bool:
    containers = list_mappings(workload.spec, "containers")
    return any("image" not in container for container in containers)


def mentions_pods(obj: Object) -> bool:
    """Return whether an object has containers, CPU or memory, a chart, or other signs that it leads to pods."""
    group = get_group(obj)
    if group == "karpenter.sh":
        # Its limits are those of a pool of nodes.
        return False
    is_custom = "." in group and not group.endswith("k8s.io")
    keys = (*_POD_FIELDS, *_OPERATOR_FIELDS) if is_custom else _POD_FIELDS
    pending: list[Any] = [obj]
    while pending:
        node = pending.pop()
        if isinstance(node, str) and len(node) > 10 and has_sign_of_pods(node):
            return True
        if isinstance(node, list):
            pending += node
        elif isinstance(node, dict) and node.get("kind") != "CustomResourceDefinition":
            names = {*get_mapping(node, "requests"), *get_mapping(node, "limits")}
            if names & {"cpu", "memory"} or any(map(node.get, keys)):
                return True
            pending += [child for key, child in node.items() if key not in ("metadata", "status")]
    return False
