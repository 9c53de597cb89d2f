"""Choose the values of the steps stage that get a row: those that a step changed, and those that a claim reads."""

from collections.abc import Set

from lab.parsers.node import FILES
from lab.rules.cgroups import CPU_MAX, MEMORY_MAX, WEIGHT
from lab.stages.common.values.declarations import EXACT, SETTING, Field, Value
from lab.stages.common.values.pod_values import name_file
from lab.stages.common.values.tables import Entry, Labels, Shown, format_measured
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.values import RECORD

KERNEL_SETTINGS = frozenset({*map(name_file, FILES), "oom_score_adj"})
IN_OTHER_TABLES = frozenset({
    "answer", "cgroup_class", "status_class", "phase", "reason", "ready", "resize", "restarts",
    "evicted", "killed", "killed_containers", "preempted", "rejected", "output", "error_output", "events",
})  # fmt: skip
IN_STATE_TABLE = frozenset(f"pod {file}" for file in (WEIGHT, CPU_MAX, MEMORY_MAX))
NODE_LABEL = "(node)"


def list_value_entries(results: StepResults, labels: Labels, claimed: Set[str]) -> list[Entry]:
    """Return an entry per value and step. It is a default unless it matters, and is new or has changed."""
    names = claimed - IN_OTHER_TABLES

    def is_candidate(field: Field[object]) -> bool:
        return bool(field.table_order) or field.name in KERNEL_SETTINGS | names

    series: dict[tuple[str, str], list[tuple[str, Value]]] = {}
    step_names = list(results.steps)
    for value in RECORD.select(is_candidate, with_keyed=True).list_values(results):
        step = step_names[value.repetition - 1]
        quantity = value.quantity_in_step
        if quantity not in IN_STATE_TABLE:
            series.setdefault((value.pod, quantity), []).append((step, value))
    entries = []
    for (pod, quantity), points in series.items():
        matters = _does_matter([value for _, value in points], names)
        previous = None
        for step, value in points:
            text = format_measured(value)
            is_news = (text, value.value) != previous and (value.value is not None or bool(value.table_order))
            row = (step, labels.get(pod, pod) or NODE_LABEL, quantity)
            shows = Shown(pod, (value.name,), step)
            entry = Entry(
                row, text, is_default=not (matters and is_news), is_time=value.is_time, shows=shows, exact=value.value
            )
            entries.append(entry)
            previous = (text, value.value)
    entries.sort(key=lambda entry: step_names.index(entry.row[0]))
    return entries


def _does_matter(values: list[Value], claimed: Set[str]) -> bool:
    first = values[0]
    if first.table_order or _is_claimed(first, claimed):
        return True
    has_changed = len({value.value for value in values} - {None}) > 1
    return has_changed and first.rule in (EXACT, SETTING) and bool(first.pod)


def _is_claimed(value: Value, claimed: Set[str]) -> bool:
    """Of a file with keys, as in ``pod cpu_stat nr_periods``, a claim has to name the key too."""
    if value.name not in claimed:
        return False
    return claimed >= set(value.key.split()) if value.key else value.rule.is_compared
