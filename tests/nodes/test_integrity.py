"""Damaged cache entries are named and replaced."""

import lzma
import os

import pytest

from lab.kubernetes.releases import ETCD, Releases
from lab.nodes.local import kernel

DAMAGE = {
    "truncated": lambda file: os.truncate(file, 3),
    "overwritten": lambda file: file.write_bytes(b"x" * file.stat().st_size),
    "deleted": lambda file: file.unlink(),
}


@pytest.mark.parametrize(
    ("name", "damage"),
    [("etcd", "truncated"), ("etcd", "overwritten"), ("etcd", "deleted"), ("origin.json", "truncated")],
)
def test_a_damaged_binary_is_replaced(tmp_path, name, damage):
    (tmp_path / "etcd-v3.6.0-linux-amd64").write_bytes(b"the binary")
    messages = []
    releases = Releases(cache=tmp_path / "cache", artifacts=tmp_path, progress=messages.append)
    file = releases.get(ETCD, "v3.6.0")[name]
    DAMAGE[damage](file)
    assert releases.get(ETCD, "v3.6.0")["etcd"].read_bytes() == b"the binary"
    [message] = messages
    assert message.startswith(f"warning: {file} is damaged")


def test_a_damaged_kernel_is_replaced(tmp_path):
    (tmp_path / "uml-v7.0-linux-amd64.xz").write_bytes(lzma.compress(b"the kernel"))
    messages = []
    file = kernel.ensure(tmp_path / "cache", tmp_path, messages.append)
    os.truncate(file, 3)
    assert kernel.ensure(tmp_path / "cache", tmp_path, messages.append).read_bytes() == b"the kernel"
    [message] = messages
    assert message.startswith(f"warning: {file} is damaged")
