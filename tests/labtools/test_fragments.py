"""Text in any language that may create or patch pods."""

import pytest

from labtools.fragments import has_sign_of_pods

SIGNS = [
    "containers:",
    '"containers" : [',
    r"{\"containers\":[",
    "containers+: [",
    "Containers = []",
    ".withContainers(c)",
    "initContainers {",
    "path: /spec/template/spec/containers/0",
    "initContainers/-",
    "/spec/resources",
    "/spec/initContainers",
    "/spec/containers",
    " container {",
    "init_container {",
    'dynamic "container" {',
    "container.new('a')",
    "[runners.kubernetes]",
    'resource "helm_release"',
    "helm install a",
    "helm upgrade a",
    "kubectl run a",
    "kubectl create deployment a",
    "kubectl create cronjob a",
    "kind: Pod",
    '"kind": "CronJob"',
    "kind = 'DaemonSet'",
]
OTHER_TEXTS = [
    "",
    "containers: 3",
    "showContainers = true",
    "two containers run",
    "devcontainer {",
    "helm lint a",
    "kubectl create secret a",
    "kind: PodMonitor",
]


@pytest.mark.parametrize("sign", SIGNS)
def test_a_sign_of_pods_is_found_after_similar_text(sign):
    assert has_sign_of_pods(sign)
    assert has_sign_of_pods("\n".join([*OTHER_TEXTS, sign]))


@pytest.mark.parametrize("text", OTHER_TEXTS)
def test_other_text_has_no_sign_of_pods(text):
    assert not has_sign_of_pods(text)
