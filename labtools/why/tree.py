"""Lay out and format a pod's cgroup tree, whose values are computed or read from a node."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.core.formatting import MIB, count, format_amount, format_mib
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, OOM, WEIGHT, Files, parse_cpus
from lab.rules.expected import CLASS, REGULAR_CONTAINER, SLICE, Branch, Key, PodTree

if TYPE_CHECKING:
    from lab.parsers.node import ObservedPod

VOLUME_PREFIX = "memory volume "
VARIABLE = "$"
OOM_GROUP = "memory.oom.group"
ALWAYS_SHOWN = (WEIGHT, CPU_MAX, MEMORY_MAX, OOM, VOLUME_PREFIX, VARIABLE)
"""Prefixes of row names. Other cgroup files are shown only if they are set."""
UNSET = ("0", "max", None)


@dataclass(frozen=True, slots=True)
class TreeLine:
    """A line of the tree. ``key`` selects its values and is None for a heading."""

    text: str
    key: Key | None = None


def build_observed(pod: ObservedPod) -> PodTree:
    volumes = {}
    for name, sizes in pod.volumes.items():
        size_mib = sizes["size_mib"].value
        volumes[f"{VOLUME_PREFIX}{name}"] = None if size_mib is None else format_amount(float(size_mib), "MiB")
    parent = None
    if pod.slice is not None:
        _, _, suffix = pod.slice.rpartition("kubepods")
        parent = suffix.removeprefix("-")
    branches = []
    for container in pod.containers:
        env: dict[str, Any] = {f"{VARIABLE}{name}": item.value for name, item in container.env.items()}
        files = {**container.cgroup.files, OOM: container.oom_score_adj, **env}
        branches.append(Branch(container.name, container.kind, files))
    return PodTree(
        qos=pod.status_class,
        parent=parent,
        files={**pod.cgroup.files, **volumes},
        branches=tuple(branches),
    )


def build_rows(trees: Sequence[PodTree]) -> Iterator[TreeLine]:
    """Yield the rows for one pod on several versions, in the style of systemd-cgls."""
    yield TreeLine(CLASS, ("", CLASS))
    yield TreeLine("kubepods")
    yield TreeLine("└─ slice of the class", ("", SLICE))
    yield TreeLine("   └─ pod")
    for file in _select_shown([tree.files for tree in trees]):
        yield TreeLine(f"      │ {file}", ("", file))
    branches = trees[0].branches
    for branch in branches:
        is_last = branch is branches[-1]
        fork = "└─" if is_last else "├─"
        trunk = "  " if is_last else "│ "
        suffix = "" if branch.kind == REGULAR_CONTAINER else f" ({branch.kind})"
        yield TreeLine(f"      {fork} {branch.name}{suffix}")
        levels: list[Files] = []
        for tree in trees:
            levels += [other.files for other in tree.branches if other.name == branch.name]
        for file in _select_shown(levels):
            yield TreeLine(f"      {trunk}   {file}", (branch.name, file))


def list_keys(trees: Sequence[PodTree]) -> list[Key]:
    return [row.key for row in build_rows(trees) if row.key] if trees else []


def contradicts(computed: PodTree | None, observed: PodTree, key: Key) -> bool:
    """Return whether both trees have a value, and not the same one."""
    if computed is None:
        return False
    return len({computed.value(key), observed.value(key)} - {None}) > 1


def format_value(file: str, value: int | str | None) -> str:
    """Format a value with its unit: ``max`` means unlimited and ``-`` unreadable."""
    if value is None:
        return "-"
    text = str(value)
    if file == SLICE:
        return text or "none"
    if file == CPU_MAX:
        cpus = parse_cpus(text)
        quota, _, _ = text.partition(" ")
        return quota if cpus is None else count(cpus, "CPU")
    if not (file.startswith("memory.") and text.isdigit()) or file == OOM_GROUP:
        return text
    size = int(text)
    return format_mib(size) if size >= MIB else format_amount(size / 1024, "KiB")


def format_pair(file: str, first: int | str | None, second: int | str | None) -> tuple[str, str]:
    """Format two values of a file. If they differ by less than rounding shows, they appear as the file has them."""
    texts = format_value(file, first), format_value(file, second)
    return (str(first), str(second)) if first != second and len(set(texts)) == 1 else texts


def _select_shown(levels: Sequence[Files]) -> list[str]:
    """Return the names of the rows for one cgroup on several versions, in the order of their first occurrence."""
    is_set: dict[str, bool] = {}
    for files in levels:
        for name, value in files.items():
            is_set[name] = is_set.get(name, False) or value not in UNSET
    return [name for name in is_set if is_set[name] or name.startswith(ALWAYS_SHOWN)]
