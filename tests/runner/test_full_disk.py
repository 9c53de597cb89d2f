"""A full disk of this machine is named, whatever fails because of it, and the check before a run counts the nodes."""

import errno
import os
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock, call

import pytest

from lab.core import disks
from lab.core.model import DiskFull, NodeError, NodeFault, ProviderRefusal
from lab.kubernetes.binaries import build
from lab.kubernetes.binaries.releases import KUBERNETES, Releases
from lab.kubernetes.upstream import addons
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local import debian, image, kernel, machine, system
from lab.nodes.local.provider import LocalProvider
from lab.preparation.images import skopeo
from lab.preparation.images.cache import ImageCache
from lab.preparation.images.node import NodeImages
from lab.runner import disk_space
from tests.runner.fakes import NEW, OLD, lab, notes, plan, raising, replaying, run, usual_signals  # noqa: F401

FULL = "this machine's disk with /cache ran full"


@pytest.fixture
def free_mib(monkeypatch):
    """The free space by folder. Any other folder has 100 GiB."""
    values = {}
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=values.get(path, 100 << 10) << 20))
    return values


def test_a_disk_is_named_although_the_cleanup_has_freed_it(tmp_path, free_mib, monkeypatch):
    def fill_and_fail():
        samples = Mock(wraps=disks.read_free_mib)
        free_mib[tmp_path] = 12
        monkeypatch.setattr(disks, "read_free_mib", samples)

        def probe():
            # The node that other tests share is watched too.
            return samples.call_args_list.count(call(tmp_path)) > 1, ""

        wait_until("two samples", probe, Deadline.after(30), interval_s=0.05)
        free_mib.clear()
        raise NodeFault("etcd exited without logging an error")

    with pytest.raises(DiskFull, match=r"\(12 MiB free\).*LAB_CACHE"), disks.watch(disks.locate_cache(tmp_path)):
        fill_and_fail()


@pytest.mark.parametrize("mib", [30, 5000])
def test_a_disk_that_has_not_filled_is_not_blamed(tmp_path, free_mib, mib):
    free_mib[tmp_path] = mib
    with pytest.raises(NodeError, match="another cause"), disks.watch(disks.locate_cache(tmp_path)):
        raise NodeError("another cause")


@pytest.mark.parametrize(("inodes", "is_full"), [(1000, True), (0, False)])
def test_a_disk_without_free_inodes_is_full(tmp_path, free_mib, monkeypatch, inodes, is_full):
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_files=inodes, f_favail=0))
    with disks.watch(disks.locate_cache(tmp_path)) as watch:
        assert ("no free inodes" in watch.explain()) == is_full


@pytest.mark.matrix
@pytest.mark.parametrize("keep", ["never", "failed", "always"])
def test_a_full_disk_replaces_the_fault_of_the_node_and_ends_the_run(lab, notes, keep):
    lab.provider.node_changes = {"explain_full_disk": lambda: FULL}
    stage = replaying("class", raising(NodeFault("etcd exited without logging an error")))

    with pytest.raises(ProviderRefusal, match=f"^{FULL}$"):
        run(plan(stage, cells=(OLD, NEW), keep=keep), lab)

    assert notes.read() == ["made", "gone"]
    assert not (lab.logs / "run").exists()


def test_a_report_that_cannot_be_written_is_announced_and_leaves_no_empty_file(lab, monkeypatch, capfd):
    def fail(path, _):
        path.touch()
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Path, "write_bytes", fail)
    run(plan(replaying("class", raising(NodeFault("the cause")))), lab)

    assert "the logs of the failure could not be saved" in capfd.readouterr().out
    assert not (lab.logs / "run").exists()


@pytest.mark.matrix
@pytest.mark.parametrize(("mib", "parallel"), [(1100, 1), (5000, 2)])
def test_no_more_nodes_run_at_a_time_than_have_room(lab, notes, tmp_path, free_mib, mib, parallel):
    free_mib[tmp_path] = mib
    lines = []

    run(plan(replaying("class"), cells=(OLD, NEW), parallel=2), replace(lab, log=lines.append))

    assert {attempt.extra["side_by_side"] for attempt in lab.store.attempts()} == {parallel}
    assert any("are needed for 2 nodes; running 1 node at a time" in line for line in lines) == (parallel == 1)


def test_kept_nodes_need_room_together(lab, notes, tmp_path, free_mib):
    free_mib[tmp_path] = 1100
    with pytest.raises(NodeError, match=r"1100 MiB free .* are needed for 2 nodes"):
        run(plan(replaying("class"), cells=(OLD, NEW), keep="always"), lab)
    assert notes.read() == []


def test_images_need_room_on_every_node(tmp_path, free_mib):
    free_mib[tmp_path] = 2500
    large = Mock(read_layer_sizes=lambda: {"layer": 1 << 30})
    lab = Mock(logs=tmp_path / "logs", fetch_images=lambda _: NodeImages([large]))
    lab.provider.count_memory_on_disk_mib.return_value = 0
    assert disk_space.fit(plan(cells=(OLD, NEW), parallel=2), lab).parallel == 1


@pytest.mark.parametrize(("shared_mib", "parallel"), [(64, 1), (8000, 2)])
def test_memory_that_is_kept_on_disk_needs_room(tmp_path, free_mib, monkeypatch, shared_mib, parallel):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setattr(system, "allows_execution", lambda folder: True)
    free_mib.update({tmp_path: 3000, machine.SHARED_MEMORY: shared_mib})
    provider = LocalProvider(tmp_path, None, NodeOptions(), print)
    lab = Mock(logs=tmp_path / "logs", fetch_images=lambda _: NodeImages([]), provider=provider)
    assert disk_space.fit(plan(cells=(OLD, NEW), parallel=2), lab).parallel == parallel


def test_the_full_disk_of_an_export_is_not_taken_for_the_cache(tmp_path, free_mib):
    free_mib[tmp_path] = 0
    with pytest.raises(DiskFull, match=r"another disk for --to"):
        image.export(image.NodeImage(folder=tmp_path), tmp_path)


@pytest.mark.parametrize("variable", ["LAB_CACHE", "TMPDIR"])
def test_a_full_disk_is_not_taken_for_a_broken_snapshot_or_patch(tmp_path, free_mib, monkeypatch, variable):
    full = tmp_path if variable == "LAB_CACHE" else disks.locate_temporary().folder
    free_mib[full] = 0
    monkeypatch.setenv("LAB_DEBIAN_SNAPSHOT", "file:/snapshot")
    monkeypatch.setattr(debian, "PROBE", ["true"])
    with pytest.raises(DiskFull, match=variable):
        debian.run_with_source(["false"], tmp_path, tmp_path / "log", pytest.fail)
    with pytest.raises(DiskFull, match=variable):
        kernel._prepare_patched(tmp_path, tmp_path / "log")


def test_no_other_source_of_binaries_is_tried_on_a_full_disk(tmp_path, monkeypatch):
    monkeypatch.setattr(Releases, "_copy", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    monkeypatch.setattr(Releases, "_fetch", lambda *_: pytest.fail("a download started"))
    with pytest.raises(OSError, match=f"No space left on device: '{tmp_path}/programs'"):
        Releases(cache=tmp_path, artifacts=None, progress=print).get(KUBERNETES, "v1.37.1")


def test_a_build_on_a_full_disk_does_not_leave_a_cluster_without_services(tmp_path, free_mib, monkeypatch):
    free_mib[tmp_path] = 0
    monkeypatch.setattr(Releases, "_fetch", Mock(side_effect=NodeError("offline")))
    monkeypatch.setattr(build, "build_kube_proxy", Mock(side_effect=NodeError("go exited with status 1")))
    with pytest.raises(DiskFull):
        addons.obtain(Releases(cache=tmp_path, artifacts=None, progress=print), NEW, print)


def test_a_full_disk_is_not_taken_for_a_wrong_image(tmp_path, free_mib, monkeypatch):
    free_mib[tmp_path / "container-images"] = 0
    monkeypatch.setattr(ImageCache, "_ensure", Mock(side_effect=skopeo.SkopeoError("writing blob")))
    with pytest.raises(DiskFull):
        ImageCache(tmp_path, print).fetch({Mock(): None})
