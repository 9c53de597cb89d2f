"""`lab why` opens with what went wrong in a pod's status, and does not advise the limit that caused it."""

import json
from pathlib import Path

import pytest

from lab.cli.main import main
from labtools.cluster.client import ClusterReader, KubectlError
from tests.conftest import ROOT

TIME = "2026-12-01T10:00:00Z"
OOM = {"terminated": {"reason": "OOMKilled", "exitCode": 137, "finishedAt": TIME}}
LIMITED = {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "200m", "memory": "128Mi"}}
UNLIMITED = {"requests": {"memory": "64Mi"}}
LOW_ON_MEMORY = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 90Mi."
FIND_LIMIT = "lab try pods.json --real-images --find-limit"


def make_pod(name="web-5d-a", resources=LIMITED, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": "shop",
            "uid": name,
            "labels": {"pod-template-hash": "5d"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": name.rpartition("-")[0]}],
        },
        "spec": {"nodeName": "n", "containers": [{"name": "app", "image": "a", "resources": resources}], **spec},
        "status": {
            "phase": "Running",
            "qosClass": "Burstable",
            "containerStatuses": [{"name": "app", "containerID": "containerd://abc", "state": {"running": {}}}],
        },
    }


def make_killed(name="web-5d-a", resources=LIMITED, **spec):
    pod = make_pod(name, resources, **spec)
    pod["status"]["containerStatuses"][0].update(lastState=OOM, restartCount=9)
    return pod


def make_evicted(name):
    pod = make_pod(name)
    pod["status"].update(phase="Failed", reason="Evicted", message=LOW_ON_MEMORY)
    return pod


@pytest.fixture
def why(tmp_path, monkeypatch, capsys):
    """Run `lab why` on a list of objects. Return its words, or the pods of ``--json``."""
    monkeypatch.chdir(tmp_path)

    def run(*objects, flags="", code=0):
        Path("pods.json").write_text(json.dumps({"kind": "List", "items": objects}))
        paths = ["pods.json"] if objects else []
        assert main(["why", *paths, *flags.split()]) == code
        output = capsys.readouterr().out
        return json.loads(output)["pods"] if "--json" in flags else " ".join(output.split())

    return run


@pytest.fixture
def cluster(monkeypatch):
    """The responses of a cluster by path, without the query. Other requests are forbidden."""
    node = {"capacity": {"cpu": "2", "memory": "8Gi"}, "nodeInfo": {"kubeletVersion": "v1.37.1"}}
    responses = {
        "version": {"gitVersion": "v1.37.1"},
        "api/v1/nodes/n": {"status": node},
        "api/v1/nodes/n/proxy/stats/summary": {"pods": []},
    }

    def request(reader, path):
        response = responses.get(path.partition("?")[0])
        if response is None:
            raise KubectlError("Error from server (Forbidden): no")
        return (response if isinstance(response, str) else json.dumps(response)).encode()

    monkeypatch.setattr(ClusterReader, "_require_cluster", lambda reader: None)
    monkeypatch.setattr(ClusterReader, "_request", request)
    return responses


def get_advice(entry):
    return entry["answers"][-1]["higher"]["write"]


@pytest.mark.parametrize("state", ["state", "lastState"])
@pytest.mark.parametrize("flags", ["", "--details"])
def test_an_oom_kill_comes_first_and_replaces_the_advice(why, state, flags):
    pod = make_pod()
    assert "To be Guaranteed" in why(pod, flags=flags)
    pod["status"]["containerStatuses"][0][state] = OOM
    output = why(pod, flags=flags)
    assert output.startswith(f"Pod web-5d-a namespace shop, pods.json:1 OOM-killed: container `app` at {TIME}.")
    assert output.index("limit is 128Mi") < output.index(FIND_LIMIT) < output.index("Burstable")
    assert "Guaranteed," not in output
    assert ("kubepods" in output) == bool(flags)


def test_a_running_init_container_is_given_with_the_condition_that_it_blocks(why):
    message = "containers with incomplete status: [wait]"
    pod = make_pod(initContainers=[{"name": "wait", "image": "a"}])
    pod["status"] = {
        "phase": "Pending",
        "conditions": [{"type": "Initialized", "status": "False", "message": message}],
        "initContainerStatuses": [{"name": "wait", "ready": False, "started": True, "state": {"running": {}}}],
    }
    output = why(pod)
    assert output.index("`wait`") < output.index(f"not initialized: {message}") < output.index("Burstable")


def test_json_has_the_kill_and_no_advice_for_its_whole_workload(why):
    template = {"spec": make_pod()["spec"]}
    controllers = [
        {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {"template": template}}
        for kind, name in (("Deployment", "web"), ("ReplicaSet", "web-5d"))
    ]
    killed, *related, other = why(
        make_killed(), make_pod("web-5d-b"), *controllers, make_pod("db-5d-a"), flags="--json"
    )
    [problem] = killed["problems"]
    assert (problem["kind"], problem["container"], problem["restarts"]) == ("oom_kill", "app", 9)
    assert problem["memory_limits"] == {"container": 128 << 20}
    assert problem["command"] == "kubectl get pod web-5d-a -n shop -o yaml | lab try - --real-images --find-limit"
    assert [entry["problems"] for entry in related] == [[], [], []]
    assert [get_advice(entry) for entry in (killed, *related)] == [[], [], [], []]
    assert get_advice(other)


def test_one_killed_replica_marks_the_shared_row(why):
    replicas = make_pod("web-5d-a"), make_killed("web-5d-b"), make_pod("web-5d-c")
    assert "OOM-killed: container `app` in 1 of 3 pods, web-5d-b" in why(*replicas)
    others = [make_pod(f"{name}-5d-a") for name in "abc"]
    output = why(*others, *replicas)
    assert output.startswith("Pods with problems: 1 (1 OOM-killed)")
    assert "CLASS REASON FOR THE CLASS LOCATION shop Deployment web 3 OOM-killed (1 of 3) Burstable" in output
    assert "PROBLEM" not in why(*others, replicas[0])


@pytest.mark.parametrize(
    ("key", "fields", "expected", "limits"),
    [
        ("initContainer", {"resources": {"limits": {"memory": "32Mi"}}}, "init container `x`", {"container": 32 << 20}),
        ("initContainer", {"restartPolicy": "Always"}, "sidecar `x`", None),
        ("ephemeralContainer", {}, "ephemeral container `x`", {"pod": 128 << 20}),
    ],
)
def test_every_kind_of_container_is_read(why, key, fields, expected, limits):
    pod = make_pod(**{f"{key}s": [{"name": "x", **fields}]})
    pod["status"][f"{key}Statuses"] = [{"name": "x", "state": OOM}]
    [problem] = why(pod, flags="--json")[0]["problems"]
    assert problem["summary"].startswith(f"OOM-killed: {expected}")
    assert problem["memory_limits"] == limits


def test_a_pod_level_limit_is_not_called_the_containers(why):
    pod = make_killed(resources=UNLIMITED)
    pod["spec"]["resources"] = {"limits": {"memory": "256Mi"}}
    # The kubelet reports the inherited limit for the container.
    pod["status"]["containerStatuses"][0]["resources"] = {"limits": {"memory": "256Mi"}}
    assert why(pod, flags="--json")[0]["problems"][0]["memory_limits"] == {"pod": 256 << 20}
    pod = make_killed()
    pod["spec"]["resources"] = {"limits": {"memory": "256Mi"}}
    pod["spec"]["containers"].append({"name": "other"})
    assert "is 128Mi. The pod's containers share a memory limit of 256Mi. It reached one of" in why(pod)


@pytest.mark.parametrize(
    ("annotation", "is_default"),
    [
        ("cpu, memory request for container app; cpu, memory limit for container app", True),
        ("memory request for container app; cpu limit for container app", False),
        ("memory limit for container app-2", False),
    ],
)
def test_a_limit_from_a_limit_range_is_attributed_to_it(why, annotation, is_default):
    pod = make_killed()
    pod["metadata"]["annotations"] = {"kubernetes.io/limit-ranger": f"LimitRanger plugin set: {annotation}"}
    assert ("128Mi, set by a LimitRange" in why(pod)) == is_default


@pytest.mark.parametrize(
    ("annotation", "added"),
    [
        ("memory request for container app", "the memory request of container `app`."),
        (
            "cpu, memory request for container app; cpu limit for container app; cpu limit for init container setup",
            "the CPU and memory requests and the CPU limit of container `app`; the CPU limit of container `setup`.",
        ),
    ],
)
def test_a_stored_pod_names_what_a_limit_range_added(why, annotation, added):
    pod = make_killed()
    del pod["status"]["containerStatuses"]
    assert "LimitRange" not in why(pod)
    pod["metadata"]["annotations"] = {"kubernetes.io/limit-ranger": f"LimitRanger plugin set: {annotation}"}
    assert f"When the pod was created, a LimitRange added {added}" in why(pod)


def test_a_raised_limit_is_not_blamed(why):
    pod = make_killed(resources={"limits": {"memory": "512Mi"}})
    pod["metadata"]["generation"] = 2
    output = why(pod)
    assert "may have been lower" in output
    assert "It reached" not in output
    pod["status"]["containerStatuses"][0]["resources"] = {"limits": {"memory": "128Mi"}}
    assert "limit is 128Mi (the resize to 512Mi has not taken effect). It reached" in why(pod)


def test_a_shortage_of_the_node_is_not_blamed_on_a_limit(why):
    evicted = make_evicted("web-5d-a")
    evicted["status"]["containerStatuses"][0]["state"] = OOM
    newer = {"limits": [{"type": "Container", "default": {"memory": "1Gi"}}]}
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "a"}, "spec": newer}
    outputs = {
        "no memory limit, so the node ran out": why(make_killed(resources=UNLIMITED), limit_range),
        "The node has only 100Mi": why(make_killed(), flags="--node-memory 100Mi"),
        "The node was short of memory": why(evicted),
    }
    for expected, output in outputs.items():
        assert expected in output
        assert "It reached" not in output
        assert "--find-limit" not in output
        assert "To be Guaranteed" not in output


@pytest.mark.parametrize(
    ("capture", "expected"),
    [
        (
            "captures/watch/raw/pods-1.json",
            {
                "crash-loop-3": ["failure"],
                "evicted-14": ["eviction"],
                "init-fails-9": ["failure"],
                "init-hangs-10": ["not_ready"],
                "never-ready-7": ["not_ready"],
                "no-command-12": ["failure"],
                "non-root-13": ["start_failure"],
                "oom-4": ["oom_kill"],
                "probe-5": ["sigkill"],
                "restarted-2": ["restart"],
                "was-ready-8": ["not_ready"],
            },
        ),
        ("captures/timeline/9-pods.json", {"filler": ["disruption"], "scratch": ["eviction"]}),
    ],
)
def test_the_statuses_of_real_nodes(why, capture, expected):
    """Exit code 137 of an evicted or preempted container, or of the sidecar of a finished pod, is no incident."""
    pods = json.loads((ROOT / "tests" / "data" / capture).read_text())["items"]
    kinds = {
        entry["pod"].removeprefix("Pod "): [problem["kind"] for problem in entry["problems"]]
        for entry in why(*pods, flags="--json")
    }
    assert {name: found for name, found in kinds.items() if found} == expected


@pytest.mark.parametrize(("status", "kinds"), [("True", ["eviction"]), ("False", [])])
def test_an_eviction_through_the_api(why, status, kinds):
    pod = make_pod()
    pod["status"]["conditions"] = [{"type": "DisruptionTarget", "status": status, "reason": "EvictionByEvictionAPI"}]
    assert [problem["kind"] for problem in why(pod, flags="--json")[0]["problems"]] == kinds


@pytest.mark.matrix
@pytest.mark.parametrize("value", [1, "a", [1], {"terminated": 1}, {"terminated": {"exitCode": [], "reason": {}}}])
def test_a_malformed_status_does_not_hide_a_kill(why, value):
    pods = [make_killed(f"p{number}-a") for number in range(5)]
    pods[0]["status"]["containerStatuses"][0]["state"] = value
    pods[1]["status"]["containerStatuses"][0]["restartCount"] = value
    pods[2]["status"].update(reason=value, message=value, conditions=value, initContainerStatuses=value)
    pods[3]["metadata"].update(annotations=value, generation=value)
    pods[4]["spec"]["containers"][0]["resources"] = {"limits": {"memory": "lots"}}
    assert why(*pods, flags="--details", code=2).count("OOM-killed: container") == 5


def test_a_cluster_table_includes_evicted_pods(why, cluster):
    done = make_pod("job-a")
    done["status"]["phase"] = "Succeeded"
    running = [make_pod(f"{name}-5d-a") for name in ("a", "b", "web")]
    cluster["api/v1/pods"] = {"items": [done, *running, make_evicted("web-5d-b")]}
    output = why(flags="--live")
    assert "THE CLASS shop Deployment web 1 Evicted Burstable" in output
    assert LOW_ON_MEMORY in output
    assert "job" not in output
    entries = why(flags="--live -A web --json")
    assert [(entry["pod"], "live" in entry) for entry in entries] == [("Pod web-5d-a", True), ("Pod web-5d-b", False)]


@pytest.mark.parametrize(("periods", "throttled", "is_heavy"), [(1000, 990, True), (1000, 100, False), (9, 9, False)])
def test_heavy_throttling_comes_first(why, cluster, periods, throttled, is_heavy):
    cluster["api/v1/namespaces/shop/pods/web-5d-a"] = make_pod()
    samples = {"cpu_cfs_periods_total": periods, "cpu_cfs_throttled_periods_total": throttled}
    lines = [f'container_{name}{{id="/abc"}} {value}' for name, value in samples.items()]
    cluster["api/v1/nodes/n/proxy/metrics/cadvisor"] = "\n".join(lines)
    output = why(flags="--live -n shop web-5d-a")
    assert ("cluster Throttled: container `app` (99.0% of 1000 periods)" in output) == is_heavy
    assert ("To be Guaranteed" in output) != is_heavy
    assert "computed actual" in output
    assert "kubepods" not in output
    assert "kubepods" in why(flags="--live -n shop web-5d-a --details")
    assert bool(why(flags="--live -n shop web-5d-a --json")[0]["problems"]) == is_heavy


@pytest.mark.parametrize(("time", "is_shortage"), [("2026-12-01T10:00:01Z", True), ("2026-12-01T09:00:00Z", False)])
def test_a_system_oom_event_explains_a_kill_at_that_time(why, cluster, time, is_shortage):
    cluster["api/v1/namespaces/shop/pods/web-5d-a"] = make_killed()
    assert "Requires permission to list events" in why(flags="--live -n shop web-5d-a")
    cluster["api/v1/events"] = {"items": [{"firstTimestamp": time, "lastTimestamp": time}]}
    output = why(flags="--live -n shop web-5d-a --context c")
    assert ("The node was short of memory" in output) == is_shortage
    assert ("--find-limit" in output) != is_shortage
    assert "kubectl --context=c get pod web-5d-a -n shop -o yaml | lab try - --real-images" in output


@pytest.mark.parametrize("reason", ["RestartingAllContainers", "ContainerStatusUnknown"])
def test_a_placeholder_is_neither_an_exit_code_nor_a_kill(why, reason):
    pod = make_pod()
    ended = {"terminated": {"reason": reason, "exitCode": 137}}
    pod["status"]["containerStatuses"][0].update(lastState=ended, restartCount=1)

    (problem,) = why(pod, flags="--json")[0]["problems"]
    assert (problem["kind"], problem["exit_code"]) == ("restart", None)
    assert "137" not in why(pod).replace("1.37", "")


def test_a_pending_pod_gets_the_reason_of_the_scheduler_and_no_advice(why):
    pod = make_pod()
    message = "0/1 nodes are available: 1 Insufficient memory. preemption: 0/1 nodes are available."
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    pod["status"] = {"phase": "Pending", "qosClass": "Burstable", "conditions": [condition]}

    output = why(pod)
    assert "Pending (Unschedulable). 0/1 nodes are available: 1 Insufficient memory. Stored as" in output
    assert "To be Guaranteed" not in output
    assert "To be Guaranteed" in why(make_pod())


@pytest.mark.parametrize(("reason", "is_problem"), [("ImagePullBackOff", True), ("ContainerCreating", False)])
def test_a_container_that_cannot_start_gets_the_reason_of_the_kubelet(why, reason, is_problem):
    pod = make_pod()
    pod["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": reason, "message": "no such tag"}}
    assert (f"Cannot start: container `app` ({reason}). no such tag" in why(pod)) == is_problem


@pytest.mark.parametrize(
    ("metrics", "expected"),
    [
        (
            'container_oom_events_total{id="/abc"} 20',
            "OOM-killed: processes in container `app`, which kept running",
        ),
        ('container_oom_events_total{id="/abc"} 0', "No OOM kill in the kubelet's counters"),
        ('container_oom_events_total{id="/other"} 0', "Cannot tell whether processes were OOM-killed"),
        (None, "Cannot tell whether processes were OOM-killed"),
    ],
)
def test_killed_workers_are_read_from_the_counter_of_the_kubelet(why, cluster, metrics, expected):
    cluster["api/v1/namespaces/shop/pods/web-5d-a"] = make_pod()
    cluster["api/v1/nodes/n/proxy/metrics/cadvisor"] = metrics
    output = why(flags="--live -n shop web-5d-a")

    is_killed = expected.startswith("OOM-killed")
    assert expected in output
    assert ("No OOM kill" in output) == expected.startswith("No OOM kill")
    assert ("To be Guaranteed" in output) != is_killed
    assert ("-o yaml | lab try - --real-images --find-limit" in output) == is_killed


def test_a_pod_that_is_being_created_gets_the_event_of_the_kubelet(why, cluster):
    pod = make_pod()
    pod["status"]["phase"] = "Pending"
    pod["status"]["containerStatuses"] = [{"name": "app", "state": {"waiting": {"reason": "ContainerCreating"}}}]
    cluster["api/v1/namespaces/shop/pods/web-5d-a"] = pod
    events = [{"reason": "FailedMount", "message": "configmap a not found"}, {"reason": "FailedScheduling"}]
    cluster["api/v1/namespaces/shop/events"] = {"items": events}

    assert "Cannot start (FailedMount). configmap a not found" in why(flags="--live -n shop web-5d-a")


@pytest.mark.parametrize(("year", "is_uncertain"), [(2027, True), (2025, False)])
def test_a_running_pod_is_not_cleared_if_its_node_has_run_out_of_memory(why, cluster, year, is_uncertain):
    pod = make_pod()
    pod["status"] |= {"phase": "Running", "startTime": "2026-01-01T00:00:00Z"}
    cluster["api/v1/namespaces/shop/pods/web-5d-a"] = pod
    cluster["api/v1/nodes/n/proxy/metrics/cadvisor"] = 'container_oom_events_total{id="/abc"} 0'
    cluster["api/v1/events"] = {"items": [{"lastTimestamp": f"{year}-01-01T00:00:00Z"}]}

    output = why(flags="--live -n shop web-5d-a")

    assert ("the node ran out of memory at" in output) == is_uncertain
    assert ("No OOM kill" in output) != is_uncertain


@pytest.mark.parametrize(
    ("resource", "resources", "ranking", "is_advised"),
    [
        ("ephemeral-storage", LIMITED, "use more ephemeral-storage than they request", True),
        ("ephemeral-storage", {"limits": {"ephemeral-storage": "1Gi"}}, "than they request", False),
        ("memory", LIMITED, "use more memory than they request", False),
        ("memory", {"requests": {"memory": "0"}, "limits": {"memory": "1Gi"}}, "than they request", True),
        ("pids", {}, "lower priority, then those with the most processes", False),
        ("inodes", {}, "lower priority, then those with the most files", False),
    ],
)
def test_an_eviction_is_explained_by_its_resource(why, resource, resources, ranking, is_advised):
    pod = make_pod(resources=resources)
    pod["status"].update(phase="Failed", reason="Evicted", message=f"The node was low on resource: {resource}. ")
    output = why(pod)
    assert ranking in output
    assert (f"This pod requests no {resource}" in output) == is_advised


def test_an_eviction_at_the_pods_own_limit_has_no_ranking(why):
    pod = make_pod()
    pod["status"].update(phase="Failed", reason="Evicted", message='Usage of EmptyDir volume "a" exceeds the limit.')
    assert "first evicts" not in why(pod)


@pytest.mark.parametrize(
    "text",
    [
        "Name:         web\nNamespace:    shop\nMessage:      low on resource: memory\n",
        "Name:         web\nNamespace:    shop\nStatus:       Running\n",
        "$ kubectl describe pod web\r\nName:  web\r\nNamespace:  shop\r\nLabels:  a=b\r\n         c=d\r\n",
    ],
    ids=["invalid YAML", "valid YAML", "with its command"],
)
def test_the_output_of_describe_gets_the_right_command(tmp_path, capsys, text):
    (tmp_path / "pod.txt").write_bytes(text.encode())
    assert main(["why", str(tmp_path / "pod.txt")]) == 2
    output = capsys.readouterr()
    assert "kubectl get pod web -n shop -o yaml" in " ".join((output.out + output.err).split())


@pytest.mark.parametrize(("started", "probe"), [(True, "readiness"), (False, "startup")])
def test_a_container_that_is_not_ready_comes_first_with_its_probe(why, started, probe):
    pod = make_pod()
    pod["spec"]["containers"][0].update(readinessProbe={"grpc": {"port": 1}}, startupProbe={"grpc": {"port": 1}})
    pod["status"]["containerStatuses"][0].update(ready=False, started=started)
    output = why(pod)
    assert f"pods.json:1 Not ready: container `app`. It is running, but its {probe} probe is not passing." in output
    assert [problem["kind"] for problem in why(pod, flags="--json")[0]["problems"]] == ["not_ready"]
    assert f"its {probe} probe" in why(pod, *(make_pod(f"{name}-5d-a") for name in "abc"))

    pod["metadata"]["deletionTimestamp"] = TIME
    assert "The pod is being deleted." in why(pod)


def test_the_ready_condition_is_quoted_unless_the_pod_has_finished(why):
    pod = make_pod()
    pod["status"]["containerStatuses"][0].update(ready=True, restartCount=1)
    condition = {"type": "Ready", "status": "False", "reason": "ReadinessGatesNotReady", "message": "gate is unset"}
    pod["status"]["conditions"] = [condition]
    assert "Not ready (ReadinessGatesNotReady). gate is unset" in why(pod)

    pod["status"]["phase"] = "Succeeded"
    assert "Not ready" not in why(pod)


@pytest.mark.parametrize("quantity", ["9" * 5000, "0." + "9" * 5000], ids=["integer", "fraction"])
def test_a_quantity_with_thousands_of_digits_is_one_short_error(why, quantity):
    output = why(make_pod(resources={"requests": {"cpu": quantity}}), code=2)
    assert "requests.cpu is not a Kubernetes quantity" in output
    assert len(output) < 500


def test_the_result_of_a_dry_run_is_not_a_pod_that_waits(why):
    pod = make_pod() | {"status": {"phase": "Pending", "qosClass": "BestEffort"}}
    assert "Not ready" not in why(pod)

    pod["metadata"]["resourceVersion"] = "7"
    [problem] = why(pod, flags="--json")[0]["problems"]
    assert (problem["kind"], problem["reason"]) == ("not_ready", None)
    assert "The pod is Pending" in problem["cause"]
