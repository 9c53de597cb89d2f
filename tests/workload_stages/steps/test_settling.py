"""When pods count as settled or stuck, on a simulated clock."""

import json
import time
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from lab.core.model import NodeError, WaitTimeout
from lab.workload_stages.steps.settling import NOT_READY_TAINT, PodsStuck, get_transient_state
from lab.workload_stages.steps.waits import wait_for

NEW = {"limits": {"memory": "300M"}}
OLD = {"limits": {"memory": "64Mi"}}
UNSCHEDULABLE = [{"type": "PodScheduled", "reason": "Unschedulable"}]


def container(name, resources=NEW, **state):
    return [
        {"name": name, "ready": not state, "restartCount": 0, "state": state or {"running": {}}, "resources": resources}
    ]


def pod(**status):
    spec = {
        "resources": NEW,
        "containers": [{"name": "app", "resources": NEW}],
        "initContainers": [{"name": "proxy", "restartPolicy": "Always", "resources": NEW}],
    }
    running = {"phase": "Running", "containerStatuses": container("app"), "initContainerStatuses": container("proxy")}
    return {"metadata": {"generation": 3, "uid": "u"}, "spec": spec, "status": running | status}


def waiting(reason, phase="Pending"):
    return pod(phase=phase, containerStatuses=container("app", waiting={"reason": reason, "message": "why"}))


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"initContainerStatuses": container("proxy", OLD)}, "is being resized"),
        ({"initContainerStatuses": container("proxy", terminated={})}, "has a sidecar that is not running"),
        ({"containerStatuses": container("app", OLD)}, "is being resized"),
        ({"containerStatuses": container("app", {"limits": {"memory": "300M", "cpu": "1"}})}, ""),
        ({"resources": OLD}, "is being resized"),
        ({"resources": {"limits": {"memory": "292968Ki"}}}, ""),
        ({"observedGeneration": 2}, "is being resized"),
        ({"conditions": [{"type": "PodResizePending", "observedGeneration": 2}]}, "is being resized"),
        ({"conditions": [{"type": "PodResizePending", "observedGeneration": 3}]}, "has a pending resize"),
        ({"conditions": UNSCHEDULABLE, "nominatedNodeName": "node"}, "is preempting other pods"),
    ],
)
def test_transient_states(status, expected):
    assert get_transient_state(pod(**status)) == expected


@pytest.mark.parametrize(
    ("resource", "desired", "reported", "expected"),
    [
        ("memory", "1288490188800m", "1288490189", ""),
        ("memory", "1288490188800m", "1288490190", "is being resized"),
        ("cpu", "500m", "600m", "is being resized"),
    ],
)
def test_a_memory_limit_is_applied_in_whole_bytes(resource, desired, reported, expected):
    resized = pod(containerStatuses=container("app", {"limits": {resource: reported}}))
    resized["spec"]["containers"] = [{"name": "app", "resources": {"limits": {resource: desired}}}]

    assert get_transient_state(resized) == expected


@pytest.mark.parametrize(
    ("memory", "reported_cpu", "reason", "expected"),
    [
        ("1288490188800m", "1", "", ""),
        ("1288490188800m", "500m", "", "is being resized"),
        ("1288490188800m", "1", "Error", "is being resized"),
        ("1288490189", "1", "", "is being resized"),
    ],
)
def test_the_condition_that_a_fractional_limit_leaves_behind_is_ignored(memory, reported_cpu, reason, expected):
    resized = pod(
        containerStatuses=container("app", {"limits": {"cpu": reported_cpu, "memory": "1288490189"}}),
        conditions=[{"type": "PodResizeInProgress", "observedGeneration": 3, "reason": reason}],
    )
    resized["spec"]["containers"] = [{"name": "app", "resources": {"limits": {"cpu": "1", "memory": memory}}}]

    assert get_transient_state(resized) == expected


@pytest.fixture
def ctx(monkeypatch):
    ctx = SimpleNamespace(now=0.0, kubectl=MagicMock(), cluster=MagicMock(), progress=print)
    ctx.experiment = SimpleNamespace(node=SimpleNamespace(real_images=False))
    monkeypatch.setattr(time, "monotonic", lambda: ctx.now)
    monkeypatch.setattr(time, "sleep", lambda seconds: setattr(ctx, "now", ctx.now + seconds))
    ctx.kubectl.raw.return_value = '{"items": []}'
    return ctx


def settle(ctx, first, runs_at=1000):
    ctx.list_pods = lambda: {"web": first if ctx.now < runs_at else pod()}
    wait_for(ctx, "a", "settled", None, 120)


@pytest.mark.parametrize(
    ("first", "at"), [(waiting("CreateContainerError"), 18), (waiting("CrashLoopBackOff", "Running"), 120)]
)
def test_a_lasting_reason_is_a_result(ctx, first, at):
    with pytest.raises(PodsStuck, match="why"):
        settle(ctx, first)
    assert ctx.now == at


@pytest.mark.parametrize(("first", "at"), [(waiting("CreateContainerError"), 15), (pod(conditions=UNSCHEDULABLE), 2)])
def test_a_transient_reason_is_waited_out(ctx, first, at):
    settle(ctx, first, at)
    assert ctx.now == at


@pytest.mark.parametrize(
    ("message", "generation", "at"),
    [
        ("a limit below current usage", 3, 15),
        ("missing pod memory usage", 3, 120),
        ("a limit below current usage", 2, 120),
    ],
)
def test_a_refused_resize_ends_the_wait(ctx, message, generation, at):
    condition = {"type": "PodResizeInProgress", "reason": "Error", "message": message, "observedGeneration": generation}
    with pytest.raises(PodsStuck, match=message):
        settle(ctx, pod(conditions=[condition]))
    assert ctx.now == at


def test_a_missing_image_is_not_a_result(ctx):
    with pytest.raises(WaitTimeout, match="ErrImageNeverPull"):
        settle(ctx, waiting("ErrImageNeverPull"))


@pytest.mark.parametrize("message", ["open sysctl net.a file: no such file", "failed to setup network for sandbox"])
def test_a_limitation_of_the_node_is_not_a_result(ctx, message):
    event = {"reason": "FailedCreatePodSandBox", "involvedObject": {"uid": "u"}, "message": message}
    ctx.kubectl.raw.return_value = json.dumps({"items": [event]})
    with pytest.raises(WaitTimeout, match="does not start"):
        settle(ctx, waiting("ContainerCreating"))


def test_an_unschedulable_pod_settles_only_on_a_ready_node(ctx):
    settle(ctx, pod(conditions=UNSCHEDULABLE))
    ctx.kubectl.get.return_value = {"spec": {"taints": [{"key": NOT_READY_TAINT}]}}
    with pytest.raises(WaitTimeout):
        settle(ctx, pod(conditions=UNSCHEDULABLE))


@pytest.mark.parametrize("condition", ["60 s", "settled", "pod web Running"])
def test_a_crashed_kubelet_ends_every_wait(ctx, condition):
    ctx.list_pods = lambda: {"web": waiting("ContainerCreating")}
    ctx.cluster.check_processes.side_effect = [None, NodeError("the kubelet exited")]
    with pytest.raises(NodeError, match="the kubelet exited"):
        wait_for(ctx, "a", condition, None, 120)
    assert ctx.now <= 1


def test_a_probe_that_keeps_timing_out_is_a_result_with_real_images(ctx):
    ctx.experiment = SimpleNamespace(node=SimpleNamespace(real_images=True), pods=())
    subject = {"uid": "u", "fieldPath": "spec.containers{app}"}
    message = "Startup probe failed: context deadline exceeded"
    event = {"reason": "Unhealthy", "involvedObject": subject, "message": message}
    ctx.kubectl.raw.return_value = json.dumps({"items": [event]})
    with pytest.raises(PodsStuck, match=f"container app is not ready: {message}"):
        settle(ctx, pod(containerStatuses=[{"name": "app", "restartCount": 0, "state": {"running": {}}}]))


@pytest.mark.parametrize(
    ("policy", "exit_code", "changes", "expected"),
    [
        ("Never", 137, {}, ""),
        ("OnFailure", 0, {}, ""),
        ("OnFailure", 1, {}, "not ready"),
        ("Always", 0, {}, "not ready"),
        ("Always", 1, {"restartPolicy": "Never"}, ""),
        ("Never", 42, {"restartPolicyRules": [{"exitCodes": {"operator": "In", "values": [42]}}]}, "not ready"),
        ("Never", 42, {"restartPolicyRules": [{"exitCodes": {"operator": "NotIn", "values": [42]}}]}, ""),
    ],
)
def test_a_container_that_has_ended_for_good_keeps_no_step_waiting(policy, exit_code, changes, expected):
    half_ended = pod(containerStatuses=container("app") + container("job", OLD, terminated={"exitCode": exit_code}))
    half_ended["spec"]["restartPolicy"] = policy
    half_ended["spec"]["containers"].append({"name": "job", "resources": NEW, **changes})
    assert get_transient_state(half_ended) == expected


def test_a_pod_whose_containers_have_all_ended_still_needs_its_final_phase():
    ended = pod(containerStatuses=container("app", terminated={"exitCode": 0}))
    ended["spec"]["restartPolicy"] = "Never"
    assert get_transient_state(ended) == "not ready"


@pytest.mark.parametrize("generation", [None, 2])
@pytest.mark.parametrize(
    ("reported", "expected"), [(None, ""), (NEW, ""), (OLD, "is being resized"), ({}, "is being resized")]
)
def test_resources_are_compared_only_if_the_status_has_the_field(generation, reported, expected):
    """With in-place resize disabled, a patch increments the generation, but the kubelet reports no resources."""
    statuses = container("app", reported), container("proxy", reported)
    patched = pod(containerStatuses=statuses[0], initContainerStatuses=statuses[1])
    if reported is None:
        for (status,) in statuses:
            del status["resources"]
    if generation is None:
        del patched["metadata"]["generation"]
    else:
        patched["metadata"]["generation"] = generation
    assert get_transient_state(patched) == expected
