"""A node on the engine of machines with KVM. Without KVM, QEMU emulates the CPUs."""

import fcntl
import time

import pytest

from lab.core.model import NodeError
from lab.nodes import hugepages
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command
from lab.nodes.local import image, provider

pytestmark = pytest.mark.scenario


def test_a_node_boots_beside_one_of_the_other_engine_and_reserves_huge_pages(qemu, cache, artifacts, monkeypatch):
    def read(path):
        return node.host.run(Command(argv=("cat", path), timeout_s=300)).stdout

    monkeypatch.setattr(provider, "BOOT_S", provider.BOOT_S * qemu.slowdown)
    local = provider.LocalProvider(cache, artifacts, NodeOptions(vcpus=1, memory_mib=1024), print)

    with image.ensure(cache, print, artifacts).disk.open("rb") as disk:
        # A running User-Mode Linux node holds this lock.
        fcntl.lockf(disk, fcntl.LOCK_SH)
        with local.node("qemu", expires_s=time.time() + 3600, files={}, keep=lambda: False) as node:
            assert "root=/dev/vda" in read("/proc/cmdline")

            hugepages.reserve(node.host, {"2Mi": 150})
            assert read("/proc/sys/vm/nr_hugepages") == "150\n"
            node.host.run(Command(argv=("sh", hugepages.UNDO), timeout_s=300))
            assert read("/proc/sys/vm/nr_hugepages") == "0\n"
            with pytest.raises(NodeError, match=r"0 of 1 huge pages.* 1Gi"):
                hugepages.reserve(node.host, {"1Gi": 1})

    assert not node.folder.exists()
