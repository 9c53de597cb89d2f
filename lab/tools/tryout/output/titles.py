"""Name the pods of `lab try`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload


def choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a distinct title by pod name. Workloads with the same kind and name get their location."""
    counts = Counter(workload.title for workload in workloads)
    titles = {}
    for workload in workloads:
        if counts[workload.title] == 1:
            title = workload.title
        elif workload.namespace:
            title = f"{workload.origin} in {workload.namespace}"
        else:
            title = workload.origin
        titles[make_pod_name(workload)] = title
    # One object can have several pod templates.
    repeated = Counter(titles.values())
    for workload in workloads:
        name = make_pod_name(workload)
        if repeated[titles[name]] > 1:
            titles[name] += f", pod {workload.number}"
    return titles
