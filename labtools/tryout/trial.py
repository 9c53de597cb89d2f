"""What is settled before any input is read: the mode, the provider and the versions."""

from dataclasses import dataclass

from lab.core.model import Cell, UsageError
from lab.kubernetes.binaries.releases import KNOWN, Releases
from lab.nodes import preflight
from lab.nodes.contract import NodeOptions, Provider
from lab.nodes.local.provider import USER_MODE, LocalProvider
from lab.results.store import Store
from lab.rules.qos import CLASS_GATES, FIX_GATE
from lab.runner.cells import make_cells, require_all_items
from lab.runner.validation import choose_distro
from lab.terminal import console
from labtools.tryout import sizing
from labtools.tryout.modes import Mode
from labtools.tryout.request import Nodes, TryFlags


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One call of `lab try` on the lab's own clusters."""

    flags: TryFlags
    mode: Mode
    nodes: Nodes
    provider: type[Provider]
    releases: Releases
    cells: tuple[Cell, ...]

    @property
    def chosen_size(self) -> sizing.Size:
        """That of ``--node-cpus`` and ``--node-memory``."""
        return sizing.Size(self.flags.node_cpus, self.flags.node_memory_mib)

    def find_cpu_limit(self) -> int | None:
        """Return how many CPUs a node can have under User-Mode Linux, or None if it does not run there."""
        if not self.provider.is_local:
            return None
        local = self.open_local_provider()
        return local.find_cpu_limit() if local.engine() == USER_MODE else None

    def open_local_provider(self) -> LocalProvider:
        options = NodeOptions(vcpus=self.flags.node_cpus)
        return LocalProvider(self.nodes.cache, self.flags.artifacts, options, console.say)


def set_up(flags: TryFlags, mode: Mode, nodes: Nodes) -> Trial:
    """Return the trial, or raise UsageError if its nodes cannot serve the flags."""
    if mode.runs_images:
        preflight.require([preflight.check_system(is_local=True)])
        nodes.warn_about_real_images()
    provider = nodes.choose_provider()
    if (flags.node_cpus or flags.node_memory_mib) and not provider.is_local:
        raise UsageError(f"--node-cpus and --node-memory size a local node: remove them, or provider {provider.name}")
    if mode.archives and not provider.is_local:
        raise UsageError(f"--image-archive needs a local node: remove it, or provider {provider.name}")
    preflight.require([preflight.check_system(provider.is_local)])
    releases = Releases(cache=nodes.cache, artifacts=flags.artifacts, progress=console.say)
    cells = _choose_cells(flags, mode, releases, choose_distro(provider))
    trial = Trial(flags=flags, mode=mode, nodes=nodes, provider=provider, releases=releases, cells=cells)
    if flags.results:
        Store(flags.results).require_writable(cells, (), quick=True)
    if flags.node_cpus:
        trial.open_local_provider().check_cpus("--node-cpus")
    if flags.node_memory_mib:
        sizing.check_memory(flags.node_memory_mib)
    return trial


def _choose_cells(flags: TryFlags, mode: Mode, releases: Releases, distro: str) -> tuple[Cell, ...]:
    versions = flags.versions or _choose_default_versions(mode, distro)
    if flags.strict:
        require_all_items(versions)
    cells = make_cells(releases, distro, versions, flags.gates, ())
    if not mode.compares and len(cells) > 1:
        raise UsageError(f"--find-limit searches on one node: name one version instead of {versions}")
    return cells


def _choose_default_versions(mode: Mode, distro: str) -> str:
    """Return the last minor version without the QoS fix and the first one with it, or else the newest."""
    if mode.prefers_one_version:
        return str(KNOWN[distro][-1])
    fixed_minor = CLASS_GATES[FIX_GATE]
    return f"1.{fixed_minor - 1},1.{fixed_minor}"
