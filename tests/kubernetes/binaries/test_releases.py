"""Resolving versions and obtaining binaries."""

import gzip
import hashlib
import lzma
import socket
import sys
import tarfile
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from filelock import FileLock, Timeout

from lab.core.model import Cell, NodeError, UsageError
from lab.core.version import Version
from lab.kubernetes import Kubernetes, k3s
from lab.kubernetes.binaries import build
from lab.kubernetes.binaries.download import ChecksumError
from lab.kubernetes.binaries.releases import (
    COREDNS,
    ETCD,
    KNOWN,
    KUBERNETES,
    KUBERNETES_COMPONENTS,
    Releases,
    find_version,
)
from lab.kubernetes.export import export_binaries
from tests.helpers.images import pack


@pytest.fixture
def mirror(tmp_path):
    """A folder, and the address of a server that publishes it."""
    folder = tmp_path / "mirror"
    folder.mkdir()
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(folder)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield folder, f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.fixture(autouse=True)
def off_the_network(monkeypatch):
    monkeypatch.setattr(build, "find_go", unbuilt)
    # A bound socket that does not listen refuses connections.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for product in (KUBERNETES, ETCD, COREDNS, k3s.K3S_PRODUCT):
            monkeypatch.setenv(f"LAB_{product.name.upper()}_MIRROR", f"http://127.0.0.1:{closed.getsockname()[1]}")
        yield


def unbuilt(*_):
    raise NodeError("no go")


def releases(cache, artifacts=None):
    return Releases(cache=cache, artifacts=artifacts, progress=print)


def test_version_spellings_are_resolved():
    assert find_version("1.36") == "v1.36.5"
    assert find_version("1.36.7") == "v1.36.7"
    assert find_version("v1.34", "k3s") == find_version("1.34.12", "k3s") == "v1.34.12+k3s1"
    with pytest.raises(UsageError, match="not of the form"):
        find_version("latest")


def test_the_newest_release_of_an_unknown_minor_version_is_looked_up(mirror, monkeypatch):
    folder, address = mirror
    with pytest.raises(UsageError, match=r"stable-1.38.txt failed: .*Connection refused.*known releases: v1"):
        find_version("1.38")
    monkeypatch.setenv("LAB_KUBERNETES_MIRROR", address)
    with pytest.raises(UsageError, match=r"no release of v1.38 yet.*returned 404"):
        find_version("1.38")
    (folder / "stable-1.38.txt").write_text("v1.38.4\n")
    assert find_version("1.38") == "v1.38.4"
    assert find_version("v1.38", "k3s") == "v1.38.4+k3s1"
    # A captive portal answers every request with its own page.
    (folder / "stable-1.38.txt").write_text("<html>Please log in")
    with pytest.raises(UsageError, match="returned '<html>Please log in'"):
        find_version("1.38")


def test_a_packed_multicall_binary_provides_every_component_and_is_cached(tmp_path):
    artifacts = tmp_path / "artifacts"
    artifacts.mkdir()
    packed = artifacts / "hyperkube-v1.36.5-linux-amd64.xz"
    packed.write_bytes(lzma.compress(b"program"))
    first = releases(tmp_path, artifacts).get(KUBERNETES, "v1.36.5")
    assert first["kubelet"].read_bytes() == b"program"
    assert first.sha256["kubelet"] == hashlib.sha256(b"program").hexdigest()
    packed.unlink()
    assert releases(tmp_path).get(KUBERNETES, "v1.36.5") == first


def test_an_unavailable_binary_reports_the_reason_for_each_source(tmp_path):
    with pytest.raises(
        NodeError,
        match=r"(?s)v1.36.9 .*known releases.*artifacts: no folder.*download: .*build:",
    ):
        releases(tmp_path).get(KUBERNETES, "v1.36.9")


def test_a_download_must_match_the_published_checksum(tmp_path, mirror, monkeypatch):
    folder, address = mirror
    monkeypatch.setenv("LAB_K3S_MIRROR", address)
    release = folder / "v1.36.5+k3s1"
    release.mkdir()
    (release / "k3s").write_bytes(b"program")
    (release / "sha256sum-amd64.txt").write_text(f"{'0' * 64}  k3s\n")
    with pytest.raises(NodeError, match="wrong checksum"):
        releases(tmp_path).get(k3s.K3S_PRODUCT, "v1.36.5+k3s1")
    (release / "sha256sum-amd64.txt").write_text(f"{hashlib.sha256(b'program').hexdigest()}  k3s\n")
    assert releases(tmp_path).get(k3s.K3S_PRODUCT, "v1.36.5+k3s1").origin == "download"


def test_every_product_is_downloaded_from_its_mirror(tmp_path, mirror, monkeypatch):
    folder, address = mirror
    monkeypatch.setenv("LAB_KUBERNETES_MIRROR", address)
    monkeypatch.setenv("LAB_ETCD_MIRROR", f"{address}/")
    programs = folder / "v1.38.1" / "bin" / "linux" / "amd64"
    programs.mkdir(parents=True)
    for name in KUBERNETES_COMPONENTS:
        (programs / name).write_text(name)
        (programs / f"{name}.sha256").write_text(hashlib.sha256(name.encode()).hexdigest())
    assert releases(tmp_path).get(KUBERNETES, "v1.38.1")["kubectl"].read_text() == "kubectl"

    name = "etcd-v3.6.16-linux-amd64"
    (tmp_path / "etcd").write_text("etcd")
    (folder / "v3.6.16").mkdir()
    with tarfile.open(folder / "v3.6.16" / f"{name}.tar.gz", "w:gz") as tar:
        tar.add(tmp_path / "etcd", f"{name}/etcd")
    digest = hashlib.sha256((folder / "v3.6.16" / f"{name}.tar.gz").read_bytes()).hexdigest()
    (folder / "v3.6.16" / "SHA256SUMS").write_text(f"{digest}  {name}.tar.gz\n")
    binary = releases(tmp_path).get(ETCD, "v3.6.16")
    assert binary["etcd"].read_text() == "etcd"
    assert list(binary.sha256) == ["etcd"]


def test_a_build_is_announced_only_if_no_other_source_has_the_binary(tmp_path, mirror, monkeypatch):
    folder, address = mirror
    version = "v1.38.1"
    name, seconds = releases(tmp_path).plan_build(KUBERNETES, version)
    assert version in name
    assert seconds > 60
    programs = folder / version / "bin" / "linux" / "amd64"
    programs.mkdir(parents=True)
    (programs / "kubelet").write_text("program")
    monkeypatch.setenv("LAB_KUBERNETES_MIRROR", address)
    assert releases(tmp_path).plan_build(KUBERNETES, version) is None
    assert releases(tmp_path).plan_build(KUBERNETES, "v1.38.2") is not None
    (tmp_path / "hyperkube-v1.38.2-linux-amd64").write_text("program")
    assert releases(tmp_path, tmp_path).plan_build(KUBERNETES, "v1.38.2") is None


def test_a_build_reports_its_progress(tmp_path, monkeypatch):
    monkeypatch.setattr(build, "TICK_S", 0.05)
    messages = []
    script = (
        f"for i in $(seq {build.PACKAGE_COUNT // 2}); do echo package >&2; done; "
        "until [ -e seen ]; do sleep 0.1; done; echo done"
    )

    def progress(text):
        messages.append(text)
        if text == "50 %":
            (tmp_path / "seen").touch()

    output = build.run(["sh", "-c", script], tmp_path, progress, lambda log: f"{build.estimate_percent(log)} %")
    assert output == "done\n"
    assert messages[-1] == "50 %"


def test_an_interrupted_build_is_terminated(tmp_path, monkeypatch):
    def interrupt(_text):
        raise InterruptedError

    monkeypatch.setattr(build, "TICK_S", 0.01)
    program = "import os, time; time.sleep(20); os.mkdir('finished')"
    with pytest.raises(InterruptedError):
        build.run([sys.executable, "-c", program], tmp_path, interrupt)
    assert not (tmp_path / "finished").exists()


def make_custom_build(folder):
    folder.mkdir()
    for name in KUBERNETES_COMPONENTS:
        (folder / name).write_text("#!/bin/sh\necho Kubernetes v1.38.0\n")
        (folder / name).chmod(0o755)
    return folder


def test_a_custom_build_that_has_moved_is_linked_again(tmp_path):
    folder = make_custom_build(tmp_path / "bin")
    releases(tmp_path).register_build(folder)
    moved = folder.rename(tmp_path / "moved")
    version = releases(tmp_path).register_build(moved)
    assert releases(tmp_path).get(KUBERNETES, version)["kubelet"].resolve() == moved / "kubelet"


def test_a_binary_that_changed_in_the_cache_is_not_exported(tmp_path):
    folder = make_custom_build(tmp_path / "bin")
    (tmp_path / f"etcd-{KNOWN['etcd']}-linux-amd64").write_text("etcd")
    source = releases(tmp_path, tmp_path)
    cell = Cell(distro="upstream", version=source.register_build(folder))
    (folder / "kubectl").write_text("rebuilt")
    with pytest.raises(UsageError, match="kubectl has changed since it was cached"):
        export_binaries(source, [cell], tmp_path / "export")


def test_another_run_cannot_fill_the_same_entry_during_a_build(tmp_path, monkeypatch):
    def build_kubernetes(_version, target, *_):
        try:
            with FileLock(f"{target.parent}.lock", timeout=0):
                target.write_text("not locked")
        except Timeout:
            target.write_text("locked")

    monkeypatch.setattr(build, "build_kubernetes", build_kubernetes)
    assert releases(tmp_path).get(KUBERNETES, "v1.36.9")["kubelet"].read_text() == "locked"


def test_a_partial_download_does_not_block_a_build(tmp_path, monkeypatch):
    def half(self, place, product, version):
        (place / "kubelet").write_text("program")
        raise NodeError("the network is gone")

    monkeypatch.setattr(Releases, "_fetch", half)
    monkeypatch.setattr(build, "build_kubernetes", lambda version, target, *_: target.write_text("built"))
    assert releases(tmp_path).get(KUBERNETES, "v1.36.9")["kubelet"].read_text() == "built"


def test_each_custom_build_has_a_distinct_version(tmp_path):
    folder = tmp_path / "_output" / "bin"
    folder.mkdir(parents=True)
    with pytest.raises(UsageError, match="make WHAT='cmd/kube-apiserver "):
        releases(tmp_path).register_build(folder)
    for name in KUBERNETES_COMPONENTS:
        (folder / name).write_text("#!/bin/sh\necho Kubernetes v1.38.0-alpha.0.5+1a2b3c-dirty\n")
        (folder / name).chmod(0o755)
    first = releases(tmp_path).version(str(folder))
    assert first.startswith("v1.38.0-alpha.0.5+")
    assert Version.parse(first).minor == 38
    assert releases(tmp_path).get(KUBERNETES, first)["kubelet"].resolve() == folder / "kubelet"
    with (folder / "kubelet").open("a") as file:
        file.write("# changed\n")
    assert releases(tmp_path).register_build(folder) != first


def test_go_mod_of_the_multicall_binary():
    text = """\
module k8s.io/kubernetes

go 1.25.0

godebug default=go1.25

tool k8s.io/publishing-bot

ignore (
	./_output
	./staging
)

require (
	k8s.io/api v0.0.0
	k8s.io/sample-apiserver v0.0.0
)

replace (
	k8s.io/api => ./staging/src/k8s.io/api
	k8s.io/sample-apiserver => ./staging/src/k8s.io/sample-apiserver
)
"""
    expected = """\
module lab.local/hyperkube
require k8s.io/kubernetes v1.35.12
go 1.25.0
godebug default=go1.25
require (
	k8s.io/api v0.0.0
)
replace (
	k8s.io/api => k8s.io/api v0.35.12
)
"""
    assert build.render_go_mod(text, "v1.35.12").split() == expected.split()


CELL = Cell(distro="upstream", version="v1.37.1")


@pytest.fixture
def published_addons(mirror, monkeypatch):
    """The layouts of dl.k8s.io, and of Makefile.release in CoreDNS."""
    folder, address = mirror
    proxy = folder / "v1.37.1/bin/linux/amd64/kube-proxy"
    proxy.parent.mkdir(parents=True)
    proxy.write_text("the proxy")
    proxy.with_suffix(".sha256").write_text(hashlib.sha256(b"the proxy").hexdigest())
    archive = folder / KNOWN["coredns"] / f"coredns_{KNOWN['coredns'][1:]}_linux_amd64.tgz"
    archive.parent.mkdir()
    archive.write_bytes(gzip.compress(pack({"coredns": b"the server"})))
    archive.with_suffix(".tgz.sha256").write_text(
        f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n"
    )
    monkeypatch.setenv("LAB_KUBERNETES_MIRROR", address)
    monkeypatch.setenv("LAB_COREDNS_MIRROR", address)
    return proxy, archive


def open_kubernetes(cache, artifacts=None, progress=print):
    return Kubernetes(cache=cache, artifacts=artifacts, node_scripts={}, progress=progress)


def test_addons_are_downloaded_and_exported(published_addons, tmp_path):
    first = open_kubernetes(tmp_path / "first")
    assert first.list_addon_builds(CELL) == []
    export_binaries(first.releases, [], tmp_path / "export", [CELL])
    for path in published_addons:
        path.unlink()

    files = open_kubernetes(tmp_path / "second", tmp_path / "export").prepare_addons(CELL).files

    texts = {name: path.read_text() for name, path in files.items()}
    assert texts == {"/opt/lab/bin/kube-proxy": "the proxy", "/opt/lab/bin/coredns": "the server"}


def test_an_addon_with_a_wrong_checksum_stops_the_run(published_addons, tmp_path):
    published_addons[0].write_text("something else")
    with pytest.raises(ChecksumError):
        open_kubernetes(tmp_path).prepare_addons(CELL)


def test_an_unavailable_addon_is_reported_once_and_is_not_an_error(tmp_path):
    # An exported folder of Kubernetes has the version of kube-proxy, but not its binary.
    (tmp_path / "export/v1.37.1").mkdir(parents=True)
    messages = []
    kubernetes = open_kubernetes(tmp_path, tmp_path / "export", messages.append)
    assert len(kubernetes.list_addon_builds(CELL)) == 2

    for _ in range(2):
        addons = kubernetes.prepare_addons(CELL)
        assert (addons.files, addons.problem) == ({}, "kube-proxy v1.37.1 could not be downloaded or built")
    assert sum("no Services or DNS" in message and "no go" in message for message in messages) == 1


def test_no_default_version_is_a_pre_release():
    assert [version for version in KNOWN["upstream"] + KNOWN["k3s"] if "-" in version] == []


@pytest.mark.parametrize(
    ("script", "reason", "toolchain"),
    [
        ("""echo '{"Error": "unknown revision v1.38.0"}'""", "unknown revision v1.38.0", None),
        (r"""printf %s '{"Error": "it requires go \u003e= 1.27.0 (running go 1.26.8)"}'""", "go >= 1.27.0", "1.27.0"),
        ("echo 'go: go.mod requires go >= 1.28 (running go 1.26.8)' >&2", "go >= 1.28", "1.28.0"),
        ("echo 'go: download go1.27.1 for linux/amd64: toolchain not available' >&2", "not available", "1.27.1"),
    ],
)
def test_a_failure_of_go_has_its_reason_and_the_toolchain_to_set(tmp_path, script, reason, toolchain):
    (tmp_path / "go").write_text(f"{script}\nexit 1\n")
    with pytest.raises(NodeError, match=reason) as caught:
        build.run(["sh", "go"], tmp_path, print)
    if toolchain:
        assert f"set GOTOOLCHAIN=go{toolchain}," in str(caught.value)
    else:
        assert "GOTOOLCHAIN" not in str(caught.value)
