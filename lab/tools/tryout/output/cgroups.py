"""Print the cgroup settings and CPU shares that `lab try` measured."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from lab.answers.differences import Impact
from lab.core.formatting import MIB, count, format_gib, group_pairs
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.stages.common.admission import read_admissions
from lab.stages.cpu import steal
from lab.stages.cpu.observation import Shares, explain_missing
from lab.terminal import console
from lab.tools.tryout.output import comparison, quotas, substitutions
from lab.tools.tryout.output.comparison import Agreement
from lab.tools.tryout.output.differences import Finding, VersionDifferences
from lab.tools.tryout.output.measured import MeasuredPod, read_pods
from lab.tools.tryout.output.table import Line
from lab.tools.why.terminal import show_tree

HANDFUL = 5
"""With more pods than this, those that are the same on all versions are only counted."""


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the readings, which are grouped by stage. Return an exit code."""
    runs = readings["kernel"]
    pods = read_pods(workloads, titles, runs)
    show_pods(pods, [run.cell.version for run in runs], VersionDifferences.read(runs, titles))
    codes = [EXIT_UNKNOWN if pod.has_failed_to_start else EXIT_OK for pod in pods]
    quotas.show(workloads, runs)
    if "cpu" in readings:
        console.show("")
        codes.append(_show_cpu(workloads, readings["cpu"]))
    _show_substitutions(titles, runs)
    memory_class = runs[0].environment.must_agree["memory_class"]
    memory = float(memory_class.split()[0]) * MIB
    console.show(f"oom_score_adj is for a node with {format_gib(memory)}; see `lab why --node-memory`.", "dim")
    return combine_exit_codes(codes)


def show_pods(pods: Sequence[MeasuredPod], versions: Sequence[str], differences: VersionDifferences) -> None:
    """Print which pods differ between the versions, and then the pods, with those first."""
    if len(versions) == 1:
        for pod in pods:
            _show_pod(pod)
        return
    comparisons = {pod.title: pod.compare_versions() for pod in pods}
    measured = {pod.title: _describe_finding(pod) for pod in pods if comparisons[pod.title] is Agreement.DIFFERENT}
    comparisons = comparison.add_differences(comparisons, differences)
    comparison.show(comparisons, versions, comparison.SETTINGS, differences, measured)
    is_brief = len(pods) > HANDFUL and not console.is_verbose()
    folded = []
    for pod in sorted(pods, key=lambda pod: comparisons[pod.title]):
        if is_brief and comparisons[pod.title] is Agreement.SAME and not pod.is_computed_wrongly:
            folded.append(pod)
        else:
            _show_pod(pod, differences.list_fields(pod.title))
    if folded:
        _show_folded(folded, versions, has_others=len(folded) < len(pods))


def _describe_finding(pod: MeasuredPod) -> Finding:
    differing = pod.compare_values().count(Agreement.DIFFERENT)
    text = f"another value in {count(differing, 'row')} of its table" if differing else "another admission or class"
    return Finding(text, Impact.RESOURCES)


def _show_folded(pods: Sequence[MeasuredPod], versions: Sequence[str], *, has_others: bool) -> None:
    """Print one line for pods that are the same. Their notes follow, once for the pods that share them."""
    number = count(len(pods), "other pod" if has_others else "pod")
    console.show(
        f"\n{number}: the same class and cgroup settings on {' and '.join(versions)}. --verbose has the values.", "bold"
    )
    for notes, titles in group_pairs((pod.notes, pod.title) for pod in pods if pod.notes).items():
        _show_heading(", ".join(titles), notes)


def _show_heading(title: str, notes: Sequence[Line]) -> None:
    console.show(f"\n{printable(title)}", "bold")
    for note in notes:
        console.show(note.text, note.style)


def _show_pod(pod: MeasuredPod, fields: Sequence[Line] = ()) -> None:
    """Print a pod's cgroups on each version, or why it did not run."""
    _show_heading(pod.title, [*pod.notes, *fields])
    trees = pod.trees
    if not trees:
        return
    show_tree(list(trees), list(trees.values()), expected=[pod.results[version].computed for version in trees])
    if len(trees) > 1:
        console.show(_describe_differences(pod.compare_values(), list(trees)), "bold")
    if pod.is_computed_wrongly:
        console.show("`lab why` computes the marked values incorrectly: please report this with your manifest.", "red")


def _describe_differences(values: Sequence[Agreement], versions: Sequence[str]) -> str:
    sentences = []
    if differing := values.count(Agreement.DIFFERENT):
        sentences.append("1 value differs." if differing == 1 else f"{differing} values differ.")
    if unread := values.count(Agreement.UNKNOWN):
        sentences.append(f"{count(unread, 'value')} could not be read on every version.")
    return " ".join(sentences) or f"The same class and cgroup settings on {' and '.join(versions)}."


def _show_substitutions(titles: Mapping[str, str], readings: Sequence[Reading]) -> None:
    by_title = {}
    for run in readings:
        for name, admission in read_admissions(run.raw()).items():
            if admission.qos:
                by_title[titles[name]] = admission
    console.show("")
    substitutions.show(by_title)


def _show_cpu(workloads: Sequence[Workload], readings: Sequence[Reading]) -> int:
    code = EXIT_OK
    rows = []
    for workload in workloads:
        row = [printable(workload.title)]
        for run in readings:
            cores = _read_cores(run, make_pod_name(workload))
            if cores is None:
                row.append("not measured")
                code = EXIT_UNKNOWN
            else:
                row.append(f"{cores:.2f} cores")
        rows.append(row)
    versions = [run.cell.version for run in readings]
    console.show_table(["CPU next to a busy neighbour", *versions], rows)
    for run in readings:
        if cause := _explain_missing_cpu(run):
            console.show(printable(f"Not measured on {run.cell.version}: {cause}."), "yellow")
        elif isinstance(run.observation, Shares) and (note := steal.write_note(run.observation)):
            console.show(f"On {run.cell.version}, {note}.", "yellow")
    if code != EXIT_OK:
        console.show("Remove the cause, and repeat the command.", "yellow")
    return code


def _explain_missing_cpu(reading: Reading) -> str:
    if reading.problem or not isinstance(reading.observation, Shares):
        return reading.problem
    return explain_missing(reading.observation)


def _read_cores(reading: Reading, pod: str) -> float | None:
    pods = (reading.view or {}).get("pods", {})
    cores: float | None = pods.get(pod, {}).get("cores")
    return cores
