"""Lay out and format a pod's cgroup tree, whose values are computed or read from a node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.core.formatting import MIB, count, format_mib
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, OOM, WEIGHT, Files, parse_cpus
from lab.rules.expected import CLASS, CONTAINER, SLICE, Branch, Key, PodTree

if TYPE_CHECKING:
    from lab.observe.node import ObservedPod

VOLUME, VARIABLE = "memory volume ", "$"
ALWAYS_SHOWN = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM, VOLUME, VARIABLE)
"""Prefixes of row names. Other cgroup files are shown only if they are set."""
UNSET = ("0", "max", None)


@dataclass(frozen=True, slots=True)
class TreeLine:
    """A line of the tree. ``key`` selects its values and is None for a heading."""

    text: str
    key: Key | None = None


def build_observed(pod: ObservedPod) -> PodTree:
    """Build the tree from values read on a node."""
    volumes = {
        f"{VOLUME}{name}": None if sizes["size_mib"].value is None else f"{sizes['size_mib'].value:g} MiB"
        for name, sizes in pod.inside.volumes.items()
    }
    branches = []
    for container in pod.containers:
        variables = pod.inside.env.get(container.name, {})
        env: dict[str, Any] = {f"{VARIABLE}{name}": item.value for name, item in variables.items()}
        files = {**container.cgroup.files, OOM: container.oom_score_adj, **env}
        branches.append(Branch(container.name, container.kind, files))
    return PodTree(
        qos=pod.status_class,
        parent=None if pod.slice is None else pod.slice.rpartition("kubepods")[2].removeprefix("-"),
        files={**pod.cgroup.files, **volumes},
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
        cpus = parse_cpus(text)
        return text.partition(" ")[0] if cpus is None else count(cpus, "CPU")
    if not (file.startswith("memory.") and text.isdigit()):
        return text
    size = int(text)
    return format_mib(size) if size >= MIB else f"{size / 1024:g} KiB"


def _select(levels: Sequence[Files]) -> list[str]:
    names = dict.fromkeys(name for files in levels for name in files)
    return [
        name for name in names if name.startswith(ALWAYS_SHOWN) or any(files.get(name) not in UNSET for files in levels)
    ]
