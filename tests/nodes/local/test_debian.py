"""Choosing between the snapshot and a mirror, and finding the mirror in the APT sources of other machines."""

import hashlib
import re
import shutil
import subprocess
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.core.model import Interrupted, UsageError
from lab.nodes.local import debian
from lab.nodes.local.debian import PUBLIC_MIRROR, mirror

UBUNTU = """\
Types: deb
URIs: http://archive.ubuntu.com/ubuntu/
Suites: noble noble-updates noble-backports
Components: main universe restricted multiverse
Signed-By: /usr/share/keyrings/ubuntu-archive-keyring.gpg
"""
DOCKER = (
    "deb [arch=amd64 signed-by=/etc/apt/keyrings/docker.asc] https://download.docker.com/linux/debian trixie stable\n"
)
GITLAB = "deb https://packages.example.org/runner/debian/ trixie main\n"
OWN = """\
# deb http://old.example.org/debian trixie main
Types: deb deb-src
URIs: http://mirror.example.org/debian/
Suites: trixie trixie-updates
Components: main

Types: deb
URIs: http://mirror.example.org/debian-security
Suites: trixie-security
Components: main
"""


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, PUBLIC_MIRROR),
        ({"sources.list.d/vendor.list": GITLAB}, PUBLIC_MIRROR),
        ({"sources.list": f"deb http://archive.ubuntu.com/ubuntu jammy main\n{GITLAB}"}, PUBLIC_MIRROR),
        (
            {"sources.list": "# See sources.list.d/ubuntu.sources\n", "sources.list.d/ubuntu.sources": UBUNTU},
            PUBLIC_MIRROR,
        ),
        ({"sources.list": "deb http://archive.ubuntu.com/ubuntu jammy main\n"}, PUBLIC_MIRROR),
        ({"sources.list.d/docker.list": DOCKER}, PUBLIC_MIRROR),
        (
            {
                "sources.list.d/a.list": GITLAB,
                "sources.list.d/debian.sources": OWN,
                "sources.list.d/docker.list": DOCKER,
            },
            "http://mirror.example.org/debian",
        ),
        ({"sources.list.d/debian.sources": f"Enabled: no\n{OWN.partition(chr(10))[2]}"}, PUBLIC_MIRROR),
        (
            {"sources.list": "deb [trusted=yes] http://mirror.example.org/debian trixie main\n"},
            "http://mirror.example.org/debian",
        ),
        # Debian's cloud images refer to a mirror list file.
        (
            {
                "sources.list.d/debian.sources": OWN.replace(
                    "http://mirror.example.org/debian/", "mirror+file:///etc/apt/mirrors/debian.list"
                )
            },
            PUBLIC_MIRROR,
        ),
        ({"sources.list.d/debian.sources.disabled": OWN}, PUBLIC_MIRROR),
    ],
)
def test_the_mirror_is_that_of_this_machine_or_the_public_one(tmp_path, files, expected):
    (tmp_path / "sources.list.d").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert mirror(tmp_path) == expected


@pytest.mark.parametrize("file", ["sources.list", "sources.list.d/a.list"])
@pytest.mark.parametrize(
    ("origin", "expected"), [("Vendor", PUBLIC_MIRROR), ("Debian", "https://packages.example.org/runner/debian")]
)
def test_the_origin_of_a_downloaded_release_file_decides(tmp_path, file, origin, expected):
    (tmp_path / "sources.list.d").mkdir()
    (tmp_path / file).write_text(GITLAB)
    (tmp_path / "packages.example.org_runner_debian_dists_trixie_InRelease").write_text(f"Origin: {origin}\n")
    assert mirror(tmp_path, tmp_path) == expected


def test_a_variable_overrides_the_mirror(monkeypatch):
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", "https://mirror.example.org/apt/")
    assert mirror() == "https://mirror.example.org/apt"
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", "mirror.example.org")
    with pytest.raises(UsageError, match="expected a URL"):
        mirror()


def write_archive(folder, version):
    """Write an unsigned Debian archive with one package."""
    control = f"Package: demo\nVersion: {version}\nArchitecture: all\nMaintainer: a\nDescription: b\n"
    (folder / "demo/DEBIAN").mkdir(mode=0o755, parents=True)
    (folder / "demo/DEBIAN/control").write_text(control)
    subprocess.run(["dpkg-deb", "--build", folder / "demo"], check=True)
    package = (folder / "demo.deb").read_bytes()
    sha256 = hashlib.sha256(package).hexdigest()
    index = f"{control}Filename: demo.deb\nSize: {len(package)}\nSHA256: {sha256}\n"
    suite = folder / "dists" / debian.SUITE
    name = "main/binary-amd64/Packages"
    (suite / name).parent.mkdir(parents=True)
    (suite / name).write_text(index)
    checksum = f"{hashlib.sha256(index.encode()).hexdigest()} {len(index)} {name}"
    (suite / "Release").write_text(
        f"Codename: {debian.SUITE}\nDate: Thu, 01 Jan 2026 00:00:00 UTC\nSHA256:\n {checksum}\n"
    )


@pytest.mark.matrix
@pytest.mark.skipif(not shutil.which("apt-get"), reason="needs APT")
@pytest.mark.parametrize(("missing", "version"), [("", "1"), (f"dists/{debian.SUITE}/Release", "2"), ("demo.deb", "2")])
def test_the_snapshot_is_preferred_and_the_mirror_is_the_fallback(tmp_path, monkeypatch, missing, version):
    write_archive(tmp_path / "snapshot", "1")
    write_archive(tmp_path / "mirror", "2")
    if missing:
        (tmp_path / "snapshot" / missing).unlink()
    messages = []

    package = fetch_from_server(SimpleHTTPRequestHandler, tmp_path, monkeypatch, messages.append)

    assert package.name == f"demo_{version}_all.deb"
    if missing:
        assert "using the current archive" in messages[-1]
    else:
        assert messages == []


@pytest.mark.matrix
@pytest.mark.skipif(not shutil.which("apt-get"), reason="needs APT")
@pytest.mark.parametrize(
    ("file", "faults"), [("/Release", [429]), ("/Release", [503, 502]), ("/Release", ["slow"]), ("/demo.deb", [403])]
)
def test_a_busy_snapshot_server_is_tried_again(tmp_path, monkeypatch, file, faults):
    write_archive(tmp_path / "snapshot", "1")
    write_archive(tmp_path / "mirror", "2")
    monkeypatch.setattr(debian, "PROBE", [re.sub(r"Timeout=\d+", "Timeout=1", word) for word in debian.PROBE])
    # APT itself reconnects once after a timeout.
    pending = faults * 2 if faults == ["slow"] else list(faults)

    class Busy(SimpleHTTPRequestHandler):
        def do_GET(self):
            if not (pending and self.path.endswith(file)):
                super().do_GET()
            elif (fault := pending.pop()) == "slow":
                self.rfile.read()
            else:
                self.send_error(fault)

    package = fetch_from_server(Busy, tmp_path, monkeypatch, print)

    assert (package.name, pending) == ("demo_1_all.deb", [])


def fetch_from_server(handler, tmp_path, monkeypatch, progress):
    monkeypatch.setattr(debian, "format_source", lambda url: f"deb [trusted=yes] {url} {debian.SUITE} main")
    monkeypatch.setattr(debian, "SNAPSHOT_RETRY_S", 0)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(handler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever).start()
        for name in ("snapshot", "mirror"):
            monkeypatch.setenv(f"LAB_DEBIAN_{name.upper()}", f"http://127.0.0.1:{server.server_port}/{name}")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        try:
            return debian.fetch_package("demo", tmp_path, tmp_path / "log", progress)
        finally:
            server.shutdown()


def test_a_mirror_or_off_replaces_the_default_snapshot(monkeypatch):
    monkeypatch.delenv("LAB_DEBIAN_MIRROR", raising=False)
    assert debian.find_snapshot() == ""
    monkeypatch.delenv("LAB_DEBIAN_SNAPSHOT")
    assert debian.find_snapshot() == debian.SNAPSHOT
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", "https://mirror.example.org/debian")
    assert debian.find_snapshot() == ""
    monkeypatch.setenv("LAB_DEBIAN_SNAPSHOT", "no")
    with pytest.raises(UsageError, match=r"LAB_DEBIAN_SNAPSHOT=no: .*URL.*`off`"):
        debian.find_snapshot()


def test_an_interrupted_tool_is_stopped(tmp_path, monkeypatch):
    wait = subprocess.Popen.wait

    def interrupt_once(child):
        monkeypatch.setattr(subprocess.Popen, "wait", wait)
        raise Interrupted("stopped by SIGTERM")

    monkeypatch.setattr(subprocess.Popen, "wait", interrupt_once)
    with pytest.raises(Interrupted):
        debian.run_tool(["sh", "-c", "sleep 15; touch finished"], tmp_path / "log", cwd=tmp_path)
    assert not (tmp_path / "finished").exists()
