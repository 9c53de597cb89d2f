"""Obtains kube-proxy and CoreDNS. A cluster works without them, so a failure is a value and not an error."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.model import Cell, DiskFull, NodeError
from lab.kubernetes.binaries.download import ChecksumError
from lab.kubernetes.binaries.releases import COREDNS, KNOWN, KUBE_PROXY, Product, Progress, Releases
from lab.kubernetes.contract import PROJECT_FOLDER

FOLDER = f"{PROJECT_FOLDER}/bin"


@dataclass(frozen=True, slots=True, kw_only=True)
class Addons:
    """The local binaries by their path on the node, or else the reason why there are none."""

    files: Mapping[str, Path] = field(default_factory=dict)
    problem: str = ""


def list_products(cell: Cell) -> list[tuple[Product, str]]:
    """Return the products and versions for a cell. A custom build gets the kube-proxy of its release."""
    if cell.distro != "upstream":
        return []
    release = cell.version.partition("+")[0]
    return [(KUBE_PROXY, release), (COREDNS, KNOWN["coredns"])]


def obtain(releases: Releases, cell: Cell, progress: Progress) -> Addons:
    """Return the add-ons of a cell. If one is unavailable, warn with the errors of all sources."""
    files = {}
    for product, version in list_products(cell):
        try:
            binaries = releases.get(product, version)
        except ChecksumError, DiskFull:
            raise
        except NodeError as error:
            progress(f"warning: the cluster will have no Services or DNS: {error}")
            return Addons(problem=f"{product.name} {version} could not be downloaded or built")
        files[f"{FOLDER}/{product.binary}"] = binaries[product.binary].resolve()
    return Addons(files=files)
