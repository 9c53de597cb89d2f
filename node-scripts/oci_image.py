"""Make the lab's two container images on the node and import them, so that no registry is needed.

Usage: oci_image.py BUSYBOX CTR [FLAG...]. BUSYBOX must be static. The images depend only on that file.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import subprocess
import sys
import tarfile

import pause
from labnode import emit

WORKLOAD = "lab.local/busybox:1"
SANDBOX = "lab.local/pause:1"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
PINNED = "io.cri-containerd.pinned=pinned"
"""Protects an image from the kubelet's garbage collection. It could not be pulled again."""
FOLDERS = ("bin", "dev", "etc", "home", "proc", "root", "sys", "usr", "usr/bin")
USERS = b"root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/home:/bin/false\n"
GROUPS = b"root:x:0:\nnobody:x:65534:\n"


class Archive:
    """A tar archive in memory. Its entries have no times or owners, so equal content gives equal bytes."""

    def __init__(self) -> None:
        self._buffer = io.BytesIO()
        self._tar = tarfile.TarFile(fileobj=self._buffer, mode="w", format=tarfile.USTAR_FORMAT)

    def add_file(self, name: str, content: bytes, mode: int = 0o644) -> None:
        """Add a regular file."""
        entry = tarfile.TarInfo(name)
        entry.size = len(content)
        entry.mode = mode
        self._tar.addfile(entry, io.BytesIO(content))

    def add_folder(self, name: str, mode: int = 0o755) -> None:
        """Add a directory."""
        entry = tarfile.TarInfo(name)
        entry.type = tarfile.DIRTYPE
        entry.mode = mode
        self._tar.addfile(entry)

    def add_link(self, name: str, target: str) -> None:
        """Add a symbolic link."""
        entry = tarfile.TarInfo(name)
        entry.type = tarfile.SYMTYPE
        entry.linkname = target
        self._tar.addfile(entry)

    def close(self) -> bytes:
        """Return the finished archive."""
        self._tar.close()
        return self._buffer.getvalue()


def build_workload_layer(busybox: bytes, applets: list[str]) -> bytes:
    """Return a root filesystem with busybox and a link for each of its commands."""
    layer = Archive()
    for name in FOLDERS:
        layer.add_folder(name)
    layer.add_folder("tmp", 0o1777)
    layer.add_file("etc/passwd", USERS)
    layer.add_file("etc/group", GROUPS)
    layer.add_file("bin/busybox", busybox, 0o755)
    for applet in sorted(set(applets) - {"busybox"}):
        layer.add_link(f"bin/{applet}", "busybox")
    layer.add_link("usr/bin/env", "../../bin/busybox")
    return layer.close()


def build_sandbox_layer(architecture: str) -> bytes:
    """Return a root filesystem with only the pause program."""
    layer = Archive()
    layer.add_file("pause", pause.build_executable(architecture), 0o755)
    return layer.close()


def add_blob(layout: Archive, kind: str, content: bytes) -> dict[str, object]:
    """Add a blob to an OCI layout and return its descriptor."""
    digest = hashlib.sha256(content).hexdigest()
    layout.add_file(f"blobs/sha256/{digest}", content)
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(content)}


def add_image(layout: Archive, name: str, architecture: str, layer: bytes, settings: object) -> dict[str, object]:
    """Add an image with one layer to an OCI layout and return its entry in the index."""
    root = add_blob(layout, "layer.v1.tar", layer)
    config = {
        "architecture": architecture,
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [root["digest"]]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": add_blob(layout, "config.v1+json", encode(config)),
        "layers": [root],
    }
    entry = add_blob(layout, "manifest.v1+json", encode(manifest))
    return {**entry, "annotations": {"io.containerd.image.name": name}}


def encode(value: object) -> bytes:
    """Return JSON with sorted keys."""
    return json.dumps(value, sort_keys=True).encode()


def build_layout(busybox: bytes, applets: list[str], architecture: str) -> bytes:
    """Return an OCI layout with both images, as a tar archive."""
    layout = Archive()
    workload = {"Env": ["PATH=/bin"], "Entrypoint": ["/bin/sleep", "100000000"]}
    sandbox = {"Entrypoint": ["/pause"], "User": "65535:65535"}
    entries = [
        add_image(layout, WORKLOAD, architecture, build_workload_layer(busybox, applets), workload),
        add_image(layout, SANDBOX, architecture, build_sandbox_layer(architecture), sandbox),
    ]
    layout.add_file("oci-layout", encode({"imageLayoutVersion": "1.0.0"}))
    layout.add_file("index.json", encode({"schemaVersion": 2, "manifests": entries}))
    return layout.close()


def main() -> int:
    """Build and import the images. Return the exit status of ctr."""
    path, *ctr = sys.argv[1:]
    emit("start", program="oci-image", version=2)
    with open(path, "rb") as file:
        busybox = file.read()
    applets = subprocess.check_output([path, "--list"], text=True).split()
    layout = build_layout(busybox, applets, ARCHITECTURES[os.uname().machine])
    argv = [*ctr, "-n", "k8s.io", "images", "import", "--label", PINNED, "-"]
    result = subprocess.run(argv, input=layout, capture_output=True, timeout=120)
    emit("end", ok=result.returncode == 0, message=(result.stdout + result.stderr).decode()[-500:])
    return result.returncode


if __name__ == "__main__":
    sys.exit(main())
