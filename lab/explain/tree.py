"""One pod as a tree of cgroups, with the values of several versions side by side: computed, or read from nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE
from lab.rules.expected import CONTAINER, PodValues
from lab.rules.pods import CgroupNumbers

if TYPE_CHECKING:
    from lab.observe.node import Files as SeenFiles
    from lab.observe.node import PodSeen

WEIGHT, CPU_MAX, MEMORY_MAX, OOM = "cpu.weight", "cpu.max", "memory.max", "oom_score_adj"
ALWAYS_SHOWN = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM)
"""Other files of a cgroup are shown when somebody has set them."""
UNSET = ("0", "max", None)
CLASS, SLICE = "QoS class", "slice"
SLICES = {BURSTABLE: "burstable", BEST_EFFORT: "besteffort"}
"""A Guaranteed pod has no slice above it but kubepods."""

Files = Mapping[str, int | str | None]
"""File of a cgroup, or ``oom_score_adj``, to what it holds; None for what could not be read."""
Key = tuple[str, str]
"""Container (empty for the pod itself) and file."""


@dataclass(frozen=True, slots=True, kw_only=True)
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
        """What stands in a row."""
        container, file = key
        if not container:
            return {CLASS: self.qos, SLICE: self.parent}.get(file) if file in (CLASS, SLICE) else self.files.get(file)
        return next((each.files.get(file) for each in self.branches if each.name == container), None)


@dataclass(frozen=True, slots=True)
class Row:
    """A line of the tree. ``key`` leads to its values; None for a branch without any."""

    text: str
    key: Key | None = field(default=None)


def computed(values: PodValues) -> PodTree:
    """The tree of what the rules give."""
    return PodTree(
        qos=values.qos,
        parent=SLICES.get(values.qos, ""),
        files=_files(values.cgroup),
        branches=tuple(
            Branch(name=each.name, kind=each.kind, files={**_files(each.cgroup), OOM: each.oom_score_adj})
            for each in values.containers
        ),
    )


def seen(pod: PodSeen) -> PodTree:
    """The tree of what a node held."""
    return PodTree(
        qos=pod.status_class,
        parent=None if pod.slice is None else pod.slice.rpartition("kubepods")[2].removeprefix("-"),
        files=_read_files(pod.files),
        branches=tuple(
            Branch(name=each.name, kind=each.kind, files={**_read_files(each.files), OOM: each.oom_score_adj})
            for each in pod.containers
        ),
    )


def rows(trees: Sequence[PodTree]) -> Iterator[Row]:
    """The lines of one pod on several versions, drawn as systemd-cgls draws cgroups."""
    yield Row(CLASS, ("", CLASS))
    yield Row("kubepods")
    yield Row("└─ slice of the class", ("", SLICE))
    yield Row("   └─ pod")
    yield from (Row(f"      │ {file}", ("", file)) for file in _shown([tree.files for tree in trees]))
    branches = trees[0].branches
    for branch in branches:
        fork, trunk = ("└─", "  ") if branch is branches[-1] else ("├─", "│ ")
        yield Row(f"      {fork} {branch.name}" + ("" if branch.kind == CONTAINER else f" ({branch.kind})"))
        same = [each.files for tree in trees for each in tree.branches if each.name == branch.name]
        yield from (Row(f"      {trunk}   {file}", (branch.name, file)) for file in _shown(same))


def readable(key: Key, value: int | str | None) -> str:
    """A value for people: CPUs and MiB with their unit, ``max`` for no limit, ``-`` for what could not be read."""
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
    amount = int(text)
    return f"{amount / (1 << 20):g} MiB" if amount >= 1 << 20 else f"{amount / 1024:g} KiB"


def _files(numbers: CgroupNumbers) -> Files:
    return {WEIGHT: numbers.weight, CPU_MAX: numbers.cpu_max, MEMORY_MAX: numbers.memory_max}


def _read_files(files: SeenFiles) -> Files:
    names = (WEIGHT, CPU_MAX, MEMORY_MAX, "memory.min", "memory.low", "memory.high", "memory.swap.max")
    return {name: getattr(files, name.replace(".", "_")) for name in names}


def _shown(levels: Sequence[Files]) -> list[str]:
    """Files of one level on all versions that have something to say."""
    names = dict.fromkeys(name for files in levels for name in files)
    return [name for name in names if name in ALWAYS_SHOWN or any(files.get(name) not in UNSET for files in levels)]
