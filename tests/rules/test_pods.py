"""The kubelet's cgroup settings by example. tests/stages/test_pod_numbers.py compares them with a real kubelet."""

import pytest

from lab.rules.defaults import read_pod
from lab.rules.pods import compute_eviction_request, compute_oom_request, compute_pod_cgroup

CAPPED = {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "200m", "memory": "128Mi"}}


@pytest.mark.parametrize(("minor", "limits"), [(36, ("40000 100000", str(256 << 20))), (37, ("max 100000", "max"))])
def test_an_earlier_sidecar_supplies_the_limits_of_an_init_container_up_to_1_36(minor, limits):
    pod = read_pod(
        {
            "initContainers": [{"name": "proxy", "restartPolicy": "Always", "resources": CAPPED}, {"name": "setup"}],
            "containers": [{"name": "web", "resources": CAPPED}],
        }
    )
    files = compute_pod_cgroup(pod, "Burstable", {}, minor)

    assert (files["cpu.max"], files["memory.max"]) == limits


def test_pod_level_requests_above_the_containers_are_shared_with_init_containers():
    pod = read_pod(
        {
            "resources": {"requests": {"memory": "448Mi"}},
            "initContainers": [{"name": "setup", "resources": {"requests": {"memory": "32Mi"}}}],
            "containers": [{"name": name, "resources": {"requests": {"memory": "64Mi"}}} for name in "ab"],
        }
    )

    assert compute_oom_request(pod, pod.containers[0], sidecar=False) == (64 << 20, (448 - 128 << 20) // 3)


def test_the_eviction_ranking_uses_only_the_pod_level_request():
    containers = [{"name": "a", "resources": {"requests": {"memory": "64Mi"}}}]
    by_pod = read_pod({"resources": {"requests": {"memory": "256Mi"}}, "containers": containers})
    without_memory = read_pod({"resources": {"requests": {"cpu": "1"}}, "containers": containers})

    assert compute_eviction_request(by_pod, {}) == 256 << 20
    assert compute_eviction_request(without_memory, {}) == 0
    assert compute_eviction_request(read_pod({"containers": containers}), {}) == 64 << 20
