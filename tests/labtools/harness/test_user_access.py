"""`lab why --live`, logs and exec on a real node with RBAC."""

import json
import os
import re
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import Cell
from lab.kubernetes.contract import KUBELET_URL
from lab.nodes.host import Command, Deadline, wait_until
from tests.conftest import require_version
from tests.kubernetes.conftest import PATIENCE_S, kubernetes, node_with, scripts, wait_for_condition  # noqa: F401

pytestmark = pytest.mark.scenario

CELL = Cell(distro="upstream", version="v1.36.5")


def build_pod(name, used_mib, **resources):
    command = ["sh", "-c", f"echo started; dd if=/dev/zero bs={used_mib}M count=1 | sleep 9999"]
    container = {"name": "app", "image": "lab.local/busybox:1", "command": command, "resources": resources}
    spec = {"hostNetwork": True, "terminationGracePeriodSeconds": 1, "containers": [container]}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "lab"}, "spec": spec})


def test_live_report_agrees_with_the_kubelet(kubernetes, node_with, monkeypatch, capsys, tmp_path):
    require_version(CELL.version)

    def explain(user):
        config = json.loads(Path(kubectl.kubeconfig).read_text())
        config["users"][0]["user"]["as"] = user
        (tmp_path / user).write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / user))
        capsys.readouterr()
        assert main(["why", "--live", "resized", "-n", "lab", "--json"]) == 0
        return json.loads(capsys.readouterr().out)["pods"][0]["live"]

    def probe_usage():
        report = explain("operator")
        sizes = sorted(pod["working_set_bytes"] or 0 for pod in report["eviction_order"])
        is_steady = all(size >= mib << 20 for size, mib in zip(sizes, (10, 20, 40), strict=True))
        if not is_steady or report["missing"]:
            return None, str(report)
        # The CPU counters come from another endpoint than the working sets, and can be older.
        throttling = report["cgroups"][-1]["throttling"]
        return (report if throttling and throttling["periods"] > 0 else None), str(report)

    def probe_ranking():
        log = node.host.run(Command(argv=("journalctl", "-u", cluster.kubelet_unit, "-o", "cat"))).stdout
        match = re.search(r'pods ranked for eviction" pods=(.*)', log)
        return match and json.loads(match[1]), log[-500:]

    with node_with(kubernetes.prepare(CELL)) as node:
        # About 600 MiB are allocatable.
        cluster = kubernetes.install(node, CELL, {"evictionHard": {"memory.available": "3400Mi"}}, user_access=True)
        kubectl = cluster.kubectl

        def run(line):
            return kubectl.call("-n", "lab", *line.split()).stdout

        monkeypatch.setenv("PATH", str(Path(kubectl.argv[0]).parent), prepend=os.pathsep)
        kubectl.apply(build_pod("best-effort", 10))
        kubectl.apply(build_pod("under", 20, requests={"memory": "400Mi"}))
        kubectl.apply(build_pod("resized", 40, requests={"memory": "8Mi"}, limits={"cpu": "500m", "memory": "1Gi"}))
        run("create rolebinding viewer --clusterrole=view --user=viewer")
        run("create clusterrole operator --verb=get,list --resource=pods,limitranges,events,nodes,nodes/proxy")
        run("create clusterrolebinding operator --clusterrole=operator --user=operator")
        wait_for_condition(kubectl, "Ready", "pods", "--all")
        patch = '{"spec":{"containers":[{"name":"app","resources":{"requests":{"memory":"400Mi"}}}]}}'
        run(f"patch pod resized --subresource=resize -p {patch}")
        wait_for_condition(kubectl, "PodResizePending", "pod/resized")

        # A container is ready before its first line is written.
        log = wait_until("the pod's log", lambda: (run("logs resized") or None, "empty"), Deadline.after(PATIENCE_S))
        assert log == "started\n"
        assert run("exec resized -- cat /sys/fs/cgroup/cpu.weight") == "59\n"
        header = f"Authorization: Bearer {run('create token default')}"
        curl = Command(argv=("curl", "-sk", "-H", "@-", f"{KUBELET_URL}/healthz"), stdin=header)
        assert node.host.run(curl).stdout == "Unauthorized"
        permissions = [gap["permission"] for gap in explain("viewer")["missing"]]
        assert permissions == ["get nodes", "list events in all namespaces", "get nodes/proxy"]

        report = wait_until(
            "steady working sets and CPU counters", probe_usage, Deadline.after(PATIENCE_S), interval_s=2
        )
        pod, container = report["cgroups"]
        limits = {"cpu.max": "50000 100000", "memory.max": str(1 << 30)}
        assert pod["actual"] == pod["computed"] == {"cpu.weight": 20, **limits}
        assert container["actual"] == container["computed"] == {"cpu.weight": 59, **limits}
        assert report["node"]["version"] == CELL.version

        node.host.run(Command(argv=("fallocate", "-l", "500M", "/dev/shm/pressure")))
        ranking = wait_until("the kubelet's ranking", probe_ranking, Deadline.after(PATIENCE_S), interval_s=2)
        predicted = [f"lab/{pod['name']}" for pod in report["eviction_order"]]
        assert predicted == ranking == ["lab/resized", "lab/best-effort", "lab/under"]
