"""The hooks and the input files of the image build."""

import shutil
import subprocess
import tarfile

import pytest

from lab.nodes.local import debian, image


@pytest.mark.parametrize("credentials", ["", "token@", "me@corp.invalid:p%40/ss@"])
def test_the_image_keeps_the_mirror_without_credentials(tmp_path, monkeypatch, credentials):
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", f"https://{credentials}mirror.invalid:8443/debian")
    sources = tmp_path / "etc/apt/sources.list"
    sources.parent.mkdir(parents=True)
    sources.write_text(debian.format_source(debian.mirror()))
    subprocess.run(["sh", "-c", image.STRIP_CREDENTIALS, "sh", tmp_path], check=True)
    assert sources.read_text().endswith(f"] https://mirror.invalid:8443/debian {debian.SUITE} main")


def test_a_build_starts_a_new_log_strips_credentials_and_gives_its_files_to_root(tmp_path, monkeypatch):
    monkeypatch.setattr(image, "HERE", shutil.copytree(image.HERE, tmp_path / "recipe"))
    (image.HERE / "rootfs/etc/hosts").chmod(0o666)
    log = image.cached(tmp_path).folder.with_suffix(".log")
    log.parent.mkdir()
    log.write_text("an earlier failure")
    arguments = []
    entries = []

    def run_mmdebstrap(argv, folder, *_):
        arguments.extend(argv)
        with tarfile.open(folder / "files.tar") as tar:
            entries.extend(tar)

    monkeypatch.setattr(image, "run_with_source", run_mmdebstrap)
    monkeypatch.setattr(image, "run_tool", lambda *_: None)
    image.ensure(tmp_path, print)

    assert not log.exists()
    assert f"--customize-hook={image.STRIP_CREDENTIALS}" in arguments
    assert {(entry.uid, entry.mode) for entry in entries if entry.isfile()} == {(0, 0o644)}


def test_packages_must_be_signed_by_debian():
    assert f"signed-by={debian.KEYRING}" in debian.format_source("http://mirror.invalid/debian")
