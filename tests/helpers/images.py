"""Build small OCI image archives."""

import hashlib
import io
import json
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

OCI = "application/vnd.oci.image"


def require_program(name: str) -> str:
    return shutil.which(name) or pytest.skip(f"{name} is not installed: run `make setup`")


def pack(files: dict[str, bytes | str | None]) -> bytes:
    """Return a tar archive. Bytes are an executable file, a string is a symbolic link, None is a writable folder."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            if content is None:
                entry.type = tarfile.DIRTYPE
                entry.mode = 0o1777
            elif isinstance(content, str):
                entry.type = tarfile.SYMTYPE
                entry.linkname = content
            else:
                entry.size = len(content)
                entry.mode = 0o755
            tar.addfile(entry, io.BytesIO(content) if entry.isfile() else None)
    return out.getvalue()


def build_image(path: Path, files, architectures=("amd64",), config=None) -> Path:
    """Write an image with one layer. Several architectures make it an index."""
    require_program("skopeo")
    # skopeo needs the directory entries unless it runs as root.
    blobs = {"blobs": None, "blobs/sha256": None}

    def store(kind, value):
        content = value if isinstance(value, bytes) else json.dumps(value).encode()
        digest = hashlib.sha256(content).hexdigest()
        blobs[f"blobs/sha256/{digest}"] = content
        return {"mediaType": f"{OCI}.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    layer = store("layer.v1.tar", pack(files))
    manifests = []
    for architecture in architectures:
        platform = {"os": "linux", "architecture": architecture}
        image = {**platform, "config": config or {}, "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}}
        manifest = {"schemaVersion": 2, "config": store("config.v1+json", image), "layers": [layer]}
        manifests.append(store("manifest.v1+json", manifest) | {"platform": platform})
    if len(manifests) > 1:
        manifests = [store("index.v1+json", {"schemaVersion": 2, "manifests": manifests})]
    index = json.dumps({"schemaVersion": 2, "manifests": manifests}).encode()
    path.write_bytes(pack({"oci-layout": b'{"imageLayoutVersion": "1.0.0"}', "index.json": index, **blobs}))
    return path


def build_shell_image(path: Path, command=("sh",), architectures=("amd64",)) -> Path:
    """Write an image with all applets of this machine's busybox. ``command`` is its default command."""
    busybox = require_program("busybox")
    applets = subprocess.run([busybox, "--list"], capture_output=True, text=True, check=True).stdout.split()
    linked = subprocess.run(["ldd", busybox], capture_output=True, text=True, check=False).stdout.split()
    files = {"tmp": None, **{f"bin/{name}": "busybox" for name in applets}, "bin/busybox": Path(busybox).read_bytes()}
    files |= {name[1:]: Path(name).read_bytes() for name in linked if name.startswith("/")}
    return build_image(path, files, architectures, {"Env": ["PATH=/bin"], "Cmd": list(command)})
