"""What the lab checks and prepares before k3s starts. tests/e2e/test_k3s_machines.py has full runs."""

from unittest.mock import MagicMock

import pytest

from lab.core.model import Cell, CommandError, Gate, NodeFault, UsageError
from lab.kubernetes import Kubernetes
from lab.kubernetes.k3s import K3s
from lab.nodes import page_cache
from lab.nodes.host import Completed


def test_a_feature_gate_for_a_single_component_is_rejected(tmp_path, scripts):
    (tmp_path / "k3s-v1.37.1-linux-amd64").write_text("k3s")
    k3s = Kubernetes(cache=tmp_path, artifacts=tmp_path, node_scripts=scripts, progress=print)
    gate = Gate.parse("PodLevelResourcesFixKubeletQOSClass=false@kubelet")
    with pytest.raises(UsageError, match="one process"):
        k3s.prepare(Cell(distro="k3s", version="v1.37.1", gates=(gate,)))


def test_each_architecture_gets_its_own_binary_from_one_cache(tmp_path, scripts):
    cell = Cell(distro="k3s", version="v1.37.1+k3s1")
    (tmp_path / cell.version).mkdir()
    for arch, name in {"amd64": "k3s", "arm64": "k3s-arm64"}.items():
        (tmp_path / cell.version / name).write_text(arch)
        k3s = Kubernetes(
            cache=tmp_path,
            artifacts=tmp_path,
            node_scripts=scripts,
            progress=print,
            architecture=lambda arch=arch: arch,
        )
        assert {path: file.read_text() for path, file in k3s.prepare(cell).items()} == {"/opt/lab/bin/k3s": arch}


def test_the_page_cache_of_the_first_boot_is_dropped_before_k3s_starts(scripts):
    commands = []

    def run(command):
        if command.argv[-1].endswith("k3s_start.sh"):
            raise InterruptedError
        commands.append(command.argv[-1])
        return Completed(exit_status=0, stdout="", stderr="", seconds=0)

    node = MagicMock()
    node.host.run = run
    with pytest.raises(InterruptedError):
        K3s(MagicMock(), scripts, lambda: "amd64").install(node, Cell(distro="k3s", version="v1.37.1+k3s1"), {})

    assert page_cache.DROP in commands


def test_a_k3s_that_exits_before_it_is_ready_is_explained_with_its_own_error(scripts):
    outputs = {
        "systemctl": "exit-code\n",
        "journalctl": 'time="2026-12-26T07:00:04Z" level=fatal msg="no default route"\n',
    }

    def run(command):
        if command.argv[-1].endswith("k3s_start.sh"):
            raise CommandError("k3s did not become ready")
        return Completed(exit_status=0, stdout=outputs.get(command.argv[0], ""), stderr="", seconds=0)

    node = MagicMock()
    node.host.run = run
    with pytest.raises(NodeFault, match="no default route"):
        K3s(MagicMock(), scripts, lambda: "amd64").install(node, Cell(distro="k3s", version="v1.37.1+k3s1"), {})


def test_the_unit_of_k3s_has_a_rate_limit_that_no_log_can_reach(scripts):
    # An interval of 0 would select the default of journald.
    assert "--property=LogRateLimitIntervalSec=1us " in scripts["k3s_start.sh"]
