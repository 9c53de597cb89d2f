"""The provider interface: provision, list and delete nodes."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from lab.core.model import DiskFull
from lab.core.rentals import Rental
from lab.nodes.preflight import BUILD_GIB, RUN_GIB, Check, check_disk, check_system, require

if TYPE_CHECKING:
    from lab.nodes.ssh import SshHost

CLOUD_INIT_LOG = "/var/log/cloud-init-output.log"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeOptions:
    """The node size that an experiment requires.

    Providers add options in a subclass. A field ``name: Annotated[type, "help"] = default`` becomes a flag of every
    subcommand that starts nodes. Providers that share a flag must give it the same type.
    """

    vcpus: int = 2
    memory_mib: int = 4096
    swap_mib: int = 0
    """Local nodes only."""
    kernel_parameters: tuple[str, ...] = ()
    """Local nodes only."""

    def describe_size(self) -> dict[str, str | None]:
        """Return the facts that the environment of a node of exactly this size has; None for an absent fact."""
        swap = f"{self.swap_mib} MiB" if self.swap_mib else None
        return {"vcpus": str(self.vcpus), "memory_class": f"{self.memory_mib} MiB", "swap": swap}


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineSize:
    """What a droplet or a host has, before the system and Kubernetes take their share."""

    vcpus: int
    memory_mib: int
    disk_mib: int


@dataclass(frozen=True, slots=True)
class SchedulerTimes:
    """How long the threads of a local node have run on this machine's CPUs, and how long they have waited for one."""

    ran_s: float
    waited_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """A machine reachable over SSH. If it is still booting, the first command blocks.

    ``folder`` holds its local state. ``facts`` has engine (kvm, user-mode or the output of systemd-detect-virt), vcpus,
    memory_mib and image. A local node reaches this machine's loopback at ``local_address``, and ``cpu_s`` returns
    the host CPU seconds it has used. Both are None for remote nodes.

    ``set_up`` finishes the provisioning, and must be called first. It is separate so that the caller can save the logs
    or keep the node if it fails. ``explain_exit`` returns why the machine has stopped, if that is known.
    """

    id: str
    provider: str
    host: SshHost
    folder: Path
    facts: Mapping[str, str]
    local_address: str | None = None
    machine_pid: int | None = None
    """The leader of the process group of a local node's virtual machine."""
    cpu_s: Callable[[], float | None] = lambda: None
    read_scheduler_times: Callable[[], SchedulerTimes | None] = lambda: None
    set_up: Callable[[], None] = lambda: None
    explain_exit: Callable[[], str] = lambda: ""
    explain_full_disk: Callable[[], str] = lambda: ""
    """Returns the error message if a disk of this machine that holds the node has been full since the boot."""
    explain_hang: Callable[[], str] | None = None
    """Set if the engine can make a program hang. Returns the cause while one does."""

    def check_disks(self) -> None:
        """Raise DiskFull if writes of the node may have been lost, so that nothing that it reports can be trusted."""
        if cause := self.explain_full_disk():
            raise DiskFull(cause)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeRecord:
    """An entry of `lab nodes`. ``state`` is for display; ``is_left_over`` means that `lab gc` deletes the node."""

    id: str
    provider: str
    state: str
    is_left_over: bool
    kubeconfig: str | None = None
    """The administrator's file, if the API server runs on this machine."""


class Provider(ABC):
    """Creates and deletes nodes. Register subclasses in :data:`lab.nodes.PROVIDERS`."""

    name: ClassVar[str]
    title: ClassVar[str] = "Nodes"
    """The heading of its flags in --help. If its nodes cost money, messages also call them that."""
    options: ClassVar[type[NodeOptions]] = NodeOptions
    needs: ClassVar[str] = ""
    """The name of a required option. Setting it selects this provider."""
    placeholder: ClassVar[str] = "VALUE"
    """What stands for the value of that option in a suggested command."""
    default_condition: ClassVar[str] = ""
    """When :meth:`is_default` is true, in words for --help."""
    is_rented: ClassVar[bool] = False
    """Whether nodes cost money."""
    steal_remedy: ClassVar[str] = "measure again, or use a machine with dedicated CPUs"
    """What to do if a hypervisor withholds the CPUs of a node."""
    is_local: ClassVar[bool] = False
    """Whether nodes run on this machine, where they share its CPUs and can use a local control plane."""
    several: ClassVar[bool] = True
    """Whether nodes can run in parallel."""
    last_rental: Rental | None = None
    """What became of the last node that this process requested. None if nodes are free."""
    last_deletion_s: float = 0.0
    """The Unix time at which the run last deleted a rented node."""

    def __init__(
        self, cache: Path, artifacts: Path | None, options: NodeOptions, progress: Callable[[str], None]
    ) -> None:
        self._cache = cache.absolute()
        self._artifacts = artifacts
        self._options = options
        self._progress = progress

    @classmethod
    def is_default(cls) -> bool:
        """Report whether the environment selects this provider when no flag does."""
        return False

    @classmethod
    def suggest_memory(cls, memory_gib: int) -> str:
        """Say how to get a node with so much memory, in a sentence without its period."""
        return f"Use a node with {memory_gib} GiB of memory"

    @classmethod
    def select_same_kind(cls, facts: Mapping[str, str]) -> dict[str, str]:
        """Return the options that give another node with the facts of a stored attempt. One may be a placeholder."""
        return {cls.needs: cls.placeholder} if cls.needs else {}

    @abstractmethod
    def checks(self) -> list[Check]:
        """Check this provider's prerequisites on a supported system, without any download, build or cost."""

    def run_preflight(self) -> list[Check]:
        """Return all checks of a run with this provider, as `lab doctor` prints them."""
        system = check_system(self.is_local)
        if system.fix:
            return [system]
        own_checks = self.checks()
        required_gib = BUILD_GIB if self.builds() else RUN_GIB
        return [system, *own_checks, check_disk(self._cache, required_gib)]

    def require_ready(self) -> None:
        """Raise an error that lists the failed checks and their fixes."""
        require(self.run_preflight())

    def list_warnings(self) -> list[str]:
        """Return what the user should know about the next node before it boots."""
        return []

    def check_commands_allowed(self, commands: Sequence[str]) -> None:
        """Raise UsageError if an experiment's own commands need the user's consent. On a temporary node they do not."""
        return

    def check_cpus(self, setting: str = "[node] cpus") -> None:
        """Raise UsageError if no node can have the CPUs that ``setting`` asks for.

        For a droplet or a host, that number is only a minimum, which is checked when the machine is known.
        """
        return

    def count_available(self) -> int | None:
        """Return how many more nodes the provider allows at the same time, or None if no limit is known."""
        return None

    def count_memory_on_disk_mib(self) -> int:
        """Return how much of a node's memory and swap can end up on the disk of the cache."""
        return 0

    def builds(self) -> list[tuple[str, float]]:
        """Return the builds required before the first node, as (description, CPU seconds)."""
        return []

    def prepare(self) -> None:
        """Download or build the image and kernel, so that :meth:`node` only has to boot."""
        return

    def describe_own_kernel(self) -> str:
        """Return the release of the next node's kernel if the lab builds that kernel, or else an empty string."""
        return ""

    def engine(self) -> str | None:
        """Return the virtualization engine of the next node, or None if it is unknown before boot."""
        return None

    @abstractmethod
    def describe_node(self) -> dict[str, str | None]:
        """Return what is known before boot about the ``must_agree`` facts of the next node's environment."""

    def find_largest_size(self) -> MachineSize | None:
        """Return the largest node that the flags allow, or None if a node gets whatever size is required."""
        return None

    def architecture(self) -> str:
        """Return the CPU architecture of the next node, as Go names it."""
        return "amd64"

    def hourly_price(self) -> Decimal:
        """Return the price of a node in US dollars per hour."""
        return Decimal(0)

    @abstractmethod
    def node(
        self, name: str, *, expires_s: float, files: Mapping[str, Path], keep: Callable[[], bool]
    ) -> AbstractContextManager[Node]:
        """Provision a node with ``files``, which maps paths on the node to local executables.

        Whatever can fail once SSH works belongs in :attr:`Node.set_up`.
        On exit the node is deleted, or kept until the Unix time ``expires_s`` if ``keep()`` is true.
        Raise CleanupError if deletion fails.
        """

    @abstractmethod
    def list_nodes(self) -> list[NodeRecord]:
        """List the nodes of this provider, including those of other runs."""

    @abstractmethod
    def ssh_argv(self, node_id: str) -> list[str]:
        """Return the ssh command line for a node. Raise UsageError if the node is not found."""

    @abstractmethod
    def delete_node(self, node_id: str) -> None:
        """Delete a node, even if it is in use. Raise UsageError if the node is not found."""
