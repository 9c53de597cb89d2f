"""The notes of `lab try --real-images` on what the lab changed, and on the node."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from lab.core.formatting import count, format_gib, group_pairs
from lab.core.texts import printable
from lab.experiment.substitution.table import list_applied
from lab.kubernetes.node_facts import parse_node_facts
from lab.manifest.owners import select_owner
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.stages.common.admissions.records import Admission
from lab.stages.common.collecting.context import REJECTED_OBJECTS
from lab.terminal import console
from lab.workload_stages.watch.helm_hooks import PRE_INSTALL, find_install_hook
from lab.workload_stages.watch.observation import Watched
from labtools.tryout.output import substitutions


def get_watched(reading: Reading) -> Watched:
    """Return the observation of a usable reading."""
    assert isinstance(reading.observation, Watched)
    return reading.observation


def list_remarks(workload: Workload, admission: Admission | None, named_rows: Collection[str] = ()) -> list[str]:
    """Return what the API server said about an accepted pod, and the substitutions that its outcome does not name."""
    if admission is None or not admission.qos:
        return []
    remarks = []
    if hook := find_install_hook(workload):
        turn = "before the other pods" if hook == PRE_INSTALL else "once the other pods are ready, or after --duration"
        remarks.append(f"a Helm {hook} hook: it starts {turn}, and has to complete; the lab does not retry it")
    if workload.kind != "Pod" and not select_owner(workload):
        remarks.append(f"the API server judged only its pod, and not the {workload.kind} itself")
    deciding = substitutions.list_deciding(workload, admission, substitutions.WATCHED_VALUES, named_rows)
    if admission.admitted_pods is not None and not console.is_verbose():
        # That a rollout cannot complete only follows from the refusal.
        admission = replace(admission, rollout="")
    return [*remarks, *admission.remarks, *deciding]


def describe_network(has_services: Mapping[str, bool]) -> str:
    """Say whether Services ran, given by version. One version can lack kube-proxy while another has it."""
    without = [version for version, is_running in has_services.items() if not is_running]
    if len(without) == len(has_services):
        return "without Services or DNS"
    if without:
        return f"but without Services or DNS on {', '.join(without)} only, which can explain a difference"
    return "with the Services of the input"


def show_node(readings: Sequence[Reading], watched_s: float) -> None:
    """Print for how long the pods were watched, and where: with ``--verbose``, or if the networks differ."""
    has_services = {run.cell.version: get_watched(run).has_services for run in readings}
    if not console.is_verbose() and len(set(has_services.values())) < 2:
        return
    facts = parse_node_facts(readings[0].raw()["node-facts.txt"])
    node = f"{count(facts.cpus, 'CPU')}, {format_gib(facts.memory_kib << 10)} and Linux {facts.kernel}"
    console.show(f"Watched for up to {watched_s:.0f} s on a node with {node}, {describe_network(has_services)}.", "dim")


def show_changes(titles: Mapping[str, str], readings: Sequence[Reading]) -> None:
    """Print the substitutions, unless every pod gets them, and the objects that could not be created."""
    admitted = substitutions.read_admitted(titles, readings)
    rejections = []
    for run in readings:
        for line in run.raw().get(REJECTED_OBJECTS, "").splitlines():
            rejections.append((run.cell.version, line))
    rows = [row for admission in admitted.values() for row, _ in list_applied(admission.effects)]
    if console.is_verbose() or not all(row.routine for row in rows):
        substitutions.show(admitted)
    for line in group_by_version(rejections, len(readings)):
        console.show(line, "yellow")


def group_by_version(lines: Iterable[tuple[str, str]], total: int) -> list[str]:
    """Return every text once, with its versions unless it applies to all."""
    by_text = group_pairs((text, version) for version, text in dict.fromkeys(lines))
    texts = []
    for text, versions in by_text.items():
        prefix = "" if len(versions) == total else f"{' and '.join(versions)}: "
        texts.append(printable(prefix + text))
    return texts
