"""The preflight checks of local nodes on simulated machines."""

from __future__ import annotations

import os
from types import SimpleNamespace

import pytest

from lab.core.model import UsageError
from lab.nodes.contract import NodeOptions
from lab.nodes.local import debian, image, network, system
from lab.nodes.local import provider as local


@pytest.fixture
def fedora(tmp_path, monkeypatch):
    """A provider on a machine with KVM, but without APT, QEMU or a compiler."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("LAB_ACCEL", raising=False)
    monkeypatch.setattr(system, "KVM_DEVICE", tmp_path)
    monkeypatch.setattr(system, "has_virtualization", lambda: True)
    return local.LocalProvider(tmp_path / "cache", tmp_path, NodeOptions(), print)


def test_without_apt_an_exported_folder_of_this_version_is_needed_and_sufficient(fedora, tmp_path):
    with pytest.raises(UsageError, match=r"no APT.*LAB_ARTIFACTS"):
        fedora.require_ready()
    for name in (network.ARCHIVE, "uml-v7-linux-amd64.xz", image.ARCHIVE.format("old")):
        (tmp_path / name).touch()
    with pytest.raises(UsageError, match="another version of the lab"):
        fedora.require_ready()
    (tmp_path / image.ARCHIVE.format(image.cached(tmp_path).folder.name)).touch()
    fedora.require_ready()
    assert (fedora.engine(), fedora.builds()) == ("user-mode", [])


def test_a_damaged_kernel_is_not_unpacked(fedora, tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    image.cached(tmp_path / "cache").folder.mkdir(parents=True)
    (tmp_path / "uml-v7-linux-amd64.xz").touch()
    (tmp_path / "SHA256SUMS").write_text(f"{'0' * 64}  uml-v7-linux-amd64.xz\n")
    with pytest.raises(UsageError, match="does not match"):
        fedora.prepare()


def test_outside_the_kvm_group_the_engine_check_passes_with_advice(fedora, monkeypatch):
    monkeypatch.setattr(os, "access", lambda *_: False)
    engine = fedora.checks()[0]
    assert "usermod -aG kvm" in engine.state
    assert (fedora.engine(), engine.fix) == ("user-mode", "")


@pytest.mark.parametrize(("release", "failed"), [("11/bullseye", ["keyring"]), ("12/bookworm", [])])
def test_the_keyring_must_be_recent(tmp_path, monkeypatch, release, failed):
    (tmp_path / "keyring").write_text(f"Signing Key (9/stretch)\0Debian Archive Automatic Signing Key ({release})")
    monkeypatch.setattr(debian, "KEYRING", str(tmp_path / "keyring"))
    assert [check.name for check in system.check_tools({debian.KEYRING: "keyring"})] == failed


@pytest.mark.parametrize(("owner", "failed"), [("someone-else", ["user"]), (os.geteuid(), [])])
def test_a_rootless_build_needs_subordinate_ids(fedora, tmp_path, monkeypatch, owner, failed):
    (tmp_path / "newuidmap").touch(mode=0o755)
    (tmp_path / "subuid").write_text(f"{owner}:100000:65536\n")
    monkeypatch.setattr(system, "SUBORDINATE_IDS", [tmp_path / "subuid"])
    assert [check.name for check in system.check_tools({"newuidmap": "uidmap"})] == failed


def test_noexec_rules_out_shared_memory_and_the_cache(fedora, tmp_path, monkeypatch):
    stats = SimpleNamespace(f_flag=os.ST_NOEXEC, f_bavail=1 << 30, f_blocks=1 << 30, f_bfree=1 << 30, f_frsize=4096)
    monkeypatch.setattr(os, "statvfs", lambda _: stats)
    assert local._choose_memory_folder(tmp_path, 1) == tmp_path
    with pytest.raises(UsageError, match="noexec; set LAB_CACHE"):
        fedora.require_ready()
