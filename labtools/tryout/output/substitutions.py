"""Name the substitutions of `lab try`: in full if they decide a value that is shown, and otherwise in one line."""

from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import replace

from lab.core.texts import printable
from lab.experiment.substitution.pod_state import PodState
from lab.experiment.substitution.table import list_applied
from lab.experiment.substitution.values import OOM_KILLS, OUTCOME, QUOTA, RUNNING, USAGE
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.stages.common.admissions.records import Admission, format_substitutions, read_admissions
from lab.terminal import console

CGROUP_VALUES = frozenset({"pod.pod", "pod.container", "container.oom_score_adj"})
"""The values that `lab try` shows, as the rows of the substitution table declare them."""
WATCHED_VALUES = (OUTCOME - RUNNING) | USAGE | OOM_KILLS
"""Those of ``--real-images``."""


def list_deciding(
    workload: Workload, admission: Admission, values: Set[str], skipped_rows: Collection[str] = ()
) -> list[str]:
    """Return the lines of the substitutions that decide one of the values, or the answer of a quota."""
    if admission.edited is None:
        return []
    # What a pod lacks is worth naming even if it has run.
    pod = replace(admission.edited, state=PodState(has_failed=True))
    if workload.get_context("ResourceQuota"):
        values = values | QUOTA
    lines = []
    for row, effect in list_applied(pod.effects):
        if row.id in skipped_rows:
            continue
        if any(decision.values & values and decision.list_containers(pod, effect) for decision in row.decides):
            lines.append(row.describe(effect.names))
    return lines


def read_admitted(titles: Mapping[str, str], readings: Sequence[Reading]) -> dict[str, Admission]:
    """Return the admission of each pod by its title, from the last version that accepted it."""
    admitted = {}
    for run in readings:
        for name, admission in read_admissions(run.raw()).items():
            if admission.qos and name in titles:
                admitted[titles[name]] = admission
    return admitted


def show(by_pod: Mapping[str, Admission]) -> None:
    """Print the kinds of substitution, or with ``--verbose`` what each of them changed in which pod."""
    if console.is_verbose():
        lines = {title: admission.substitutions for title, admission in by_pod.items()}
        for line in format_substitutions(lines):
            console.show(printable(line), "dim")
        return
    names: dict[str, None] = {}
    for admission in by_pod.values():
        names |= dict.fromkeys(row.name for row, _ in list_applied(admission.effects))
    if names:
        console.show(printable(f"Substituted: {', '.join(names)}. --verbose has the details."), "dim")
