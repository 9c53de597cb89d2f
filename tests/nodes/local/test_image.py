"""The hooks and the input files of the image build."""

import shutil
import subprocess
import tarfile

from lab.nodes.local import debian, image


def test_the_image_does_not_have_the_url_of_the_mirror(cache):
    disk = image.ensure(cache, print).disk
    debugfs = shutil.which("debugfs", path="/usr/sbin:/sbin")
    listed = subprocess.run([debugfs, "-R", "ls /etc/apt", disk], capture_output=True, text=True, check=True).stdout

    assert "apt.conf.d" in listed.split()
    assert "sources.list" not in listed.split()


def test_a_build_starts_a_new_log_and_gives_its_files_to_root(tmp_path, monkeypatch):
    monkeypatch.setattr(image, "HERE", shutil.copytree(image.HERE, tmp_path / "recipe"))
    (image.HERE / "rootfs/etc/hosts").chmod(0o666)
    log = image.cached(tmp_path).folder.with_suffix(".log")
    log.parent.mkdir()
    log.write_text("an earlier failure")
    entries = []

    def run_mmdebstrap(argv, folder, *_):
        with tarfile.open(folder / "files.tar") as tar:
            entries.extend(tar)

    monkeypatch.setattr(image, "run_with_source", run_mmdebstrap)
    monkeypatch.setattr(image, "run_tool", lambda *_: None)
    image.ensure(tmp_path, print)

    assert not log.exists()
    assert {(entry.uid, entry.mode) for entry in entries if entry.isfile()} == {(0, 0o644)}


def test_packages_must_be_signed_by_debian():
    assert f"signed-by={debian.KEYRING}" in debian.format_source("http://mirror.invalid/debian")
