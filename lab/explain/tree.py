"""A pod's cgroup tree, with values that are computed or read from a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE
from lab.rules.expected import CONTAINER, PodValues
from lab.rules.pods import CgroupValues

if TYPE_CHECKING:
    from lab.observe.node import CgroupFiles as ObservedFiles
    from lab.observe.node import ObservedPod

WEIGHT, CPU_MAX, MEMORY_MAX, OOM = "cpu.weight", "cpu.max", "memory.max", "oom_score_adj"
VOLUME, VARIABLE = "memory volume ", "$"
ALWAYS_SHOWN = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM, VOLUME, VARIABLE)
"""Prefixes of row names. Other cgroup files are shown only if they are set."""
UNSET = ("0", "max", None)
CLASS, SLICE = "QoS class", "slice"
SLICES = {BURSTABLE: "burstable", BEST_EFFORT: "besteffort"}
"""Guaranteed pods are directly under kubepods."""

Files = Mapping[str, int | str | None]
"""The values of cgroup files and ``oom_score_adj``; None if unreadable."""
Key = tuple[str, str]
"""Container (empty for the pod itself) and file."""


@dataclass(frozen=True, slots=True)
class Branch:
    """A container."""

    name: str
    kind: str
    files: Files


@dataclass(frozen=True, slots=True, kw_only=True)
class PodTree:
    """A pod on one version. ``parent`` is the slice of its class, empty for none."""

    qos: str | None
    parent: str | None
    files: Files
    branches: tuple[Branch, ...]

    def value(self, key: Key) -> int | str | None:
        """Return the value of a row."""
        container, file = key
        if not container:
            return {CLASS: self.qos, SLICE: self.parent}.get(file) if file in (CLASS, SLICE) else self.files.get(file)
        return next((branch.files.get(file) for branch in self.branches if branch.name == container), None)


@dataclass(frozen=True, slots=True)
class TreeLine:
    """A line of the tree. ``key`` selects its values and is None for a heading."""

    text: str
    key: Key | None = None


def build_computed(values: PodValues) -> PodTree:
    """Build the tree from computed values."""
    branches = tuple(
        Branch(container.name, container.kind, {**_to_files(container.cgroup), OOM: container.oom_score_adj})
        for container in values.containers
    )
    return PodTree(qos=values.qos, parent=SLICES.get(values.qos, ""), files=_to_files(values.cgroup), branches=branches)


def build_observed(pod: ObservedPod) -> PodTree:
    """Build the tree from values read on a node."""
    volumes = {
        f"{VOLUME}{name}": None if sizes["size_mib"] is None else f"{sizes['size_mib']:g} MiB"
        for name, sizes in pod.inside.view_volumes().items()
    }
    branches = []
    for container in pod.containers:
        env = {f"{VARIABLE}{name}": value for name, value in pod.inside.view_container(container.name)["env"].items()}
        files = {**_read_files(container.files), OOM: container.oom_score_adj, **env}
        branches.append(Branch(container.name, container.kind, files))
    return PodTree(
        qos=pod.status_class,
        parent=None if pod.slice is None else pod.slice.rpartition("kubepods")[2].removeprefix("-"),
        files={**_read_files(pod.files), **volumes},
        branches=tuple(branches),
    )


def build_rows(trees: Sequence[PodTree]) -> Iterator[TreeLine]:
    """Yield the rows for one pod on several versions, in the style of systemd-cgls."""
    yield TreeLine(CLASS, ("", CLASS))
    yield TreeLine("kubepods")
    yield TreeLine("└─ slice of the class", ("", SLICE))
    yield TreeLine("   └─ pod")
    yield from (TreeLine(f"      │ {file}", ("", file)) for file in _select([tree.files for tree in trees]))
    branches = trees[0].branches
    for branch in branches:
        fork, trunk = ("└─", "  ") if branch is branches[-1] else ("├─", "│ ")
        yield TreeLine(f"      {fork} {branch.name}" + ("" if branch.kind == CONTAINER else f" ({branch.kind})"))
        levels = [other.files for tree in trees for other in tree.branches if other.name == branch.name]
        yield from (TreeLine(f"      {trunk}   {file}", (branch.name, file)) for file in _select(levels))


def format_value(key: Key, value: int | str | None) -> str:
    """Format a value with its unit: ``max`` means unlimited and ``-`` unreadable."""
    if value is None:
        return "-"
    file, text = key[1], str(value)
    if file == SLICE:
        return text or "none"
    if file == CPU_MAX:
        match = re.fullmatch(r"(\d+) ([1-9]\d*)", text)
        cpus = int(match[1]) / int(match[2]) if match else 0
        return f"{cpus:g} CPU{'s' * (cpus != 1)}" if match else text.partition(" ")[0]
    if not (file.startswith("memory.") and text.isdigit()):
        return text
    size = int(text)
    return f"{size / (1 << 20):g} MiB" if size >= 1 << 20 else f"{size / 1024:g} KiB"


def _to_files(numbers: CgroupValues) -> Files:
    return {WEIGHT: numbers.weight, CPU_MAX: numbers.cpu_max, MEMORY_MAX: numbers.memory_max}


def _read_files(files: ObservedFiles) -> Files:
    names = (WEIGHT, CPU_MAX, MEMORY_MAX, "memory.min", "memory.low", "memory.high", "memory.swap.max")
    return {name: getattr(files, name.replace(".", "_")) for name in names}


def _select(levels: Sequence[Files]) -> list[str]:
    names = dict.fromkeys(name for files in levels for name in files)
    return [
        name for name in names if name.startswith(ALWAYS_SHOWN) or any(files.get(name) not in UNSET for files in levels)
    ]
