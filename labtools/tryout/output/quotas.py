"""Print how much of each ResourceQuota the workloads of `lab try` use, and what that leaves out."""

from collections.abc import Mapping, Sequence

from lab.core.formatting import group_pairs
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.stages.common.admissions.quota_records import STUCK, Quota, QuotaNamespace, read_quota_namespaces
from lab.stages.common.admissions.records import Admission, read_admissions
from lab.terminal import console
from labtools.pods.scope import cite
from labtools.tryout.namespaces import get_name
from labtools.tryout.rollouts import find_count_caveat, has_controller_among

LIMITS = (
    "Quotas count the admitted replicas of the input, and one rollout of an unchanged pod at a time. "
    "Cannot tell what autoscalers and other pods and claims of the namespace add."
)
INCOMPLETE = "not all of its pods are counted; those that a quota rejects may take what a rollout frees"


def show(workloads: Sequence[Workload], readings: Sequence[Reading]) -> None:
    """Print a table for each quota, with a column per version. Print nothing if there is no quota."""
    by_pod = {make_pod_name(workload): workload for workload in workloads}
    namespaces: dict[str, dict[str, QuotaNamespace]] = {}
    for reading in readings:
        for name, quota_namespace in read_quota_namespaces(reading.raw()).items():
            if by_pod[quota_namespace.pods[0]].get_context("ResourceQuota"):
                namespaces.setdefault(name, {})[reading.cell.version] = quota_namespace
    if not namespaces:
        return
    admissions = [read_admissions(reading.raw()) for reading in readings]
    for quota_namespaces in namespaces.values():
        members = [by_pod[pod] for pod in next(iter(quota_namespaces.values())).pods]
        _show_quotas(members[0], quota_namespaces)
        _show_stuck(by_pod, quota_namespaces)
        _show_caveats(members, admissions)
    console.show(LIMITS, "dim")


def _show_quotas(workload: Workload, quota_namespaces: Mapping[str, QuotaNamespace]) -> None:
    """``quota_namespaces`` has one namespace by version, and ``workload`` is one of its members."""
    by_name: dict[str, dict[str, Quota]] = {}
    for version, quota_namespace in quota_namespaces.items():
        if quota_namespace.error:
            console.show(printable(f"\n{version}: cannot read the quotas: {quota_namespace.error}"), "yellow")
        for quota in quota_namespace.quotas:
            by_name.setdefault(quota.name, {})[version] = quota
    titles = {get_name(obj): cite(obj) for obj in workload.get_context("ResourceQuota")}
    for name, quotas in by_name.items():
        title = titles.get(name, f"ResourceQuota {name}")
        if workload.namespace:
            title += f" in {workload.namespace}"
        console.show(f"\n{printable(title)}", "bold")
        rows = []
        for resource in next(iter(quotas.values())).hard:
            cells = [quota.format_usage(resource) for quota in quotas.values()]
            rows.append([f"  {printable(resource)}", *cells])
        console.show_table(["used of hard", *quotas], rows)


def _show_stuck(by_pod: Mapping[str, Workload], quota_namespaces: Mapping[str, QuotaNamespace]) -> None:
    stuck = []
    for version, quota_namespace in quota_namespaces.items():
        stuck += [(pod, version) for pod in quota_namespace.stuck]
    for pod, versions in group_pairs(stuck).items():
        line = f"{by_pod[pod].title}: {STUCK} on {' and '.join(versions)}, because no surge pod fits."
        console.show(printable(line), "bold red")


def _show_caveats(members: Sequence[Workload], admissions: Sequence[Mapping[str, Admission]]) -> None:
    caveats = []
    for workload in members:
        if has_controller_among(workload, members):
            continue
        name = make_pod_name(workload)
        if workload.parallel_pods and not all(_is_complete(by_pod.get(name)) for by_pod in admissions):
            caveats.append((INCOMPLETE, workload.title))
        elif caveat := find_count_caveat(workload):
            caveats.append((caveat, workload.title))
    for caveat, titles in group_pairs(caveats).items():
        console.show(printable(f"{', '.join(titles)}: {caveat}."), "yellow")


def _is_complete(admission: Admission | None) -> bool:
    if admission is None or admission.replicas is None:
        return False
    return bool(admission.replicas["admitted"] == admission.replicas["wanted"])
