"""Print the cgroup settings and CPU shares that `lab try` measured."""

from collections.abc import Mapping, Sequence

from lab.core.formatting import MIB, format_gib, format_number, group_pairs
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.parsers.turns import count_turns
from lab.results.reading import Reading
from lab.stages.cpu import steal
from lab.stages.cpu.observation import Shares, explain_missing
from lab.terminal import console
from labtools.tryout.output import quotas, substitutions
from labtools.tryout.output.measured import MeasuredPod, read_pods
from labtools.tryout.output.pod_changes import PodChanges
from labtools.tryout.output.table import TableLine
from labtools.why.terminal import show_tree


def show(
    workloads: Sequence[Workload],
    titles: Mapping[str, str],
    readings: Mapping[str, Sequence[Reading]],
    changes: Sequence[PodChanges],
    counted: Sequence[Workload],
) -> int:
    """Print the readings, which are grouped by stage. Return an exit code. Only the quotas know the ``counted``."""
    runs = readings["kernel"]
    pods = read_pods(workloads, titles, runs)
    has_trees = show_pods(pods, changes)
    codes = [EXIT_UNKNOWN if pod.has_failed_to_start else EXIT_OK for pod in pods]
    quotas.show([*workloads, *counted], runs)
    if "cpu" in readings:
        console.show("")
        codes.append(_show_cpu(workloads, readings["cpu"]))
    console.show("")
    substitutions.show(substitutions.read_admitted(titles, runs))
    if (turns := count_turns(runs[0].raw())) > 1:
        console.show(f"The pods do not fit on one node together, so they ran on it in {turns} turns.", "dim")
    memory_class = runs[0].environment.must_agree["memory_class"]
    memory = float(memory_class.split()[0]) * MIB
    if has_trees:
        console.show(f"oom_score_adj is for a node with {format_gib(memory)}; see `lab why --node-memory`.", "dim")
    return combine_exit_codes(codes)


def show_pods(pods: Sequence[MeasuredPod], changes: Sequence[PodChanges]) -> bool:
    """Print the pods, and return whether any has its tree. After a comparison, only those whose values differ do."""
    same = [{subject.name for subject in step.same} for step in changes]
    is_brief = bool(changes) and not console.is_verbose()
    folded = []
    has_trees = False
    for pod in pods:
        is_same = all(pod.title in titles for titles in same) or (len(pod.trees) > 1 and not pod.has_other_values)
        if is_brief and is_same and not pod.is_computed_wrongly:
            folded.append(pod)
        else:
            _show_pod(pod)
            has_trees |= bool(pod.trees)
    for notes, titles in group_pairs((pod.notes, pod.title) for pod in folded if pod.notes).items():
        _show_heading(", ".join(titles), notes)
    return has_trees


def _show_heading(title: str, notes: Sequence[TableLine]) -> None:
    console.show(f"\n{printable(title)}", "bold")
    for note in notes:
        console.show(note.text, note.style)


def _show_pod(pod: MeasuredPod) -> None:
    """Print a pod's cgroups on each version, or why it did not run."""
    _show_heading(pod.title, pod.notes)
    trees = pod.trees
    if not trees:
        return
    show_tree(list(trees), list(trees.values()), expected=[pod.results[version].computed for version in trees])
    if pod.is_computed_wrongly:
        console.show("`lab why` computes the marked values incorrectly: please report this with your manifest.", "red")


def _show_cpu(workloads: Sequence[Workload], readings: Sequence[Reading]) -> int:
    code = EXIT_OK
    rows = []
    for workload in workloads:
        row = [printable(workload.title)]
        for run in readings:
            pods = (run.view or {}).get("pods", {})
            cores = pods.get(make_pod_name(workload), {}).get("cores")
            if cores is None:
                row.append("not measured")
                code = EXIT_UNKNOWN
            else:
                row.append(f"{format_number(cores, decimals=2)} cores")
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
