"""The node check, with recorded pods and on real nodes."""

import json
import os
import re
import signal
from unittest.mock import MagicMock

import psutil
import pytest

from lab.core.model import CommandError, NodeFault, WaitTimeout
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.kubernetes.health import node_check
from lab.nodes import journal
from lab.nodes.host import Command, Deadline, wait_until
from lab.nodes.local import processes
from tests.helpers.captures import EXPERIMENT, cell_of, load
from tests.kubernetes.conftest import PATIENCE_S

NO_STORAGE = "/run/systemd/journald.conf.d/zz-no-storage.conf"
DISABLE_JOURNAL = f"""
mkdir -p "$(dirname {NO_STORAGE})"
printf '[Journal]\\nStorage=none\\n' >{NO_STORAGE}
systemctl restart systemd-journald
rm -rf /run/log/journal/* /var/log/journal/*
"""

HELM_JOB = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "helm-install-gateway-api-crd-x7k2p", "namespace": "kube-system"},
    "spec": {"hostNetwork": True, "containers": [{"name": "helm", "image": "lab.local/busybox:1"}]},
}


def make_pod(namespace, name, phase="Running", **metadata):
    return {"metadata": {"namespace": namespace, "name": name, **metadata}, "status": {"phase": phase}}


def make_host(states, log, containerd_log=""):
    """Return a node whose units report ``states`` in turn."""
    remaining = iter(states)

    def run(command):
        if command.argv[0] == "sh":
            raise CommandError("exit 1: the start script")
        if command.argv[0] == "systemctl":
            return MagicMock(stdout=next(remaining))
        return MagicMock(stdout=containerd_log if command.argv[0] == "tail" else log)

    return MagicMock(run=run)


def test_the_processes_are_checked_at_intervals_unless_forced(monkeypatch):
    monkeypatch.setattr(node_check, "CHECK_INTERVAL_S", 1e9)
    check = node_check.NodeCheck(make_host(["active", "failed"], "panic: nil"), MagicMock(), ["lab-kubelet"])
    check.check_processes(force=True)
    check.check_processes()
    with pytest.raises(NodeFault, match=r"^kubelet exited: panic: nil"):
        check.check_processes(force=True)


def test_a_failed_start_of_k3s_quotes_the_error_of_its_containerd():
    log = 'level=error msg="Shutdown request received: containerd exited"'
    host = make_host(["exit-code"], log, "level=info msg=starting\ncontainerd: invalid plugin config")
    with pytest.raises(NodeFault, match=r"^k3s exited: level=error .*\n.*containerd: invalid plugin config$"):
        node_check.start_units(host, Command(argv=("sh", "start")), ["k3s"])


def test_a_start_script_that_fails_by_itself_keeps_its_error():
    with pytest.raises(CommandError, match="the start script"):
        node_check.start_units(make_host(["success"], "E0101 unrelated"), Command(argv=("sh", "start")), ["k3s"])


def test_a_node_that_stays_unready_quotes_the_last_error_of_the_kubelet():
    kubectl = MagicMock()
    kubectl.wait_ready.side_effect = WaitTimeout("Ready is False")
    check = node_check.NodeCheck(make_host(["active"], "E0101 cni plugin not initialized"), kubectl, ["lab-kubelet"])
    with pytest.raises(WaitTimeout, match=r"^kubelet did not become ready.*cni plugin not initialized\nReady is False"):
        check.wait_ready("", Deadline.after(0))


@pytest.mark.parametrize(
    ("pod", "is_foreign"),
    [
        (make_pod("kube-system", "helm-install-gateway-api-crd-x7k2p", "Pending"), True),
        (make_pod("kube-system", "helm-install-gateway-api-crd-x7k2p", "Succeeded"), False),
        (make_pod("lab", "intruder"), True),
        (make_pod("default", "evict-be"), True),
        (make_pod("lab", "evict-be-2"), True),
        (make_pod("lab", "evict-be-node", ownerReferences=[{"kind": "Node"}]), False),
    ],
)
def test_a_pod_is_foreign_if_it_is_active_and_not_of_the_experiment(pod, is_foreign):
    lab_pods = json.loads(load("v1.37.1", "eviction")["1-pods-before.json"])["items"]
    assert len(node_check.find_foreign_pods([*lab_pods, pod], EXPERIMENT.list_object_names())) == is_foreign


def make_check(*, free_mib=4000):
    outputs = {"systemctl": "active", "journalctl": "entry\n-- cursor: s=1\n", "stat": f"{1 << 20} 8000 {free_mib}"}
    host = MagicMock()
    kubectl = MagicMock()
    host.run.side_effect = lambda command: MagicMock(stdout=outputs[command.argv[0]])
    kubectl.get.return_value = {"items": []}
    return node_check.NodeCheck(host, kubectl, ["k3s"]), kubectl


def test_only_an_experiment_that_writes_may_fill_the_disk(tmp_path):
    writer = assemble_experiment(tmp_path, {}, {})
    writer.cases["writer"] = Case(name="writer", write_mib=8000)
    make_check(free_mib=600)[0].check_node(EXPERIMENT)
    check, _ = make_check(free_mib=599)
    check.check_node(writer)
    for experiment, is_fresh in ((EXPERIMENT, False), (writer, True)):
        with pytest.raises(NodeFault, match=r"599 MiB free.* 600 MiB"):
            check.check_node(experiment, is_fresh=is_fresh)


def test_an_api_server_that_does_not_respond_is_a_fault():
    check, kubectl = make_check()
    kubectl.get.side_effect = CommandError("connection refused")
    with pytest.raises(NodeFault, match=r"API server .*connection refused"):
        check.check_node(EXPERIMENT)


@pytest.mark.exhaustive
def test_every_fault_of_a_real_node_is_named(kubernetes, node_with):
    """Each fault lasts until the test repairs it, and the node passes the check again before the next one."""
    cell = cell_of("v1.37.1")
    with node_with(kubernetes.prepare(cell)) as node:
        cluster = kubernetes.install(node, cell)

        def run(script):
            node.host.run(Command(argv=("sh", "-ec", script), timeout_s=PATIENCE_S))

        def expect_fault(pattern):
            with pytest.raises(NodeFault, match=pattern):
                cluster.check_node(EXPERIMENT)

        def wait_logged(position, word):
            def probe():
                log = journal.read_after(node.host, position, None)
                words = re.findall(r": (before|first|second)$", log, re.MULTILINE)
                return (words if word in words else None), log

            return wait_until(f"{word!r} in the kernel log", probe, Deadline.after(PATIENCE_S))

        def probe_kubelet_log():
            try:
                return journal.find_end(node.host, cluster.kubelet_unit), ""
            except journal.UnreadableJournal as error:
                return None, str(error)

        cluster.check_node(EXPERIMENT, is_fresh=True)

        start = journal.find_end(node.host)
        run("echo before >/dev/kmsg")
        wait_logged(start, "before")
        position = journal.find_end(node.host)
        run("echo first >/dev/kmsg; echo second >/dev/kmsg")
        assert wait_logged(position, "second") == ["first", "second"]

        cluster.kubectl.apply(json.dumps(HELM_JOB))
        expect_fault("kube-system/helm-install-gateway-api-crd-x7k2p")
        cluster.kubectl.call("delete", "--force", "-f", "-", stdin=json.dumps(HELM_JOB))
        cluster.check_node(EXPERIMENT)

        run("fallocate -l $(( $(df --output=avail /var/lib | tail -1) - 100000 ))K /var/lib/filler")
        expect_fault(r'disk is too full.*"nodefs.available" = "10%".* under \[kubelet\]')
        run("rm /var/lib/filler; sync")
        cluster.check_node(EXPERIMENT)

        # Deleting the files is not enough: a journald that stores entries creates new ones.
        run(DISABLE_JOURNAL)
        expect_fault("journal has no readable log")
        run(f"rm {NO_STORAGE}")
        with pytest.raises(journal.UnreadableJournal):
            journal.find_end(node.host)
        journal.restart_if_unreadable(node.host)
        cluster.restart_kubelet([])
        wait_until("the kubelet's log", probe_kubelet_log, Deadline.after(PATIENCE_S))
        cluster.check_node(EXPERIMENT)

        run("systemctl stop lab-kubelet")
        expect_fault("^kubelet exited")
        cluster.restart_kubelet([])
        cluster.check_node(EXPERIMENT)

        os.kill(find_scheduler(node), signal.SIGKILL)
        wait_until(
            "the scheduler to exit", lambda: ("scheduler" not in cluster.plane_cpu_s(), ""), Deadline.after(PATIENCE_S)
        )
        expect_fault("^scheduler was killed by SIGKILL")


def find_scheduler(node):
    """Return the process ID of this node's scheduler. Other tests' control planes can be children of pytest too."""
    node_pids = processes._find_pids(node.folder)
    (scheduler,) = (
        child for child in psutil.Process().children() if child.pid in node_pids and "scheduler" in child.name()
    )
    return scheduler.pid
