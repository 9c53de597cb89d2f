"""Pods that the node's memory pressure displaces are started again, and never recorded as a result."""

import json
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError, WaitTimeout
from lab.experiment.loading import assemble_experiment
from lab.nodes import host
from lab.stages import qos_class
from lab.stages.common.collecting import displacement, snapshot
from lab.stages.common.collecting.context import StageContext
from tests.helpers.captures import load
from tests.kubernetes.pressed_node import PressedNode
from tests.stages.node_programs import Clock

CONTAINER = {"name": "main", "ready": True, "restartCount": 0, "state": {"running": {}}}
RUNNING = {"phase": "Running", "containerStatuses": [CONTAINER]}
EVICTED = {"phase": "Failed", "reason": "Evicted", "message": "The node was low on resource: memory. "}
REJECTED = {**EVICTED, "message": "Pod was rejected: The node had condition: [MemoryPressure]. "}
NOT_SCHEDULED = {"type": "PodScheduled", "message": "0/1 nodes are available: 1 node(s) had untolerated taint(s)."}
REPELLED = {"phase": "Pending", "conditions": [NOT_SCHEDULED]}
DISPLACED = pytest.mark.parametrize("status", [EVICTED, REJECTED, REPELLED], ids=["evicted", "rejected", "repelled"])


def make_pod(status):
    metadata = {"name": "web", "namespace": "lab", "uid": "1"}
    return {"metadata": metadata, "spec": {"containers": [{"name": "main"}]}, "status": status}


@pytest.fixture
def machine(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(host, "time", clock)
    return PressedNode(clock, cache_mib=1024)


@pytest.fixture
def make_context(machine, tmp_path, monkeypatch):
    """A function that returns a context in which the pod gets the given statuses, one per creation."""

    def make(*statuses, case=None, listed=()):
        remaining = iter(statuses)

        def wait_started(self, cases):
            status = next(remaining)
            return {"web": make_pod(status)}, {} if status is RUNNING else {"web": "stuck"}

        def get(kind, *args):
            if kind == "pods":
                return {"items": listed}
            return machine.describe_node() if kind == "node" else machine.list_objects()

        monkeypatch.setattr(StageContext, "create_pods", lambda self, cases: {})
        monkeypatch.setattr(StageContext, "_wait_started", wait_started)
        cluster = Mock(node=machine.node, texts=load("v1.37.1", "class"))
        cluster.kubectl.get = get
        experiment = assemble_experiment(tmp_path, {"cases": {"web": case or {}}}, {})
        return StageContext(
            cluster=cluster, experiment=experiment, stamped=(), save=Mock(), params={}, seed=0, progress=print
        )

    return make


@DISPLACED
def test_a_displaced_pod_is_started_again_without_the_cache(make_context, machine, status):
    ctx = make_context(status, RUNNING)

    running, failures = ctx.start_pods(["web"])

    assert (list(running), failures) == (["web"], {})
    assert not machine.has_pressure
    ctx.kubectl.request_deletion.assert_called_once_with("lab", ["web"])


@DISPLACED
def test_a_pod_that_is_displaced_twice_fails_the_stage(make_context, status):
    with pytest.raises(NodeError, match=r"^memory pressure on the node kept web from running: .* MiB\. Use `--size"):
        make_context(status, status).start_pods(["web"])


def test_an_eviction_for_another_resource_stays_a_result(make_context, machine):
    status = {**EVICTED, "message": "The node was low on resource: ephemeral-storage. "}

    assert make_context(status).start_pods(["web"]) == ({}, {"web": "stuck"})
    assert machine.cache_mib


def test_an_eviction_just_before_the_snapshot_fails_the_stage(make_context):
    ctx = make_context(RUNNING)
    ctx.kubectl.get_text.return_value = json.dumps({"items": [make_pod(EVICTED)]})

    with pytest.raises(NodeError, match="memory pressure on the node kept web from running"):
        snapshot.measure_pods(ctx, qos_class.STAGE)


def test_only_the_taint_of_memory_pressure_has_to_end_before_the_steps(make_context, machine):
    ctx = make_context()
    machine.cache_mib = 0
    taints = [{"key": "example.com/dedicated"}]
    node = {**machine.describe_node(), "spec": {"taints": taints}}
    machine.describe_node = lambda: node

    ctx.wait_healthy(allow_other_taints=True)
    taints.append({"key": "node.kubernetes.io/memory-pressure"})
    with pytest.raises(WaitTimeout, match=r"last state: the node has the taint node\S+memory-pressure$"):
        ctx.wait_healthy(allow_other_taints=True)


def test_the_cache_of_pods_that_fill_it_themselves_is_left_alone(make_context, machine):
    ctx = make_context(EVICTED, case={"file_mib": 1024}, listed=[make_pod(RUNNING)])
    machine.run = Mock(side_effect=machine.run)

    with displacement.prevent(ctx.cluster, ctx.experiment):
        assert ctx.start_pods(["web"]) == ({}, {"web": "stuck"})
    machine.run.assert_not_called()
    with pytest.raises(NodeError, match="does not drop the page cache of running pods"):
        ctx.wait_healthy()
    assert machine.cache_mib == 1024
