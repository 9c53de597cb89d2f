"""The state of the fake cluster. Every change takes time, so that the lab has to wait for it."""

from functools import partial

from lab.core.model import JSON, sha256_text
from lab.experiment.schema import NAMESPACE, NODE
from tests.stages.requests.clock import Clock
from tests.stages.requests.journal import KERNEL, KLOG, KUBELET, Journal

START_S = 0.5
RESIZE_S = 1.0
NODE_LOST_S = 50.0
REACTION_S = 2.0
"""The time until the kubelet notices something on the node, and again until it reports the result."""


class FakeCluster:
    def __init__(self) -> None:
        self.clock = Clock()
        self.journal = Journal(self.clock)
        self.pods: dict[str, JSON] = {}
        """By name: no scenario uses a name in two namespaces."""
        self.namespaces = {NAMESPACE, "kube-system"}
        """Those that have their default ServiceAccount."""
        self.has_pressure = False
        self.are_loads_over = True
        self.broken_pods: set[str] = set()
        """The pods whose containers cannot be created."""
        self.rejected_pods: set[str] = set()
        """The pods that the API server rejects."""
        self.kubelet_error = ""
        """The error with which a restarted kubelet exits."""
        self.node_ready = "True"

    def describe_node(self) -> JSON:
        conditions = [
            {"type": "Ready", "status": self.node_ready},
            {"type": "MemoryPressure", "status": str(self.has_pressure)},
        ]
        return {"kind": "Node", "metadata": {"name": NODE}, "spec": {}, "status": {"conditions": conditions}}

    def create_pod(self, pod: JSON) -> None:
        name = pod["metadata"]["name"]
        metadata = {**pod["metadata"], "uid": f"uid-{name}", "generation": 1, "resourceVersion": "1"}
        self.pods[name] = {**pod, "metadata": metadata, "status": {"phase": "Pending"}}
        if "schedulerName" not in pod["spec"]:
            self.clock.schedule(START_S, partial(self.start_pod, name))

    def create_mirror_pod(self, pod: JSON) -> None:
        name = pod["metadata"]["name"]
        annotations = {"kubernetes.io/config.mirror": f"hash-{name}"}
        metadata = {**pod["metadata"], "name": f"{name}-{NODE}", "annotations": annotations}
        self.create_pod({**pod, "metadata": metadata})

    def leave_pod(self, name: str) -> None:
        """Add a running pod, as an earlier stage would have left it."""
        self.create_pod({"metadata": {"name": name, "namespace": NAMESPACE}, "spec": {"containers": [{"name": "a"}]}})
        self.start_pod(name)

    def start_pod(self, name: str, restarts: int = 0) -> None:
        if name not in self.pods:
            return
        statuses = []
        for container in self.pods[name]["spec"]["containers"]:
            status = {"name": container["name"], "restartCount": restarts}
            if name in self.broken_pods:
                status["state"] = {"waiting": {"reason": "CreateContainerConfigError", "message": "no such secret"}}
            else:
                identifier = sha256_text(f"{name}/{container['name']}/{restarts}")
                status |= {"ready": True, "started": True, "state": {"running": {}}}
                status["containerID"] = f"containerd://{identifier}"
            statuses.append(status)
        phase = "Pending" if name in self.broken_pods else "Running"
        ready = {"type": "Ready", "status": str(phase == "Running")}
        self.pods[name]["status"] = {"phase": phase, "containerStatuses": statuses, "conditions": [ready]}

    def fail_probe(self, name: str) -> None:
        self.pods[name]["status"]["containerStatuses"][0]["ready"] = False
        self.pods[name]["status"]["conditions"] = [{"type": "Ready", "status": "False"}]

    def change_node_status(self, ready: str, delay_s: float) -> None:
        self.clock.schedule(delay_s, partial(setattr, self, "node_ready", ready))

    def delete_pod(self, name: str, grace_s: float) -> None:
        """Remove a pod after its whole grace period, as if its containers ignored SIGTERM."""
        if name in self.pods:
            self.pods[name]["metadata"]["deletionTimestamp"] = "2027-01-15T08:00:00Z"
            self.clock.schedule(grace_s, partial(self.pods.pop, name, None))

    def resize_pod(self, name: str) -> None:
        conditions = [{"type": "PodResizeInProgress", "status": "True"}]
        self.pods[name]["status"]["conditions"] = conditions
        self.clock.schedule(RESIZE_S, conditions.clear)

    def kill_container(self, name: str) -> None:
        """OOM-kill the first container of a pod. Its status shows the restart later."""
        status = self.pods[name]["status"]["containerStatuses"][0]
        identifier = status["containerID"].removeprefix("containerd://")
        self.journal.write(KERNEL, f"Tasks in /cri-containerd-{identifier}.scope are going to be killed")
        self.journal.write(KERNEL, "Memory cgroup out of memory: Killed process 100 (sh)")
        self.clock.schedule(REACTION_S, partial(self.start_pod, name, status["restartCount"] + 1))

    def evict_pod(self, name: str) -> None:
        """Decide to evict a pod. Its status shows the eviction later."""
        self.journal.write(KUBELET, f'{KLOG} eviction_manager.go:1] "Evicting pod" pod="{NAMESPACE}/{name}"')
        status = {"phase": "Failed", "reason": "Evicted"}
        self.clock.schedule(REACTION_S, partial(self.pods[name].update, status=status))

    def change_pressure(self, has_pressure: bool) -> None:
        self.clock.schedule(REACTION_S, partial(setattr, self, "has_pressure", has_pressure))
