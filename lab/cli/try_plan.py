"""Check the flags of `lab try`, and build its plan from them."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from lab.cli.provider_options import NodeFlags
from lab.cli.setup import get_cache_folder, make_lab, open_releases, parse_node_memory, warn_about_real_images
from lab.core.model import JSON, Cell, UsageError
from lab.manifest.workloads import Workload
from lab.nodes import preflight

if TYPE_CHECKING:
    from lab.nodes.contract import Provider
    from lab.runner.lab import Lab
    from lab.runner.plan import Plan
    from lab.tools.tryout.sizing import Size


@dataclass(frozen=True, slots=True, kw_only=True)
class TryFlags:
    """The arguments of `lab try`, except provider options."""

    paths: list[str]
    versions: str
    namespace: str | None
    render: bool
    gate: list[str] | None
    cpu: bool
    keep: bool
    node_cpus: int | None
    node_memory: str | None
    real_images: bool
    duration: int | None
    find_limit: bool
    image_archive: list[str] | None
    kernel_parameter: list[str] | None
    live: bool
    context: str | None
    kubeconfig: str | None
    results: Path | None
    artifacts: Path | None
    strict: bool
    as_json: bool

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> TryFlags:
        """Select the values among the arguments of the subcommand."""
        values = {field.name: arguments[field.name] for field in fields(cls)}
        return cls(**values)

    def parse_memory_mib(self) -> int:
        """Return the value of ``--node-memory``, or 0 for a node that fits the pods."""
        if self.node_memory is None:
            return 0
        return max(1, parse_node_memory(self.node_memory) >> 20)


def check_flags(flags: TryFlags, nodes: NodeFlags) -> None:
    """Raise UsageError for invalid flags and those without effect, before any input is read."""
    if flags.live:
        _reject("--live uses your cluster and starts no node: remove", _list_node_flags(flags, nodes))
    else:
        given = _list_given({"--context": flags.context, "--kubeconfig": flags.kubeconfig})
        _reject("only --live uses your cluster: add it, or remove", given)
    flags.parse_memory_mib()
    if flags.real_images:
        if flags.cpu:
            raise UsageError("--cpu replaces the pods' commands with a busy loop: remove it, or --real-images")
        preflight.require([preflight.check_system(is_local=True)])
        warn_about_real_images(flags.artifacts)
    else:
        given = _list_given({"--duration": flags.duration, "--find-limit": flags.find_limit})
        _reject("only --real-images runs your images: add it, or remove", given)
    if flags.image_archive and not (flags.real_images or flags.keep):
        raise UsageError("only --real-images and --keep use your images: add one of them, or remove --image-archive")
    _parse_archives(flags.image_archive or ())


def _list_node_flags(flags: TryFlags, nodes: NodeFlags) -> list[str]:
    """List the given flags that concern the lab's nodes."""
    values = {
        "--versions": flags.versions,
        "--gate": flags.gate,
        "--cpu": flags.cpu,
        "--results": flags.results,
        "--keep": flags.keep,
        "--node-cpus": flags.node_cpus,
        "--node-memory": flags.node_memory,
        "--real-images": flags.real_images,
        "--kernel-parameter": flags.kernel_parameter,
        "--duration": flags.duration,
        "--image-archive": flags.image_archive,
        "--find-limit": flags.find_limit,
        "--strict": flags.strict,
        "--json": flags.as_json,
    }
    given = _list_given(values) + nodes.list_flags()
    from_environment = Path(os.environ.get("LAB_ARTIFACTS", ""))
    if flags.artifacts is not None and flags.artifacts != from_environment:
        given.append("--artifacts")
    return given


def _list_given(values: Mapping[str, object]) -> list[str]:
    return [flag for flag, value in values.items() if value]


def _reject(message: str, flags: Sequence[str]) -> None:
    if flags:
        raise UsageError(f"{message} {', '.join(flags)}")


def _parse_archives(texts: Sequence[str]) -> dict[str, str]:
    archives = {}
    for text in texts:
        reference, _, path = text.partition("=")
        if not reference or not path:
            raise UsageError(f"--image-archive {text!r} is not REFERENCE=ARCHIVE, such as app:1=app.tar")
        if reference in archives:
            raise UsageError(f"--image-archive names {reference} twice: remove one")
        archives[reference] = str(Path(path).expanduser().absolute())
    return archives


def make_plan(workloads: Sequence[Workload], folder: Path, flags: TryFlags, nodes: NodeFlags) -> tuple[Plan, Lab]:
    """Build the plan and its services, for a temporary experiment in ``folder``."""
    from lab.tools.tryout import adhoc
    from lab.tools.tryout.limits.stage import LIFE_STAGE, SAMPLING_STAGE, SEARCH_STAGE, build_extended_stage
    from lab.tools.tryout.networks import keep_networks
    from lab.tools.tryout.sizing import Size, add_room_to_grow

    size = Size(flags.node_cpus or 0, flags.parse_memory_mib())
    provider = choose_provider(flags, nodes)
    cells = choose_cells(flags, provider)
    user_mode_cpus = _find_cpu_limit(flags, provider)

    experiment = adhoc.build_experiment(workloads, folder, **_build_tables(flags, size))
    if provider.is_local:
        experiment = keep_networks(experiment, is_kept=flags.keep)
    archives = _parse_archives(flags.image_archive or ())
    experiment, kept_images = adhoc.add_archives(experiment, archives, keep=flags.keep)
    experiment = adhoc.fit_node(experiment, workloads, size, user_mode_cpus, cpu=flags.cpu)
    if flags.find_limit and not size.memory_mib:
        experiment = add_room_to_grow(experiment, workloads)

    options = nodes.options(provider, vcpus=experiment.node.cpus, memory_mib=experiment.node.memory_mib)
    lab = make_lab(experiment, provider.name, options, flags.results or folder, flags.artifacts)
    plan = adhoc.build_plan(lab, workloads, cells, cpu=flags.cpu, keep=flags.keep)
    if experiment.node.real_images:
        if flags.find_limit:
            stage = SEARCH_STAGE
        elif flags.keep:
            stage = SAMPLING_STAGE
        else:
            stage = LIFE_STAGE if flags.duration else build_extended_stage(workloads)
        plan = replace(plan, stages=(stage,))
    return replace(plan, kept_images=kept_images), lab


def choose_provider(flags: TryFlags, nodes: NodeFlags) -> type[Provider]:
    """Return the provider of the nodes, or raise UsageError if it cannot serve the flags."""
    # A token in the environment must not make a quick question cost money.
    provider = nodes.choose(default="local")
    if (flags.node_cpus or flags.node_memory) and not provider.is_local:
        raise UsageError(f"--node-cpus and --node-memory size a local node: remove them, or provider {provider.name}")
    if flags.image_archive and not provider.is_local:
        raise UsageError(f"--image-archive needs a local node: remove it, or provider {provider.name}")
    preflight.require([preflight.check_system(provider.is_local)])
    return provider


def choose_cells(flags: TryFlags, provider: type[Provider]) -> tuple[Cell, ...]:
    """Return a cell for each version."""
    from lab.runner.cells import make_cells
    from lab.runner.validation import choose_distro

    distro = choose_distro(provider)
    versions = choose_versions(flags, distro)
    cells = make_cells(open_releases(), distro, versions, flags.gate or (), ())
    if flags.find_limit and len(cells) > 1:
        raise UsageError(f"--find-limit searches on one node: name one version instead of {versions}")
    return cells


def choose_versions(flags: TryFlags, distro: str = "upstream") -> str:
    """Return the value of ``--versions``, or its default."""
    return flags.versions or _choose_default_versions(distro, keep=flags.keep or flags.find_limit)


def _choose_default_versions(distro: str, *, keep: bool) -> str:
    """Return the last minor version without the QoS fix and the first one with it, or the newest for a kept node."""
    from lab.kubernetes.releases import KNOWN
    from lab.rules.qos import CLASS_GATES, FIX_GATE

    if keep:
        return str(KNOWN[distro][-1])
    fixed_minor = CLASS_GATES[FIX_GATE]
    return f"1.{fixed_minor - 1},1.{fixed_minor}"


def _find_cpu_limit(flags: TryFlags, provider: type[Provider]) -> int | None:
    """Return how many CPUs a node can have under User-Mode Linux, or None if it does not run there."""
    from lab.nodes.local import kernel
    from lab.nodes.local.provider import USER_MODE, choose_engine

    if provider.is_local and choose_engine(get_cache_folder(), flags.artifacts) == USER_MODE:
        return kernel.read_max_cpus()
    return None


def _build_tables(flags: TryFlags, size: Size) -> dict[str, JSON]:
    """Return the tables that an experiment would have in ``cases.toml``."""
    from lab.experiment.substitution.real_rows import VOLUME_PERIOD
    from lab.tools.tryout.adhoc import DEFAULT_EVICTION

    tables: dict[str, JSON] = {
        "kubelet": {},
        "node": {"real_images": flags.real_images, "kernel_parameters": flags.kernel_parameter or []},
    }
    if flags.keep or flags.find_limit or size.memory_mib:
        tables["kubelet"] = DEFAULT_EVICTION
    if flags.real_images:
        tables["kubelet"] = {**tables["kubelet"], "volumeStatsAggPeriod": VOLUME_PERIOD}
        watch = {"duration_s": flags.duration} if flags.duration else {}
        tables["stages"] = {"watch": watch}
    return tables
