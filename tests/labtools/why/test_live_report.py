"""The report on a live pod, for cases that a lab node does not produce."""

from unittest.mock import Mock

from labtools.cluster.client import ClusterReader, KubectlError
from labtools.why.live import MIRROR, OomKill, inspect_pod, predict_order


def build_pod(name, status=(), **spec):
    container = {"name": "app", "resources": {"requests": {"cpu": "500m", "memory": "100"}}}
    running = {"name": "app", "containerID": "containerd://abc", "state": {"running": {}}, **dict(status)}
    return {
        "metadata": {"name": name, "namespace": "n", "uid": name},
        "spec": {"nodeName": "node", "containers": [container], **spec},
        "status": {"qosClass": "Burstable", "allocatedResources": {"memory": "100"}, "containerStatuses": [running]},
    }


def test_order_with_resizes_ties_exemptions_and_missing_statistics():
    static = build_pod("static")
    static["metadata"]["annotations"] = {MIRROR: "hash"}
    pods = [
        static,
        build_pod("critical", priority=2_000_000_000),
        build_pod("a"),
        build_pod("b"),
        build_pod("resizing", {"allocatedResources": {"memory": "10"}, "resources": {"requests": {"memory": "500"}}}),
        build_pod("cpu-only", resources={"requests": {"cpu": "1"}}),
    ]
    order = predict_order([*pods, build_pod("new", priority=9)], {pod["metadata"]["uid"]: {"": 50} for pod in pods})
    assert [(pod.position, pod.name) for pod in order] == [
        (1, "new"),
        (2, "cpu-only"),
        (3, "resizing"),
        (4, "a"),
        (4, "b"),
    ]


def test_a_lower_priority_is_evicted_before_a_larger_excess():
    pods = [build_pod("large", priority=1000), build_pod("small", priority=-1)]
    order = predict_order(pods, {"large": {"": 900}, "small": {"": 200}})
    assert [pod.name for pod in order] == ["small", "large"]


def test_proxy_permission_alone_shows_the_weights_of_an_older_runtime():
    reader = Mock(ClusterReader)
    reader.get_node.side_effect = reader.list_pods.side_effect = KubectlError("Error from server (Forbidden): no")
    reader.get_version.return_value = "v1.36.5"
    reader.query_kubelet.side_effect = ['{"pods": []}', 'container_spec_cpu_shares{id="/abc"} 500']

    report = inspect_pod(build_pod("web"), reader)

    assert report.weight_formula == "linear"
    assert report.cgroups[1].computed["cpu.weight"] == report.cgroups[1].actual["cpu.weight"] == 20
    assert report.eviction_order is None
    assert [gap.permission for gap in report.missing] == ["get nodes", None, "list pods in all namespaces"]


def test_a_terminated_pod_is_explained_from_its_status():
    ends = {
        key: {"terminated": {"reason": "OOMKilled", "finishedAt": time}}
        for key, time in (("state", "2"), ("lastState", "1"))
    }
    pod = build_pod("job", {**ends, "restartCount": 3})
    reader = Mock(ClusterReader)
    pod["status"]["phase"] = "Failed"

    assert inspect_pod(pod, reader).last_oom_kill == OomKill("app", "2", 3)
    reader.query_kubelet.assert_not_called()
