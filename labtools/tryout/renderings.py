"""Match the versions of `lab try` with the pods that a chart renders for each of them."""

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from lab.manifest.workloads import Workload


def group_versions(
    workloads: Sequence[Workload], cells: Sequence[Cell]
) -> list[tuple[tuple[Cell, ...], list[Workload]]]:
    """Return the versions that have the same workloads, with those. Without differences, that is one group."""
    pairs = []
    for cell in cells:
        indexes = [index for index, workload in enumerate(workloads) if _is_rendered(workload, cell.minor)]
        pairs.append((tuple(indexes), cell))
    return [
        (tuple(group_cells), _share_numbers(workloads, indexes)) for indexes, group_cells in group_pairs(pairs).items()
    ]


def _share_numbers(workloads: Sequence[Workload], indexes: Sequence[int]) -> list[Workload]:
    """Return some workloads. The renderings of one object get the same pod name, so that the versions compare them."""
    numbers = group_pairs((_identify(workload), workload.number) for workload in workloads)
    occurrences: Counter[Hashable] = Counter()
    selected = []
    for index in indexes:
        identity = _identify(workloads[index])
        selected.append(replace(workloads[index], number=numbers[identity][occurrences[identity]]))
        occurrences[identity] += 1
    return selected


def _identify(workload: Workload) -> Hashable:
    return workload.item.file, workload.title, workload.namespace


def _is_rendered(workload: Workload, minor: int) -> bool:
    return not workload.minors or minor in workload.minors
