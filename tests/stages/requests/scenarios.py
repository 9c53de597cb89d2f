"""The scenarios. Keep each to one behaviour: a ``RevisionChange`` that affects one excuses every difference in it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import Cell, Gate
from lab.experiment.loading import read_experiment
from lab.experiment.model import Experiment
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.responses import STATIC_POD_PATH

UPSTREAM = Cell(distro="upstream", version="v1.37.1")
K3S = Cell(distro="k3s", version="v1.37.1+k3s1")
GATES = ("PodLevelResources=false", "MutatingAdmissionPolicy=true")
COMPONENT_GATES = ("InPlacePodVerticalScaling=false@apiserver", "MemoryQoS=true@kubelet")

WEB = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 5
  containers:
    - {name: app, image: example.com/app:1, resources: {requests: {cpu: 100m, memory: 64Mi}}}
"""
SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 80}]}}"
QUOTA = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods}, spec: {hard: {pods: 1}}}"
POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: policy}
spec:
  validations: [{expression: "true"}]
"""
SHOP = """
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: baseline}}
"""
SYSTEM_WEB = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: agent, namespace: kube-system}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: kube-system}
spec: {serviceAccountName: agent, containers: [{name: app, image: example.com/app:1}]}
"""
TENANTS = {
    "web.yaml": WEB.replace("name: web", "name: web, namespace: shop"),
    "db.yaml": WEB.replace("name: web", "name: db, namespace: data"),
}
PRIORITY = 'cases.low = { template = "priorityclass.yaml.j2", name = "low", value = -1 }'
START = '{ name = "start", apply = "web" }'


@dataclass(frozen=True, kw_only=True)
class Scenario:
    """An experiment, and the stage to record. Without a ``stage``, the installation is recorded.

    ``cases`` is the text of cases.toml. ``events`` happen in the cluster at these seconds after the stage starts.
    """

    stage: str = ""
    cases: str = ""
    manifests: Mapping[str, str] = field(default_factory=lambda: {"web.yaml": WEB})
    events: Mapping[float, Callable[[FakeCluster], object]] = field(default_factory=dict)
    cell: Cell = UPSTREAM
    user_access: bool = False
    error: str = ""
    """A part of the message with which the stage must fail."""

    def load(self, folder: Path) -> Experiment:
        (folder / "manifests").mkdir()
        for name, text in {**self.manifests, "cases.toml": self.cases}.items():
            (folder / "manifests" / name).write_text(text)
        return read_experiment(folder)


def run_steps(*steps: str, cases: str = "", **fields) -> Scenario:
    """Return a scenario of the steps stage. Each step is an inline table of TOML."""
    return Scenario(stage="steps", cases=f"steps = [{', '.join(steps)}]\n{cases}", **fields)


def add_gates(cell: Cell, *gates: str) -> Cell:
    return Cell(distro=cell.distro, version=cell.version, gates=tuple(map(Gate.parse, gates)))


SCENARIOS = {
    "install-upstream": Scenario(),
    "install-upstream-gates": Scenario(cell=add_gates(UPSTREAM, *GATES, *COMPONENT_GATES)),
    "install-upstream-kept": Scenario(user_access=True),
    "install-upstream-real-images": Scenario(cases="node.real_images = true"),
    "install-upstream-services": Scenario(
        cases="node.real_images = true", manifests={"web.yaml": WEB, "db.yaml": SERVICE}
    ),
    "install-k3s": Scenario(cell=K3S),
    "install-k3s-gates": Scenario(cell=add_gates(K3S, *GATES), cases="kubelet.maxPods = 20"),
    "class": Scenario(stage="class", cases="cases.plain = {}"),
    "class-quota": Scenario(stage="class", manifests={"web.yaml": WEB, "quota.yaml": QUOTA}),
    "kernel": Scenario(stage="kernel"),
    "kernel-files": Scenario(stage="kernel", cases='stages.kernel.files = ["cpuset.cpus", "pids.max"]'),
    "kernel-writes": Scenario(stage="kernel", cases="cases.web.write_mib = 1"),
    "quota": Scenario(stage="quota"),
    "quota-namespaces": Scenario(stage="quota", manifests=TENANTS),
    "dry-run": Scenario(
        stage="dry-run",
        cases='stages.dry-run.manifest = "dry-runs.yaml"',
        manifests={"web.yaml": WEB, "../dry-runs.yaml": f"{WEB}---{WEB.replace('web', 'other')}"},
        events={0: lambda cluster: cluster.rejected_pods.add("other")},
    ),
    "dry-run-admission": Scenario(
        stage="dry-run",
        cases='stages.dry-run.manifest = "dry-runs.yaml"',
        manifests={
            "quota.yaml": QUOTA,
            "policy.yaml": (
                "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: p}}"
            ),
            "../dry-runs.yaml": WEB,
        },
    ),
    "cpu": Scenario(stage="cpu", cases="cases.plain = {}"),
    "cpu-loads": Scenario(stage="cpu", cases="cases.web = { busy = 3, memory_mib = 10 }"),
    "eviction": Scenario(stage="eviction", cases="cases.web.memory_mib = 50"),
    "eviction-quota": Scenario(stage="eviction", manifests={"web.yaml": WEB, "quota.yaml": QUOTA}),
    "eviction-namespaces": Scenario(stage="eviction", manifests=TENANTS),
    "eviction-priority": Scenario(
        stage="eviction-priority",
        cases=f"""
            {PRIORITY}
            cases.plain = {{ memory_mib = 25, priority_class = "low" }}
            stages.eviction-priority = {{ pods = ["plain"], objects = ["low"] }}
        """,
    ),
    "watch": Scenario(stage="watch", cases="node.real_images = true\nstages.watch.duration_s = 5"),
    "watch-neighbour": Scenario(
        stage="watch",
        cases="""
            node.real_images = true
            stages.watch = { duration_s = 5, neighbour = "neighbour", sequential = true }
        """,
        manifests={"web.yaml": WEB, "other.yaml": WEB.replace("web", "other")},
    ),
    "step-apply": run_steps('{ name = "start", apply = ["web", "plain"] }', cases="cases.plain = {}"),
    "step-apply-rejected": run_steps(
        '{ name = "start", apply = ["web", "plain"], until = "pod web Running" }',
        cases="cases.plain = {}",
        events={0: lambda cluster: cluster.rejected_pods.add("web")},
    ),
    "step-apply-pod-security": run_steps(
        START, manifests={"shop.yaml": SHOP, "web.yaml": WEB.replace("name: web", "name: web, namespace: shop")}
    ),
    "step-apply-system-objects": run_steps(START, manifests={"agent.yaml": SYSTEM_WEB}),
    "step-apply-stuck": run_steps(START, events={0: lambda cluster: cluster.broken_pods.add("web")}),
    "step-delete": run_steps(START, '{ name = "stop", delete = "web" }'),
    "step-objects": run_steps(
        '{ name = "start", apply = ["policy", "web"] }',
        '{ name = "stop", delete = "policy" }',
        manifests={"web.yaml": WEB, "policy.yaml": POLICY},
    ),
    "step-static": run_steps(
        START,
        '{ name = "stop", delete = "web" }',
        cases=f'cases.web.static = true\nkubelet.staticPodPath = "{STATIC_POD_PATH}"',
    ),
    "step-resize": run_steps(
        START,
        '{ name = "container", resize = { pod = "web", requests = { cpu = "200m" } } }',
        '{ name = "pod", resize = { pod = "web", level = "pod", limits = { memory = "1Gi" } } }',
    ),
    "step-press": run_steps(
        START,
        '{ name = "press", press = { available = "1000Mi" } }',
        '{ name = "release", release = true }',
        cases="cases.web.memory_mib = 100",
    ),
    "step-press-once": run_steps(
        START,
        '{ name = "press", press = { available = "1850Mi", once = true } }',
        '{ name = "again", press = { available = "1000Mi", once = true } }',
        '{ name = "release", release = true }',
    ),
    "step-kubelet": run_steps(START, '{ name = "restart", kubelet = { maxPods = 20 } }'),
    "step-upgrade": run_steps(
        START,
        '{ name = "apiserver", upgrade = { apiserver = "v1.37.2" } }',
        '{ name = "kubelet", upgrade = { kubelet = "MemoryQoS=true" } }',
    ),
    "step-upgrade-gate": run_steps(START, '{ name = "gate", upgrade = { apiserver = "MemoryQoS=true" } }'),
    "step-files-and-writes": run_steps(START, cases='cases.web.write_mib = 1\nstages.steps.files = "pids.max"'),
    "step-load": run_steps(
        START,
        cases="cases.web.memory_mib = 50",
        events={
            0: lambda cluster: setattr(cluster, "are_loads_over", False),
            4: lambda cluster: setattr(cluster, "are_loads_over", True),
        },
    ),
    "step-samples": run_steps(START, '{ name = "wait", wait = "2 s" }', cases="stages.steps.sample = true"),
    "step-exec": run_steps(
        START,
        '{ name = "container", exec = { pod = "web", command = "echo 1 > /tmp/file" } }',
        '{ name = "node", exec = { node = true, command = ["uname", "-r"] } }',
    ),
    "step-patch": run_steps(
        START,
        '{ name = "pod", patch = { pod = "web", subresource = "status", type = "json", body = [] } }',
        '{ name = "node", patch = { object = "node/node", body = "metadata: {labels: {a: null}}" } }',
    ),
    "step-restart": run_steps(
        START, '{ name = "kubelet", restart = "kubelet" }', '{ name = "runtime", restart = "containerd" }'
    ),
    "step-kubelet-refuses": run_steps(
        START,
        '{ name = "static", kubelet = { cpuManagerPolicy = "static" } }',
        '{ name = "remove", exec = { node = true, command = "rm /var/lib/kubelet/cpu_manager_state" } }',
        '{ name = "again", restart = "kubelet" }',
        events={0: lambda cluster: setattr(cluster, "kubelet_error", "invalid state")},
    ),
    "step-real-images": run_steps(
        '{ name = "start", apply = "web", until = "pod web Ready" }',
        '{ name = "stop", delete = "web" }',
        cases="node.real_images = true",
    ),
    "step-after": run_steps(START, '{ name = "calm", after = "3 s", wait = "2 s" }'),
    "wait-seconds": run_steps('{ name = "wait", wait = "3 s" }'),
    "wait-node": run_steps(
        '{ name = "wait", wait = "node MemoryPressure" }', events={2: lambda cluster: cluster.change_pressure(True)}
    ),
    "wait-pod": run_steps('{ name = "start", apply = "web", until = "pod web Running" }'),
    "wait-started": run_steps('{ name = "start", apply = "web", until = "pod web started" }'),
    "wait-not-ready": run_steps(
        START, '{ name = "wait", wait = "pod web NotReady" }', events={4: lambda cluster: cluster.fail_probe("web")}
    ),
    "wait-gone": run_steps(
        START,
        '{ name = "stop", delete = "web", until_gone = false, until = "1 s" }',
        '{ name = "wait", wait = "pod web gone" }',
    ),
    "wait-restarted": run_steps(
        START,
        '{ name = "wait", wait = "pod web restarted" }',
        events={4: lambda cluster: cluster.kill_container("web")},
    ),
    "wait-resized": run_steps(
        START,
        '{ name = "grow", resize = { pod = "web", requests = { cpu = "200m" } }, until = "pod web resized" }',
    ),
    "wait-killed": run_steps(
        START, '{ name = "wait", wait = "killed 1" }', events={4: lambda cluster: cluster.kill_container("web")}
    ),
    "wait-evicting": run_steps(
        START, '{ name = "wait", wait = "evicting 1" }', events={4: lambda cluster: cluster.evict_pod("web")}
    ),
    "wait-evicted": run_steps(
        START, '{ name = "wait", wait = "evicted 1" }', events={4: lambda cluster: cluster.evict_pod("web")}
    ),
    "wait-timeout": run_steps('{ name = "wait", wait = "node MemoryPressure" }', error="timed out"),
}
