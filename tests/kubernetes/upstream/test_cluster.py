"""Real clusters on real local nodes."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.core.model import GATED_COMPONENTS, Cell, Gate, NodeError, UsageError
from lab.experiment.program import Program
from lab.kubernetes.client.status import read_status
from lab.kubernetes.contract import KUBELET_URL
from lab.kubernetes.upstream.program import start_program
from lab.nodes.host import Command, Deadline, wait_until
from tests.conftest import require_version
from tests.kubernetes.conftest import PATIENCE_S

OLD = "v1.36.5"
NEW = "v1.37.1"
FIX = "PodLevelResourcesFixKubeletQOSClass"
KUBERC = """\
apiVersion: kubectl.config.k8s.io/v1beta1
kind: Preference
defaults:
  - command: delete
    options: [{name: interactive, default: "true"}]
"""


def cell(version, *gates):
    return Cell(distro="upstream", version=version, gates=tuple(Gate.parse(gate) for gate in gates))


def empty_block(name):
    """A pod with a container CPU request and an empty pod-level block."""
    container = {
        "name": "main",
        "image": "lab.local/busybox:1",
        "imagePullPolicy": "Never",
        "command": ["sleep", "100000"],
        "resources": {"requests": {"cpu": "100m"}},
    }
    spec = {"resources": {}, "hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [container]}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "lab"}, "spec": spec})


def classes(cluster, *names):
    """Return the QoS class and restart count of running pods."""

    def probe():
        pods = [cluster.kubectl.get("pod", name, "-n", "lab") for name in names]
        states = {read_status(pod).summarize() for pod in pods}
        return (pods if states == {"Running"} else None), str(states)

    running_pods = wait_until("the pods to run", probe, Deadline.after(PATIENCE_S))
    return {
        pod["metadata"]["name"]: (pod["status"]["qosClass"], pod["status"]["containerStatuses"][0]["restartCount"])
        for pod in running_pods
    }


@pytest.mark.scenario
def test_upgrading_one_component_at_a_time_keeps_pods_running(kubernetes, node_with, tmp_path):
    require_version(OLD)
    old = cell(OLD)
    new = cell(NEW)
    files = {**kubernetes.prepare(old), **kubernetes.prepare(new)}
    (tmp_path / "driver.sh").write_text('#!/bin/sh\necho "no device for $NODE_NAME"\n')
    (tmp_path / "driver.sh").chmod(0o755)
    driver = Program.find(tmp_path, "driver.sh")
    files |= kubernetes.prepare_program(driver)
    with node_with(files) as node:
        settings = {"cpuManagerPolicy": "static", "reservedSystemCPUs": "0"}
        cluster = kubernetes.install(node, old, settings)
        config = json.loads(cluster.texts["configz.json"])["kubeletconfig"]
        assert settings.items() <= config.items()
        assert cluster.environment.must_agree["control_plane"] == "controller"
        assert set(cluster.plane_cpu_s()) == {"etcd", "apiserver", "scheduler", "controller-manager"}
        cluster.kubectl.apply(empty_block("before"))
        assert classes(cluster, "before") == {"before": ("BestEffort", 0)}

        cluster = cluster.swap("apiserver", NEW, {})
        assert json.loads(cluster.texts["apiserver-version.json"])["gitVersion"] == NEW
        assert cluster.environment.shown["kubelet"] == OLD
        cluster.kubectl.apply(empty_block("between"))
        expected = {"before": ("BestEffort", 0), "between": ("Burstable", 0)}
        assert classes(cluster, "before", "between") == expected

        cluster = cluster.swap("kubelet", "", {"maxPods": 50})
        assert cluster.environment.shown["kubelet"] == OLD, "new settings must not change the version"
        cluster = cluster.swap("kubelet", NEW, {})
        assert cluster.environment.shown["kubelet"] == NEW
        config = json.loads(cluster.texts["configz.json"])["kubeletconfig"]
        assert {**settings, "maxPods": 50}.items() <= config.items(), "an upgrade keeps the settings"
        assert classes(cluster, "before", "between") == expected

        command_line = Command(argv=("ps", "-C", "kubelet", "-o", "args="))
        cluster.restart_kubelet(["--housekeeping-interval=3s"])
        assert "--housekeeping-interval=3s" in node.host.run(command_line).stdout
        cluster.restore_kubelet()
        assert "housekeeping" not in node.host.run(command_line).stdout

        # The node scripts read the kubelet's statistics with these credentials.
        program = (
            "import sys; sys.path.insert(0, '/opt/lab/node-scripts'); from labnode import Summary; "
            f"print(Summary('{KUBELET_URL}', '{cluster.credentials_folder}').read())"
        )

        def probe_statistics():
            summary = node.host.run(Command(argv=("python3", "-c", program))).stdout
            return "lab/before" in summary, summary

        wait_until("the restarted kubelet's statistics", probe_statistics, Deadline.after(PATIENCE_S))

        with pytest.raises(NodeError, match=r"(?s)driver\.sh .*not .*ready.*no device for node"):
            start_program(driver, cluster)

        logs = dict(kubernetes.collect_logs(node, cluster))
        assert "eviction_manager" in logs["journal.log"]
        assert "kubepods" in logs["cgroups.txt"]
        assert "RunPodSandbox" in logs["containerd.log"]
        assert "apiserver.log" in logs
        assert "cloud-init-output.log" not in logs


@pytest.mark.exhaustive
def test_two_cells_in_parallel_and_a_feature_gate_for_one_component(kubernetes, node_with):
    cells = [cell(NEW, f"{FIX}=false@apiserver"), cell(NEW, f"{FIX}=false@kubelet")]
    files = kubernetes.prepare(cells[0])

    def gates(cluster):
        with node_with(files) as node:
            texts = kubernetes.install(node, cluster).texts
        return [f'{{name="{FIX}",stage="BETA"}} 1' in texts[f"gates-{name}.txt"] for name in ("apiserver", "kubelet")]

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(gates, cells)) == [[False, True], [True, False]]


@pytest.mark.exhaustive
def test_invalid_kubelet_settings_are_reported_with_the_kubelets_error(kubernetes, node_with):
    base_cell = cell(NEW)
    with node_with(kubernetes.prepare(base_cell)) as node, pytest.raises(NodeError, match="reserv"):
        kubernetes.install(node, base_cell, {"cpuManagerPolicy": "static"})


@pytest.fixture(scope="module")
def configured(kubernetes, node_with, tmp_path_factory):
    """A cluster with a gate and kubelet settings, of a user who has settings for kubectl and etcd."""
    gated = cell(NEW, f"{FIX}=false")
    kuberc = tmp_path_factory.mktemp("user") / "kuberc"
    kuberc.write_text(KUBERC)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBERC", str(kuberc))
        patch.setenv("ETCD_NAME", "production")
        with node_with(kubernetes.prepare(gated)) as node:
            yield kubernetes.install(node, gated, {"cpuCFSQuota": False, "podsPerCore": 0})


@pytest.mark.exhaustive
def test_the_users_settings_do_not_affect_the_cluster(configured):
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "lab"}}
    configured.kubectl.create(json.dumps(config_map))
    configured.kubectl.call("delete", "configmap/a", "-n", "lab")
    assert "NotFound" in configured.kubectl.call("get", "configmap/a", "-n", "lab", check=False).stderr


@pytest.mark.exhaustive
def test_a_gate_reaches_every_component_and_a_misspelt_zero_value_is_refused(configured):
    for component in GATED_COMPONENTS:
        assert f'{{name="{FIX}",stage="BETA"}} 0' in configured.texts[f"gates-{component}.txt"]
    with pytest.raises(NodeError, match=r"podsPerCor \(did you mean podsPerCore"):
        configured.swap("kubelet", "", {"podsPerCor": 0})


def test_an_unknown_feature_gate_is_rejected_with_the_closest_name(kubernetes):
    with pytest.raises(UsageError, match="did you mean PodLevelResources"):
        kubernetes.prepare(cell(NEW, "PodLevelResource=false"))
