"""Copies cached binaries to an artifacts folder, in the layouts that :mod:`lab.kubernetes.binaries.releases` reads."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from lab.core.model import Cell, UsageError
from lab.kubernetes import distro
from lab.kubernetes.binaries.releases import KUBERNETES_COMPONENTS, Releases
from lab.kubernetes.upstream import addons
from lab.nodes import artifacts
from lab.nodes.host import compute_sha256


def export_binaries(releases: Releases, cells: Sequence[Cell], folder: Path, with_addons: Sequence[Cell] = ()) -> None:
    """Add the binaries that the cells need to an artifacts folder, and the add-ons of some of them."""
    products = set()
    for cell in cells:
        distro_class = distro(cell.distro)
        installer = distro_class(releases, scripts={}, architecture=lambda: "amd64")
        products.update(installer.products(cell))
    for cell in with_addons:
        products.update(addons.list_products(cell))
    for product, version in products:
        binaries = releases.get(product, version)
        if product.binary in binaries.sha256:
            paths = {product.binary: f"{product.binary}-{binaries.version}-linux-amd64"}
        else:
            paths = {name: f"{binaries.version}/{name}" for name in KUBERNETES_COMPONENTS}
        for name, path in paths.items():
            if compute_sha256(binaries[name]) != binaries.sha256[name]:
                raise UsageError(f"{binaries[name]} has changed since it was cached; delete {binaries.folder}")
            with artifacts.add(folder, path) as target:
                shutil.copy(binaries[name], target)
