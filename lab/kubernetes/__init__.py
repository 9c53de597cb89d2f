"""Install Kubernetes on a node, as one of two distributions: k3s.py and upstream/."""

from collections.abc import Callable, Iterator, Mapping
from importlib import import_module
from pathlib import Path
from typing import Any

lazy from lab.core.model import Cell
lazy from lab.experiment.program import Program
lazy from lab.kubernetes.binaries.download import DownloadError
lazy from lab.kubernetes.binaries.releases import Product, Releases
lazy from lab.kubernetes.contract import Cluster, Distro
lazy from lab.kubernetes.health.logs import collect_logs
lazy from lab.kubernetes.upstream import addons
lazy from lab.kubernetes.upstream.addons import Addons
lazy from lab.kubernetes.upstream.program import ON_NODE, ensure_executable
lazy from lab.nodes.contract import Node

DISTROS = {"upstream": "lab.kubernetes.upstream.distribution", "k3s": "lab.kubernetes.k3s"}


def distro(name: str) -> type[Distro]:
    cls: type[Distro] = import_module(DISTROS[name]).DISTRO
    return cls


class Kubernetes:
    """Installs the versions of one run. ``node_scripts`` maps the file names of node scripts to their content.

    ``architecture`` returns that of the nodes. It may connect to one, so it is called only when binaries are needed.
    """

    def __init__(
        self,
        *,
        cache: Path,
        artifacts: Path | None,
        node_scripts: Mapping[str, str],
        progress: Callable[[str], None],
        architecture: Callable[[], str] = lambda: "amd64",
    ) -> None:
        self._cache = cache.absolute()
        self._progress = progress
        self.releases = Releases(cache=cache, artifacts=artifacts, progress=progress)
        self._distros: dict[str, Distro] = {}
        for name in DISTROS:
            distro_class = distro(name)
            self._distros[name] = distro_class(self.releases, node_scripts, architecture)
        self._addons: dict[str, Addons] = {}

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """Fetch a cell's binaries and validate its feature gates. Return local files by their path on the node."""
        return self._distros[cell.distro].prepare(cell)

    def builds(self, cell: Cell) -> list[tuple[str, float]]:
        """Return the builds that a cell requires, as (description, CPU seconds)."""
        products = self._distros[cell.distro].products(cell)
        return self._plan_builds(products)

    def probe_download(self, cell: Cell) -> DownloadError | None:
        """Return why the release of a cell cannot be downloaded; None if it can, or if this machine has it."""
        products = self._distros[cell.distro].products(cell)
        product = next(product for product, version in products if version == cell.version)
        return self.releases.probe_download(product, cell.version)

    def prepare_addons(self, cell: Cell) -> Addons:
        """Fetch kube-proxy and CoreDNS for a cell. A failure is reported as a warning, and not tried again."""
        if cell.version not in self._addons:
            self._addons[cell.version] = addons.obtain(self.releases, cell, self._progress)
        return self._addons[cell.version]

    def list_addon_builds(self, cell: Cell) -> list[tuple[str, float]]:
        """Return the builds that :meth:`prepare_addons` requires, as (description, CPU seconds)."""
        return self._plan_builds(addons.list_products(cell))

    def _plan_builds(self, products: list[tuple[Product, str]]) -> list[tuple[str, float]]:
        builds = []
        for product, version in products:
            if build := self.releases.plan_build(product, version):
                builds.append(build)
        return builds

    def install(
        self,
        node: Node,
        cell: Cell,
        kubelet: Mapping[str, Any] = {},
        *,
        user_access: bool = False,
        isolated: bool = False,
    ) -> Cluster:
        """See :meth:`lab.kubernetes.contract.Distro.install`."""
        return self._distros[cell.distro].install(node, cell, kubelet, user_access=user_access, isolated=isolated)

    def prepare_program(self, program: Program) -> Mapping[str, Path]:
        """Build an experiment's program if necessary. Return the local file by its path on the node."""
        return {ON_NODE: ensure_executable(program, self._cache, self._progress)}

    def collect_logs(self, node: Node, cluster: Cluster | None) -> Iterator[tuple[str, str]]:
        """See :func:`lab.kubernetes.health.logs.collect_logs`."""
        return collect_logs(node, cluster)
