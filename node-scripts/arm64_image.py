"""Like busybox_image.py, but the image declares arm64. That script and oci_image.py are part of stored stamps."""

from __future__ import annotations

import hashlib
import io
import json
import sys
import tarfile

import busybox_image
import oci_image


def archive(busybox: bytes) -> tuple[bytes, str]:
    """Return the OCI layout as a tar archive, and the digest of the image's manifest."""
    with tarfile.open(fileobj=io.BytesIO(oci_image.archive(busybox)[0])) as tar:
        files = {item.name: file.read() for item in tar if (file := tar.extractfile(item))}

    def take(descriptor: dict) -> dict:
        return json.loads(files.pop("blobs/" + descriptor["digest"].replace(":", "/")))

    def store(descriptor: dict, value: dict) -> None:
        content = json.dumps(value, sort_keys=True).encode()
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content
        descriptor.update(digest=f"sha256:{digest}", size=len(content))

    index = json.loads(files["index.json"])
    (entry,) = index["manifests"]
    manifest = take(entry)
    store(manifest["config"], {**take(manifest["config"]), "architecture": "arm64"})
    store(entry, manifest)
    files["index.json"] = json.dumps(index, sort_keys=True).encode()
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for name, content in files.items():
            item = tarfile.TarInfo(name)
            item.size = len(content)
            tar.addfile(item, io.BytesIO(content))
    return out.getvalue(), entry["digest"]


if __name__ == "__main__":
    busybox_image.archive = archive
    sys.exit(busybox_image.main())
