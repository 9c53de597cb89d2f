"""The lines of a summary about failed claims, notes, substitutions, the environment and excluded attempts."""

from collections.abc import Callable

from lab.core.formatting import join_with_and
from lab.core.markdown import protect
from lab.core.model import Cell, Verdict
from lab.report.analysis import Analysis
from lab.report.article import remarks as article_remarks
from lab.report.omissions import group_invalid, sort_for_display
from lab.report.versions import name_cells
from lab.results.choice import format_attempt, get_choice_key
from lab.results.contrast import get_software
from lab.results.grid import ResultGrid
from lab.results.reading import Reading
from lab.results.stand_ins import find_written
from lab.results.tables import StageTable
from lab.stages.common.admissions.records import group_substitutions, read_admissions
from lab.stages.common.values.notes import Note

VERDICT_LABELS = {
    Verdict.HELD: "✅ held",
    Verdict.MISSED: "⚠️ missed",
    Verdict.FALSIFIED: "❌ falsified",
    Verdict.UNKNOWN: "❓ unknown",
}


def list_failures(analysis: Analysis) -> list[str]:
    """List falsified and unknown claims and outdated results. Reports never collapse these."""
    lines = []
    for verdict in (Verdict.FALSIFIED, Verdict.UNKNOWN, Verdict.HELD):
        lines += [_add_label(verdict, text) for text in analysis.list_remarks(verdict)]
    for text in analysis.list_failed_stages():
        lines.append(_add_label(Verdict.UNKNOWN, protect(text)))
    edits = analysis.describe_edits() + analysis.describe_edited_scripts()
    for text in (*analysis.warnings, *edits, *map(protect, analysis.list_substituted_keys())):
        lines.append(f"⚠️ {text}.")
    return lines


def _add_label(verdict: Verdict, text: str) -> str:
    return f"{VERDICT_LABELS[verdict]}: {text}"


def list_software_differences(analysis: Analysis) -> list[str]:
    """List the node's software and CPU models that differ between the cells of a stage."""
    stages: dict[tuple[str, str], list[str]] = {}
    for stage, comparison in analysis.group.tables.items():
        for name, versions in _describe_differing_software(comparison).items():
            stages.setdefault((name, versions), []).append(stage)
    lines = []
    for (name, versions), affected in stages.items():
        where = ", ".join(affected)
        lines.append(f"⚠️ {name} differs between columns and may affect the results ({where}): {versions}")
    return lines


def _describe_differing_software(comparison: StageTable) -> dict[str, str]:
    """Return which cells had which version, for the software that has several."""
    by_name: dict[str, dict[str, list[str]]] = {}
    for attempt in comparison.attempts:
        for name, version in get_software(attempt.shown).items():
            by_version = by_name.setdefault(name, {})
            by_version.setdefault(version, []).append(attempt.cell.label)
    descriptions = {}
    for name, by_version in by_name.items():
        if len(by_version) > 1:
            parts = [f"{version} with {', '.join(labels)}" for version, labels in by_version.items()]
            descriptions[name] = "; ".join(parts)
    return descriptions


def list_misses(analysis: Analysis) -> list[str]:
    """List the claims whose prediction was wrong but that were not falsified, after the effects that they found."""
    lines = []
    for claim in analysis.claims:
        if effect := analysis.describe_missed_effect(claim):
            same_miss = article_remarks.describe_same_miss(analysis, claim)
            lines.append(f"{effect} {same_miss}".rstrip())
    for text in analysis.list_remarks(Verdict.MISSED):
        lines.append(_add_label(Verdict.MISSED, text))
    return lines


def _join_lines(text: str) -> str:
    return " ".join(text.split())


def list_notes(
    analysis: Analysis,
    comparison: StageTable,
    *,
    with_problems: bool = True,
    with_remarks: bool = True,
    is_wanted: Callable[[Note], bool] = lambda note: True,
) -> list[str]:
    """List each of a stage's notes and problems once, with its steps or pods, and its versions unless it has all."""
    stage = analysis.stages[comparison.stage]
    by_text: dict[str, dict[str, list[Cell]]] = {}
    for attempt in comparison.attempts:
        notes: list[str | Note] = []
        if attempt.shown.observation is not None:
            if with_remarks:
                notes.extend(stage.remarks(attempt.shown.observation))
            notes.extend(stage.notes(attempt.shown.observation, analysis.labels))
        for name, pod in read_admissions(attempt.shown.raw()).items():
            notes.extend(Note(analysis.labels.get(name, name), text) for text in pod.remarks)
        if attempt.shown.problem and with_problems:
            notes.append(f"problem: {attempt.shown.problem}")
        for note in filter(is_wanted, (Note("", note) if isinstance(note, str) else note for note in notes)):
            cells = by_text.setdefault(_join_lines(note.text), {}).setdefault(_join_lines(note.place), [])
            if attempt.cell not in cells:
                cells.append(attempt.cell)

    def name_versions(cells: list[Cell]) -> str:
        return "" if len(cells) == len(comparison.attempts) else f" ({name_cells(cells, analysis.group.cells)})"

    lines = []
    for text, by_place in by_text.items():
        versions = {place: name_versions(cells) for place, cells in by_place.items()}
        if len(set(versions.values())) == 1:
            lines.append(str(Note("; ".join(versions), text + next(iter(versions.values())))))
        else:
            lines.append(str(Note("; ".join(place + names for place, names in versions.items()), text)))
    return lines


def list_substitutions(analysis: Analysis) -> list[str]:
    """List each change that the lab made to pods once. One that only some stages made names them."""
    stages: dict[str, set[str]] = {}
    stages_by_change: dict[str, dict[str, set[str]]] = {}
    for attempt in analysis.group.attempts:
        workloads = find_written(attempt.shown, None).pods
        for name, pod in read_admissions(attempt.shown.raw()).items():
            stages.setdefault(name, set()).add(attempt.stage)
            replicas = workloads[name].replicas if name in workloads else 1
            omitted = [f"replicas: only one of {replicas} runs"] if replicas > 1 else []
            for text in (*pod.substitutions, *omitted):
                stages_by_change.setdefault(name, {}).setdefault(text, set()).add(attempt.stage)
    by_pod: dict[str, list[str]] = {}
    for name, all_stages in stages.items():
        texts = by_pod.setdefault(analysis.labels.get(name, name), [])
        for text, changed in stages_by_change.get(name, {}).items():
            texts.append(text if changed == all_stages else f"{text} (only in {join_with_and(sorted(changed))})")
    return [f"{title} {_join_lines(text)}" for title, texts in group_substitutions(by_pod).items() for text in texts]


def list_facts(analysis: Analysis) -> list[str]:
    """List the environment facts: first those that must match, then the informational ones."""
    by_name = {name: [value] for name, value in analysis.group.facts.items()}
    for attempt in (member for result in analysis.group.attempts for member in result.members):
        for name, value in attempt.environment.shown.items():
            is_sha256 = len(value) == 64
            text = value[:12] if is_sha256 else _join_lines(value)
            values = by_name.setdefault(name, [])
            if text not in values:
                values.append(text)
    return [f"{name}: {', '.join(values)}" for name, values in by_name.items()]


def list_excluded(result_grid: ResultGrid[Reading]) -> list[str]:
    """List excluded attempts and the verdicts that a newer attempt changed, to expose retrying until a claim holds."""
    lines = [f"{reason}: {', '.join(names)}" for reason, names in group_invalid(result_grid).items()]
    chosen = {get_choice_key(attempt): attempt for attempt in result_grid.chosen}
    originals = {attempt.measurement: attempt for attempt in result_grid.pooled}
    has_own = not all(attempt.is_reference for attempt in result_grid.chosen)
    for attempt in sort_for_display(result_grid.replaced):
        if attempt.is_reference and has_own:
            continue
        name = format_attempt(attempt)
        successor = originals.get(attempt.measurement) or chosen.get(get_choice_key(attempt), attempt)
        description = "; ".join([name, *_list_changed_verdicts(attempt, successor)])
        lines.append(f"{_explain_replacement(attempt, successor)}: {description}")
    return lines


def _explain_replacement(old: Reading, new: Reading) -> str:
    if old is new and not old.is_reference:
        return "outdated, and not among the experiment's stages"
    if old is not new and old.measurement == new.measurement:
        return "a copy of another attempt"
    if old.started_unix > new.started_unix:
        return "replaced by an earlier attempt that fits today's files"
    return "replaced by a newer attempt with other inputs, or of another release or setup"


def _list_changed_verdicts(old: Reading, new: Reading) -> list[str]:
    verdicts = {judgement.claim: judgement.verdict for judgement in new.judgements}
    changes = []
    for judgement in old.judgements:
        verdict = verdicts.get(judgement.claim, judgement.verdict)
        if verdict is not judgement.verdict:
            changes.append(f"{judgement.claim} was {judgement.verdict.value}, now {verdict.value}")
    return changes
