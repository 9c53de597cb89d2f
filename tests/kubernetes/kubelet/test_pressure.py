"""Waits for a node without memory pressure drop the page cache, and end early if memory stays short."""

import json
import subprocess
import sys
from unittest.mock import Mock

import pytest

from lab.core.formatting import MIB
from lab.core.model import NodeError, TransportError, WaitTimeout
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.health import node_check
from lab.kubernetes.kubelet import pressure
from lab.nodes import host, page_cache
from lab.nodes.host import Deadline
from tests.kubernetes.pressed_node import PressedNode
from tests.stages.node_programs import Clock


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    fake = Clock()
    monkeypatch.setattr(host, "time", fake)
    monkeypatch.setattr(node_check, "time", fake)
    return fake


def wait_ready(machine, seconds=600):
    api = Mock(list_objects=machine.list_objects)
    kubectl = Kubectl(host=machine, argv=(), kubeconfig="", api=api)
    relief = pressure.Relief(machine.node, "/credentials")
    node_check.NodeCheck(machine, kubectl, ["k3s"]).wait_ready("", Deadline.after(seconds), relief.observe)


@pytest.mark.parametrize("transition_s", [30, 300])
def test_a_node_whose_cache_has_filled_becomes_ready(clock, transition_s):
    machine = PressedNode(clock, cache_mib=1024, transition_s=transition_s)

    wait_ready(machine)

    assert not machine.has_pressure


def test_a_healthy_node_keeps_its_cache(clock):
    machine = PressedNode(clock, cache_mib=100)

    wait_ready(machine)

    assert machine.cache_mib == 100


@pytest.mark.parametrize("setting", ["evictionHard", "evictionSoft"])
def test_lasting_pressure_ends_the_wait_within_a_minute(clock, setting):
    machine = PressedNode(clock, used_mib=2100, setting=setting)
    started_s = clock.now

    with pytest.raises(NodeError) as caught:
        wait_ready(machine)

    assert clock.now - started_s < 60
    assert str(caught.value) == (
        "the node stays under memory pressure, although the lab dropped its page cache: the kubelet reports 1900 MiB "
        "available and 2100 MiB in use, and it evicts below 2048 MiB. Use `--size s-4vcpu-8gb`."
    )


def test_a_cache_that_cannot_be_dropped_is_named(clock):
    machine = PressedNode(clock, cache_mib=1024)
    machine.drop_error = "Read-only file system"

    with pytest.raises(NodeError, match=r"cannot be dropped \(Read-only file system\): the kubelet reports 1776 MiB"):
        wait_ready(machine)


def test_a_kubelet_without_figures_does_not_prolong_the_wait(clock):
    machine = PressedNode(clock, used_mib=2100)
    machine.describe_memory = lambda: json.dumps({"node": {"memory": {"workingSetBytes": MIB}}})
    started_s = clock.now

    with pytest.raises(NodeError, match="the kubelet gave no figures"):
        wait_ready(machine)

    assert clock.now - started_s < 60


def test_a_node_that_never_registers_is_described_in_words(clock):
    machine = PressedNode(clock)
    machine.list_objects = lambda *args: {"items": []}

    with pytest.raises(WaitTimeout) as caught:
        wait_ready(machine, seconds=1)

    assert "last state: the node has not registered, the namespace lab has no ServiceAccount" in str(caught.value)


def test_prevention_ends_with_its_block_and_keeps_the_error_of_the_block():
    node = Mock(provider="digitalocean")
    node.host.run.side_effect = [Mock(), TransportError("connection lost")]

    with pytest.raises(NodeError, match="the cause"), pressure.prevent(node):
        raise NodeError("the cause")

    assert node.host.run.call_args.args[0].argv == ("systemctl", "stop", page_cache.UNIT)


@pytest.mark.parametrize(
    ("free_mib", "cache_mib", "dirty_mib", "drops"),
    [(2000, 500, 0, 1), (2400, 500, 0, 0), (2000, 60, 0, 0), (2000, 500, 450, 0)],
    ids=["once for mapped pages", "enough free memory", "little cache", "dirty pages"],
)
def test_the_watcher_drops_only_cache_that_can_cause_pressure(tmp_path, free_mib, cache_mib, dirty_mib, drops):
    sizes_mib = {"MemFree": free_mib, "Active(file)": 0, "Inactive(file)": cache_mib, "Dirty": dirty_mib}
    lines = [f"{name}: {mib * 1024} kB\n" for name, mib in sizes_mib.items()]
    (tmp_path / "meminfo").write_text("".join([*lines, "Writeback: 0 kB\n"]))
    program = page_cache.WATCH.replace("/proc/meminfo", str(tmp_path / "meminfo"))
    program = program.replace('"/proc/sys/vm/drop_caches", "w"', '"/dev/stdout", "a"')
    three_rounds = "import os; os.path.isdir = lambda folder, answers=[False, True, True, True]: answers.pop()\n"
    assert "/proc" not in program

    argv = [sys.executable, "-c", three_rounds + program, "folder", "2304", "64"]
    output = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=60).stdout

    assert output == "1" * drops
