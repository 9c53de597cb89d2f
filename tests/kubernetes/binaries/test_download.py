"""Downloads from a release server with faults."""

import hashlib
import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError, UsageError
from lab.kubernetes.binaries import build, download
from lab.kubernetes.binaries.releases import ETCD, KUBERNETES, Releases

BINARY = b"official binary"


@pytest.fixture(autouse=True)
def faults(monkeypatch):
    """The faults of the next requests, by file name."""
    pending = {}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            name = self.path.rpartition("/")[2]
            fault = pending[name].pop() if pending.get(name) else 200
            if fault == "disconnect":
                return
            body = hashlib.sha256(BINARY).hexdigest().encode() if name.endswith(".sha256") else BINARY
            body = fault if isinstance(fault, bytes) else body
            self.send_response(fault if isinstance(fault, int) else 200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body[:4] if fault == "truncate" else body)

    def write_binary(_version, target, *_):
        target.write_text("#!/bin/sh\necho 'etcd Version: 3.5.30'\n")

    monkeypatch.setattr(build, "build_kubernetes", write_binary)
    monkeypatch.setattr(build, "extract_etcd", write_binary)
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        for product in ("KUBERNETES", "ETCD"):
            monkeypatch.setenv(f"LAB_{product}_MIRROR", f"http://127.0.0.1:{server.server_port}")
        yield pending
        server.shutdown()


def get(cache, product=KUBERNETES, version="v1.37.1", artifacts=None):
    return Releases(cache=cache, artifacts=artifacts, progress=print).get(product, version)


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["kubelet", "kubelet.sha256"])
@pytest.mark.parametrize("fault", [503, 429, "truncate", "disconnect"])
def test_transient_errors_are_retried(tmp_path, faults, name, fault):
    faults[name] = [fault, fault]
    assert get(tmp_path)["kubelet"].read_bytes() == BINARY


def test_a_wrong_checksum_is_an_error_and_is_not_cached(tmp_path, faults):
    faults["kubelet"] = [b"another binary"]
    with pytest.raises(download.ChecksumError, match=hashlib.sha256(b"another binary").hexdigest()):
        get(tmp_path)
    assert not list(tmp_path.rglob("kubelet"))
    assert get(tmp_path)["kubelet"].read_bytes() == BINARY


@pytest.mark.parametrize(
    ("responses", "reason"),
    [([404], "returned 404"), ([503] * 3, "returned 503"), ([b"<html>Log in"], "has no checksum for kubelet")],
)
def test_a_fallback_prints_its_reason(tmp_path, faults, capsys, responses, reason):
    faults["kubelet.sha256"] = list(responses)
    assert get(tmp_path).origin == "build"
    assert f"kubelet.sha256 {reason}; trying the next source" in capsys.readouterr().out


def test_complete_files_are_kept_until_the_release_is_complete(tmp_path, faults, monkeypatch, capsys):
    monkeypatch.setattr(build, "build_kubernetes", Mock(side_effect=NodeError("no go")))
    faults["kubelet"] = ["truncate"] * 3
    with pytest.raises(NodeError, match="kubelet failed: IncompleteRead"):
        get(tmp_path)
    next(tmp_path.rglob("kubectl")).write_text("damaged since")
    capsys.readouterr()

    binaries = get(tmp_path)

    assert [line.rpartition("/")[2] for line in capsys.readouterr().out.splitlines()] == ["kubectl", "kubelet"]
    assert {binaries[name].read_bytes() for name in binaries.sha256} == {BINARY}
    assert [path for path in binaries.folder.parent.iterdir() if path.is_dir()] == [binaries.folder]


def test_a_damaged_artifact_is_reported(tmp_path, capsys):
    (tmp_path / "hyperkube-v1.37.1-linux-amd64.xz").write_text("not an xz archive")
    assert get(tmp_path, artifacts=tmp_path).origin == "download"
    assert "artifacts: Input format not supported" in capsys.readouterr().out


@pytest.mark.parametrize(
    "name", ["hyperkube-v1.37.1-linux-amd64.xz", "hyperkube-v1.37.1-linux-amd64", "v1.37.1/kube-apiserver"]
)
def test_an_artifact_with_a_wrong_checksum_has_no_fallback(tmp_path, name):
    (tmp_path / "v1.37.1").mkdir()
    (tmp_path / name).write_text("modified")
    (tmp_path / "SHA256SUMS").write_text(f"{'0' * 64}  {name}\n")
    with pytest.raises(UsageError, match="checksum"):
        get(tmp_path, artifacts=tmp_path)


def test_debians_etcd_has_its_real_version(tmp_path, capsys):
    etcd = get(tmp_path, ETCD, "v3.6.16")
    assert etcd.version == "v3.5.30"
    assert "Debian's etcd-v3.5.30 instead of etcd-v3.6.16" in capsys.readouterr().out
    assert get(tmp_path, ETCD, "v3.6.16") == etcd
    assert not capsys.readouterr().out
    shutil.rmtree(etcd.folder)
    assert get(tmp_path, ETCD, "v3.6.16") == etcd


def test_artifacts_may_have_another_etcd(tmp_path):
    (tmp_path / "etcd-v3.5.29-linux-amd64").write_text("etcd")
    etcd = get(tmp_path, ETCD, "v3.6.16", artifacts=tmp_path)
    assert (etcd.origin, etcd.version) == ("artifacts", "v3.5.29")


def test_debians_etcd_replaces_an_entry_of_the_same_version(tmp_path):
    first = get(tmp_path, ETCD, "v3.6.16")
    assert get(tmp_path, ETCD, "v3.6.17") == first
