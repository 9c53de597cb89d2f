"""The interfaces of a distribution and a single-node cluster, and their common kubelet configuration."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from lab.core.model import UsageError
from lab.kubernetes.features.locked_gates import check_not_locked

if TYPE_CHECKING:
    from lab.core.model import Cell, Environment
    from lab.kubernetes.binaries.releases import Product, Releases
    from lab.kubernetes.client.kubectl import Kubectl
    from lab.nodes.contract import Node

PROJECT_FOLDER = "/opt/lab"
SANDBOX_IMAGE = "lab.local/pause:1"
"""node-scripts/oci_image.py makes it."""
DEFAULT_THRESHOLD = "100Mi"
"""The kubelet's default hard eviction threshold for ``memory.available``. k3s would have none."""
ARTICLE_THRESHOLD = "2Gi"
"""The threshold for experiments that cause evictions: the kubelet acts long before the kernel runs out of memory."""
PRESSURE_TRANSITION_S = 30
KUBELET_PORT = 10250
KUBELET_URL = f"https://127.0.0.1:{KUBELET_PORT}"
"""Reachable from the node, with the reader credentials."""
KUBELET_VERBOSITY = 3
"""The lowest level at which the eviction manager logs its observations of available memory."""

KUBELET: Mapping[str, Any] = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "systemd",
    # Setting one eviction signal disables the defaults of the others. Disk pressure is not measured.
    "evictionHard": {"memory.available": DEFAULT_THRESHOLD},
    "evictionPressureTransitionPeriod": f"{PRESSURE_TRANSITION_S}s",
    "nodeStatusUpdateFrequency": "5s",
}
"""The kubelet configuration shared by all distributions."""

DISK_THRESHOLDS: Mapping[str, str] = {
    "nodefs.available": "10%",
    "nodefs.inodesFree": "5%",
    "imagefs.available": "15%",
    "imagefs.inodesFree": "5%",
}
"""The kubelet's defaults (``DefaultEvictionHard``). ``mergeDefaultEvictionSettings`` exists only in recent versions."""


def advise_disk_thresholds(*, has_article_threshold: bool) -> str:
    """Return the remedy that gives the kubelet its default disk thresholds, and keeps its threshold of memory."""
    memory = ARTICLE_THRESHOLD if has_article_threshold else DEFAULT_THRESHOLD
    pairs = [f'"{signal}" = "{limit}"' for signal, limit in {"memory.available": memory, **DISK_THRESHOLDS}.items()]
    return f"write evictionHard = {{ {', '.join(pairs)} }} under [kubelet]"


class ExtendCluster(Protocol):
    """Starts all default controllers and routes the pods' traffic. Restarts the kubelet if its settings change."""

    def __call__(self, *, with_services: bool, is_for_work: bool) -> None:
        """Return once it works. ``with_services`` needs the files of :mod:`lab.kubernetes.upstream.addons` on the node.

        If the cluster ``is_for_work``, its kubelet gets the default disk thresholds and accepts tokens.
        """


@dataclass(frozen=True, slots=True, kw_only=True)
class Cluster:
    """A running single-node cluster.

    The two checks have no default: without them, a fault of the node would pass for behaviour of Kubernetes.

    Attributes:
        kubelet_unit: The systemd unit that has the kubelet's log.
        credentials_folder: The folder on the node with ca.crt, reader.crt and reader.key.
        texts: Raw output describing the components, stored with every attempt.
        swap: Restarts "apiserver" (the control plane except etcd) or "kubelet" while pods keep running. Also takes
            a version, a feature gate or "", and kubelet configuration overrides. Returns the updated cluster.
        check_node, check_processes: See ``NodeCheck``. Every poll can call the second.
        plane_cpu_s: Returns the CPU seconds used by each local control plane component.
        restart_kubelet: Restarts the kubelet with extra flags, if it is a separate process.
        restore_kubelet: Removes those flags.
        extend: Adds what a stock cluster has and most measurements do not need. None if the lab cannot add it.
        read_again: Returns the cluster as it is after ``extend``, once pods can be created.
        has_services: Whether kube-proxy and CoreDNS run.
        read_clock_s: Returns the node's monotonic clock.
        stopped_units: The units that a step has left stopped, which these checks accept. ``swap`` starts them again.
    """

    node: Node
    cell: Cell
    kubectl: Kubectl
    kubelet_unit: str
    credentials_folder: str
    environment: Environment
    texts: Mapping[str, str]
    swap: Callable[[str, str, Mapping[str, Any]], Cluster]
    check_node: Callable[..., None]
    check_processes: Callable[..., None]
    plane_cpu_s: Callable[[], Mapping[str, float]] = dict
    restart_kubelet: Callable[[Sequence[str]], None] = lambda flags: None
    restore_kubelet: Callable[[], None] = lambda: None
    extend: ExtendCluster | None = None
    read_again: Callable[[], Cluster] | None = None
    has_services: bool = False
    read_clock_s: Callable[[], float | None] = lambda: None
    stopped_units: set[str] = field(default_factory=set)

    @property
    def is_kubelet_stopped(self) -> bool:
        """Whether the kubelet has refused to start."""
        return self.kubelet_unit in self.stopped_units


class Distro(ABC):
    """A Kubernetes distribution. The class attributes declare its capabilities."""

    version_suffix: ClassVar[str] = ""
    """The suffix of its versions, without the revision number: ``+k3s``."""
    has_separate_components: ClassVar[bool] = True
    """Whether API server and kubelet are separate processes, with their own feature gates and versions."""
    slowdown: ClassVar[Mapping[str, float]] = {}
    """By stage, the factor by which its duration exceeds the stage's own estimate."""

    def __init__(self, releases: Releases, scripts: Mapping[str, str], architecture: Callable[[], str]) -> None:
        self._architecture = architecture
        self._releases = releases
        self._scripts = scripts

    @classmethod
    def check_gates(cls, cell: Cell) -> None:
        """Reject a change of a locked feature gate, and per-component gates if the components share a process."""
        check_not_locked(cell.gates, cell)
        for gate in cell.gates:
            if gate.component is not None and not cls.has_separate_components:
                raise UsageError(
                    f"gate {gate}: {cell.distro} runs all components in one process with one set of gates; "
                    f"omit @{gate.component}, or use --distro upstream on a local node"
                )

    @abstractmethod
    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        """Return the products and versions that a cell needs."""

    @abstractmethod
    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """Fetch a cell's binaries and validate its feature gates. Return local files by their path on the node."""

    @abstractmethod
    def install(
        self, node: Node, cell: Cell, kubelet: Mapping[str, Any], *, user_access: bool = False, isolated: bool = False
    ) -> Cluster:
        """Install a cell and wait until pods can be created. ``kubelet`` overrides the kubelet configuration.

        ``user_access`` prepares the cluster for clients other than the lab: the API server enforces RBAC and can reach
        the kubelet, which rejects the tokens of pods. k3s ignores it and keeps its own access control.

        ``isolated`` prepares it for real images: RBAC, no privileged containers, and a firewall around the pods.
        """


def place_scripts(scripts: Mapping[str, str]) -> dict[str, tuple[str, int]]:
    """Map the node path of each script to its content and mode."""
    return {f"{PROJECT_FOLDER}/node-scripts/{name}": (text, 0o755) for name, text in scripts.items()}
