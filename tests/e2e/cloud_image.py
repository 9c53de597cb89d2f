"""The disk of a mock droplet. `python -m tests.e2e.cloud_image CACHE` builds it and a local node in advance."""

import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from lab.core.children import prepare_beside
from lab.nodes.contract import NodeOptions
from lab.nodes.local import image
from lab.nodes.local.provider import LocalProvider

ENABLE_CLOUD_INIT = """
systemctl enable cloud-init-main cloud-init-local cloud-init-network cloud-config cloud-final
systemctl add-wants multi-user.target cloud-init.target
rm -r /etc/systemd/system/ssh.service.d
mkdir -p /var/log/journal
"""


def build_cloud_image(cache: Path) -> image.NodeImage:
    """Return the image of local nodes with cloud-init and a persistent journal."""
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        recipe = shutil.copytree(image.HERE, Path(folder, "recipe"))
        with (recipe / "rootfs/usr/local/sbin/lab-setup").open("a") as setup:
            setup.write(ENABLE_CLOUD_INIT)
        patch.setattr(image, "HERE", recipe)
        patch.setattr(image, "PACKAGES", (*image.PACKAGES, "cloud-init"))
        return image.ensure(cache, print)


if __name__ == "__main__":
    cache = Path(sys.argv[1])
    with prepare_beside(lambda: build_cloud_image(cache), fork=True):
        LocalProvider(cache, None, NodeOptions(), print).prepare()
