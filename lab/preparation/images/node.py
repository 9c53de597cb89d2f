"""Puts images on a node: their blobs arrive with the node's other files, and containerd imports them in one call."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.nodes.host import Command, Host
from lab.preparation.images.cache import Image

LAYOUT = "/var/lib/lab-images"
IMPORT_S = 1800.0
IMPORT = f"""\
cd {LAYOUT} && cat >index.json && echo '{{"imageLayoutVersion": "1.0.0"}}' >oci-layout &&
tar --create --blocking-factor=2048 --remove-files * | GOMAXPROCS=1 ctr -n k8s.io images import --local \\
    --label io.cri-containerd.pinned=pinned - && sync
"""


@dataclass(frozen=True, slots=True)
class NodeImages:
    """The images that a node gets."""

    images: Sequence[Image]

    @property
    def digests(self) -> dict[str, str]:
        return {str(image.reference): image.digest for image in self.images}

    @property
    def archives(self) -> dict[str, tuple[int, int]]:
        """The size and modification time of each archive, by the reference of its image."""
        return {str(image.reference): image.archive for image in self.images if image.archive}

    @property
    def files(self) -> dict[str, Path]:
        """The blobs by their path on the node. A layer of several images is listed once."""
        files = {}
        for image in self.images:
            for blob in image.layout.glob("blobs/*/*"):
                files[f"{LAYOUT}/{blob.relative_to(image.layout)}"] = blob
        return files

    def measure_bytes(self) -> int:
        layer_sizes: dict[str, int] = {}
        for image in self.images:
            layer_sizes.update(image.read_layer_sizes())
        return sum(layer_sizes.values())

    def import_on(self, host: Host) -> None:
        """Unpack the images under the references that the pods use, and pin them against garbage collection."""
        manifests = []
        for image in self.images:
            annotations = {"io.containerd.image.name": str(image.reference)}
            manifests.append(image.read_descriptor() | {"annotations": annotations})
        index = json.dumps({"schemaVersion": 2, "manifests": manifests})
        host.run(Command(argv=("sh", "-c", IMPORT), stdin=index.encode(), timeout_s=IMPORT_S))
