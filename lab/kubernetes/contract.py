"""A running Kubernetes of one node, and what every node of the lab is told."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar

from lab.core.model import UsageError

if TYPE_CHECKING:
    from lab.core.model import Cell, Environment
    from lab.kubernetes.kubectl import Kubectl
    from lab.kubernetes.releases import Product, Releases
    from lab.nodes.contract import Node

PROJECT_FOLDER = "/opt/lab"
EVICTION_THRESHOLD = "2Gi"
PRESSURE_TRANSITION_S = 30
KUBELET_URL = "https://127.0.0.1:10250"
"""On the node, with the reader's credentials."""
KUBELET_VERBOSITY = 3
"""The eviction manager's observations, with its own figure of what is available, need this much."""

KUBELET: Mapping[str, Any] = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "systemd",
    # Naming one signal drops the defaults of the others: the disk is not what is measured here.
    "evictionHard": {"memory.available": EVICTION_THRESHOLD},
    "evictionPressureTransitionPeriod": f"{PRESSURE_TRANSITION_S}s",
    "nodeStatusUpdateFrequency": "5s",
}
"""The kubelet's configuration, whatever the distribution."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cluster:
    """A node on which pods can be created.

    ``kubelet_unit`` is the systemd unit whose journal holds the kubelet's log, ``credentials_folder`` is on the node
    (ca.crt, reader.crt, reader.key). ``texts`` is what the components said of themselves, stored with every attempt.
    ``plane_cpu_s`` gives the CPU seconds that each part of a control plane on this machine has used so far.

    ``swap("apiserver" | "kubelet", change, settings)`` starts that side anew while the pods live on, and gives the
    cluster as it is then. ``change`` is a version or a gate (:meth:`lab.core.model.Cell.with_change`), empty for none;
    ``settings`` go over those that the kubelet has. "apiserver" is the whole control plane; its data stay.

    ``restart_kubelet(flags)`` restarts the kubelet with extra flags. It does nothing where the kubelet is not a
    separate process. ``restore_kubelet()`` removes those flags, if there are any.
    """

    node: Node
    cell: Cell
    kubectl: Kubectl
    kubelet_unit: str
    credentials_folder: str
    environment: Environment
    texts: Mapping[str, str]
    swap: Callable[[str, str, Mapping[str, Any]], Cluster]
    plane_cpu_s: Callable[[], Mapping[str, float]] = dict
    restart_kubelet: Callable[[Sequence[str]], None] = lambda flags: None
    restore_kubelet: Callable[[], None] = lambda: None


class Distro(ABC):
    """A distribution of Kubernetes. Each is one file, which says with these attributes what it can do."""

    version_suffix: ClassVar[str] = ""
    """What its releases add to a version of Kubernetes, without their own number: ``+k3s``."""
    script_replacements: ClassVar[Mapping[str, tuple[str, ...]]] = {}
    """Node programs that do the work of those that stages name."""
    has_separate_components: ClassVar[bool] = True
    """API server and kubelet are processes of their own: each can have its own gates and be replaced alone."""
    needs_local_node: ClassVar[bool] = False

    def __init__(self, releases: Releases, scripts: Mapping[str, str]) -> None:
        self._releases = releases
        self._scripts = scripts

    @classmethod
    def is_release(cls, version: str) -> bool:
        """Whether this version was published, and is no build of somebody's own, whose hash follows the ``+``."""
        build = version.partition("+")[2]
        return not build or (cls.version_suffix != "" and f"+{build}".startswith(cls.version_suffix))

    @classmethod
    def check_gates(cls, cell: Cell) -> None:
        """UsageError for a gate of one component where both are one process."""
        for gate in cell.gates:
            if gate.component is not None and not cls.has_separate_components:
                raise UsageError(
                    f"gate {gate}: {cell.distro} runs API server and kubelet in one process with one set of gates; "
                    f"leave out @{gate.component}, or take --distro upstream on a local node"
                )

    @abstractmethod
    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        """What a cell is made of, with versions."""

    @abstractmethod
    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """Obtain the programs of a cell, and refuse gates that it does not know: see Kubernetes.prepare."""

    @abstractmethod
    def install(self, node: Node, cell: Cell, kubelet: Mapping[str, Any]) -> Cluster:
        """Start it on a node, until pods can be created. ``kubelet``: settings over the lab's own."""


def on_node(scripts: Mapping[str, str]) -> dict[str, tuple[str, int]]:
    """The node programs, as :func:`lab.nodes.host.put_texts` takes them."""
    return {f"{PROJECT_FOLDER}/node-scripts/{name}": (text, 0o755) for name, text in scripts.items()}
