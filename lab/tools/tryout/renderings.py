"""Match the versions of `lab try` with the pods that a chart renders for each of them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import replace

from lab.core.formatting import group_pairs
from lab.core.model import UsageError
from lab.manifest.workloads import Workload

_MINOR = re.compile(r"v?1\.(\d+)")


def list_minors(versions: str) -> tuple[int, ...]:
    """Return the minor versions of ``--versions``. A directory of binaries does not tell its version."""
    matches = map(_MINOR.match, _split(versions))
    return tuple(sorted({int(match[1]) for match in matches if match}))


def group_versions(workloads: Sequence[Workload], versions: str) -> list[tuple[str, list[Workload]]]:
    """Return the versions that have the same workloads, with those. Without differences, that is one group."""
    if not any(workload.minors for workload in workloads):
        return [(versions, list(workloads))]
    pairs = []
    for version in _split(versions):
        match = _MINOR.match(version)
        if match is None:
            raise UsageError(
                f"a chart renders different pods for each version, and the lab cannot tell that of {version}: "
                "use `helm template --kube-version VERSION CHART | lab try -`"
            )
        indexes = [index for index, workload in enumerate(workloads) if _is_rendered(workload, int(match[1]))]
        pairs.append((tuple(indexes), version))
    groups = group_pairs(pairs)
    return [(",".join(names), _share_numbers(workloads, indexes)) for indexes, names in groups.items()]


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


def _split(versions: str) -> list[str]:
    return versions.replace(",", " ").split()
