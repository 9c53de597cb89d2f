"""An exported folder is readable by another cache, and damage to it is an error."""

import subprocess
import tarfile

import pytest

from lab.core.model import Cell, UsageError
from lab.kubernetes.binaries.releases import ETCD, KNOWN, KUBERNETES, KUBERNETES_COMPONENTS, Releases
from lab.kubernetes.export import export_binaries
from lab.nodes import artifacts
from lab.nodes.local import image


@pytest.fixture
def built(tmp_path):
    built = image.cached(tmp_path / "builder")
    built.folder.mkdir(parents=True)
    for name in ("packages", "vmlinuz", "initrd"):
        (built.folder / name).write_text(name)
    with built.disk.open("wb") as disk:
        disk.seek(8 << 20)
        disk.write(b"data")
        disk.truncate(16 << 20)
    image.export(built, tmp_path / "export")
    return built


def test_an_exported_image_keeps_its_content_holes_and_identity(built, tmp_path):
    subprocess.run(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=tmp_path / "export", check=True)
    copy = image.ensure(tmp_path / "my cache", print, tmp_path / "export")
    assert copy.disk.read_bytes() == built.disk.read_bytes()
    assert copy.disk.stat().st_blocks * 512 < 4 << 20
    assert copy.digest == built.digest
    (copy.folder / "packages").write_text("runc\t1.4.0\n")
    assert copy.digest != built.digest


@pytest.mark.parametrize(("file", "message"), [("image-*", "does not match"), ("SHA256SUMS", "has no checksum")])
def test_a_truncated_copy_is_neither_unpacked_nor_replaced_by_a_build(built, tmp_path, file, message):
    next((tmp_path / "export").glob(file)).write_text("")
    with pytest.raises(UsageError, match=message):
        image.ensure(tmp_path / "cache", print, tmp_path / "export")
    assert not image.cached(tmp_path / "cache").folder.exists()


def test_a_damaged_image_is_unpacked_again(built, tmp_path):
    copy = image.ensure(tmp_path / "cache", print, tmp_path / "export")
    copy.packages.write_text("bad")
    image.ensure(tmp_path / "cache", print, tmp_path / "export")
    assert copy.packages.read_text() == "packages"


def test_an_archive_cannot_write_outside_its_folder(tmp_path):
    with artifacts.add(tmp_path, "a.tar") as path, tarfile.open(path, "w") as tar:
        tar.addfile(tarfile.TarInfo("../../outside"))
    with pytest.raises(UsageError, match="unexpected entry"):
        artifacts.unpack(tmp_path / "a.tar", tmp_path / "target")


@pytest.mark.parametrize(
    "names", [["hyperkube-v1.37.1-linux-amd64"], [f"v1.37.1/{name}" for name in KUBERNETES_COMPONENTS]]
)
def test_built_and_official_binaries_are_exported_and_verified(tmp_path, names, monkeypatch):
    monkeypatch.setattr(Releases, "_fetch", lambda *_: pytest.fail("fell back to a download"))

    def open_releases(cache, folder):
        return Releases(cache=tmp_path / cache, artifacts=tmp_path / folder, progress=print)

    (tmp_path / "source/v1.37.1").mkdir(parents=True)
    for name in [*names, "etcd-v3.5.30-linux-amd64"]:
        (tmp_path / "source" / name).write_text(name)
    export_binaries(open_releases("a", "source"), [Cell(distro="upstream", version="v1.37.1")], tmp_path / "export")
    assert open_releases("b", "export").get(KUBERNETES, "v1.37.1")["kubelet"].read_text() == names[-1]
    assert open_releases("b", "export").get(ETCD, KNOWN["etcd"]).version == "v3.5.30"
    (tmp_path / "export" / names[-1]).write_text("damaged")
    with pytest.raises(UsageError, match="does not match"):
        open_releases("c", "export").get(KUBERNETES, "v1.37.1")
