"""Kubernetes on a node. Each distribution is a file here, of the same name."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from lab.core.model import LabError, UsageError, masked
from lab.nodes.host import Command

if TYPE_CHECKING:
    from lab.core.model import Cell
    from lab.experiment.program import Program
    from lab.kubernetes.contract import Cluster, Distro
    from lab.nodes.contract import Node

DISTROS = ("upstream", "k3s")


def distro(name: str) -> type[Distro]:
    """What a distribution can do, from its own file, which is imported only when it is asked for."""
    found: type[Distro] = import_module(f"lab.kubernetes.{name}").DISTRO
    return found


class Kubernetes:
    """Installs the versions of one run. ``node_scripts`` are the programs that stages run on nodes, by file name."""

    def __init__(
        self,
        *,
        cache: Path,
        artifacts: Path | None,
        node_scripts: Mapping[str, str],
        progress: Callable[[str], None],
    ) -> None:
        # Whoever only reads stored results needs none of the libraries behind it.
        from lab.kubernetes.releases import Releases

        self._cache, self._progress = cache.absolute(), progress
        self.releases = Releases(cache=cache, artifacts=artifacts, progress=progress)
        self._distros = {name: distro(name)(self.releases, node_scripts) for name in DISTROS}

    def prepare(self, cell: Cell, provider: str) -> Mapping[str, Path]:
        """Obtain the programs of a cell for nodes of a provider, and refuse gates that the cell does not know.

        What is laid onto the node at boot, path there to file here; for an upgrade that of several cells together.
        """
        if distro(cell.distro).needs_local_node and provider != "local":
            anywhere = " or ".join(name for name in DISTROS if not distro(name).needs_local_node)
            raise UsageError(f"{cell.distro} Kubernetes needs a local node; on {provider} take --distro {anywhere}")
        return self._distros[cell.distro].prepare(cell)

    def builds(self, cell: Cell) -> list[tuple[str, float]]:
        """What has to be built here for a cell, as nothing else gives it: (name and source, CPU seconds)."""
        products = self._distros[cell.distro].products(cell)
        return [build for product in products if (build := self.releases.build_of(*product))]

    def install(self, node: Node, cell: Cell, kubelet: Mapping[str, Any] = {}) -> Cluster:
        """Until pods can be created. ``kubelet``: settings of its configuration over the lab's own."""
        return self._distros[cell.distro].install(node, cell, kubelet)

    def prepare_program(self, program: Program) -> Mapping[str, Path]:
        """An experiment's own program, as :meth:`prepare` gives those of a cell."""
        from lab.kubernetes.program import ON_NODE, file_of

        return {ON_NODE: file_of(program, self._cache, self._progress)}

    def start_program(self, program: Program, cluster: Cluster) -> None:
        """Start it next to a kubelet, and return once it is ready."""
        from lab.kubernetes.program import start

        start(program, cluster)

    def save_logs(self, node: Node, cluster: Cluster | None, folder: Path) -> None:
        """What helps to explain a failure, as far as it can be had: a file says why when it cannot."""
        folder.mkdir(parents=True, exist_ok=True)
        for path in (node.folder / "console.log", *(node.folder / "control-plane").glob("*.log")):
            if path.exists():
                (folder / path.name).write_text(masked(path.read_text(errors="replace")))
        commands = {
            "journal.log": ("journalctl", "-b", "-n", "20000", "-o", "short-unix", "--no-pager"),
            "cgroups.txt": ("systemd-cgls", "--no-pager", "--full"),
        }
        asks = {name: partial(node.host.run, Command(argv=argv)) for name, argv in commands.items()}
        if cluster is not None:
            for kind in ("pods", "events", "nodes"):
                asks[f"{kind}.json"] = partial(cluster.kubectl.call, "get", kind, "-A", "-o", "json", timeout_s=20)
        for name, ask in asks.items():
            try:
                text = ask().stdout
            except LabError as error:
                text = f"{error}\n"
            (folder / name).write_text(masked(text))
