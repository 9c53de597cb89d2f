"""OOM kills of a JVM that the kernel of the node can cause."""

import json

from lab.parsers.engine import Engine
from lab.workload_stages.pod_history.jvm_kills import explain_jvm_kills
from lab.workload_stages.pod_history.timeline import Event, Kind
from lab.workload_stages.steps.stage import STAGE as STEPS
from lab.workload_stages.watch import stage
from tests.helpers.raw import edit_pod, read_raw


def list_watch_remarks(process, *, parameter="", args=()):
    """Return the remarks on the OOM-killed pod of the capture, if the kernel names this process as its victim."""
    raw = dict(read_raw("tests/data/captures/watch/raw"))
    raw["node-facts.txt"] = raw["node-facts.txt"].replace("== cmdline\n", f"== cmdline\n{parameter} ")
    edit_pod(raw, "pods-1.json", "oom-4", {"spec.containers.0.args": list(args)})
    (pod,) = [item for item in json.loads(raw["pods-1.json"])["items"] if item["metadata"]["name"] == "oom-4"]
    uid = pod["metadata"]["uid"].replace("-", "_")
    container_id = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    cgroup = f"/kubepods.slice/kubepods-pod{uid}.slice/cri-containerd-{container_id}.scope"
    raw["kernel-1.log"] = f"1797822496.610210 node kernel: oom-kill:task_memcg={cgroup},task={process},pid=377,uid=0\n"
    return " ".join(stage.list_remarks(stage.parse(raw).runs[0]["oom-4"]))


def test_the_kernel_parameter_is_named_for_a_jvm_that_may_not_see_its_limit():
    assert "--kernel-parameter cgroup_v1_proc=true" in list_watch_remarks("java")
    assert "JVM" in list_watch_remarks("java", parameter="cgroup_v1_proc=false", args=["-XX:MaxRAMPercentage=70"])


def test_it_is_not_named_where_the_kernel_cannot_be_the_cause():
    assert "JVM" not in list_watch_remarks("node")
    assert "JVM" not in list_watch_remarks("java", parameter="cgroup_v1_proc=true")
    assert "JVM" not in list_watch_remarks("java", args=["-Xmx2g"])
    assert "JVM" not in list_watch_remarks("java", args=["-Xmx$(HEAP)"])
    kill = Event(kind=Kind.OOM_KILL, time_s=1, pod="web", uid="1", container="app", process="java")
    assert explain_jvm_kills(Engine(hides_controllers=True), {"containers": [{"name": "app"}]}, [kill]) == []


def test_the_steps_stage_names_the_kernel_parameter():
    raw = dict(read_raw("tests/data/captures/steps"))
    assert "JVM" not in str(STEPS.notes(STEPS.parse(raw), {}))
    raw["1-kernel.log"] = raw["1-kernel.log"].replace("task=dd,", "task=java,")
    assert "cgroup_v1_proc=true" in str(STEPS.notes(STEPS.parse(raw), {}))
