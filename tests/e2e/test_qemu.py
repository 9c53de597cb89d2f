"""A run on the engine of machines with KVM. QEMU emulates the CPUs, so the test also runs without KVM."""

from __future__ import annotations

import fcntl
import json
import time
from functools import partial

import pytest

from lab.cli.main import main
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command
from lab.nodes.local import image, provider
from tests.conftest import NEWEST, ROOT

pytestmark = pytest.mark.e2e


@pytest.fixture(autouse=True)
def emulate(cache, artifacts, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    monkeypatch.setenv("LAB_ARTIFACTS", str(artifacts))
    monkeypatch.setenv("LAB_ACCEL", "kvm")
    # With a thread per emulated CPU, the guest panicked with "Oops: int3" while it patched its scheduler's code.
    monkeypatch.setattr(provider, "start_qemu", partial(provider.start_qemu, accel="tcg,thread=single"))
    monkeypatch.setattr(provider, "BOOT_S", 600.0)


def test_a_node_boots_under_qemu_beside_a_node_of_the_other_engine(cache, artifacts):
    local = provider.LocalProvider(cache, artifacts, NodeOptions(), print)

    with image.ensure(cache, print, artifacts).disk.open("rb") as disk:
        # A running User-Mode Linux node holds this lock.
        fcntl.lockf(disk, fcntl.LOCK_SH)
        with local.node("qemu", expires_s=time.time() + 3600, files={}, keep=lambda: False) as node:
            command_line = node.host.run(Command(argv=("cat", "/proc/cmdline"), timeout_s=300)).stdout

    assert "root=/dev/vda" in command_line
    assert not node.folder.exists()


def test_the_class_claims_hold_under_qemu(cache, tmp_path, capfd):
    """It needs most of a core: with a third of one, the kubelet does not start within systemd's 90 seconds."""
    flags = ["--versions", NEWEST, "--stages", "class", "--quick", "--provider", "local", "--json"]
    # Other tests share this cache, and a node of theirs can still be running.
    others = set(cache.glob("nodes/*"))

    code = main(["run", str(ROOT), *flags, "--results", str(tmp_path)])

    out, err = capfd.readouterr()
    assert code == 0, out + err
    assert {judgement["outcome"] for judgement in json.loads(out)} == {"HELD"}
    (facts,) = tmp_path.rglob("node-facts.txt")
    assert "root=/dev/vda" in facts.read_text()
    assert set(cache.glob("nodes/*")) == others
