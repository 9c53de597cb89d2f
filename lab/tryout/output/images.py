"""`lab try --real-images`: print the details of failures, the limits of the answer, and a row for each container."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import wrap
from lab.core.model import combine_exit_codes
from lab.core.texts import printable
from lab.manifest.expectations import read_expectations
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.observe.timeline import Kind
from lab.results.reading import Reading
from lab.rules.expected import INIT
from lab.stages.common.admission import read_admissions
from lab.stages.common.real_images import UNREPRESENTATIVE
from lab.stages.watch import stage
from lab.stages.watch.observation import WatchedContainer
from lab.terminal import console
from lab.terminal.why_tree import list_caveats
from lab.tryout.output import advice, all_pods, cells, conditions, logs, quotas
from lab.tryout.output.advice import Answer
from lab.tryout.output.cells import Measurement
from lab.tryout.output.table import Line, format_table
from lab.tryout.rounds import Round, parse_round

SCREEN_ROWS = 40
LEAST_LOG_ROWS = 4
"""Logs share the rows that the rest leaves of the screen, but each gets these."""
SLOW_ENGINE = "Without KVM, timings are unrepresentative and probes may time out."


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """What is printed about a workload above the table. ``answers`` are by version."""

    title: str
    answers: Mapping[str, Answer]
    remarks: Sequence[Line]
    logs: Mapping[str, WatchedContainer]
    """The containers whose log may explain a failure, by their place."""


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the answer, and return an exit code."""
    runs = readings["watch"]
    rounds = {run.cell.version: parse_round(run.raw()) for run in runs}
    sections = [_build_section(workload, titles[make_pod_name(workload)], rounds, runs) for workload in workloads]
    sections.sort(key=lambda section: advice.rank(list(section.answers.values())))
    mark = "*" if conditions.get_watched(runs[0]).is_user_mode else ""
    width = console.output().width
    table = format_table({section.title: section.answers for section in sections}, width, mark)
    notes = _wrap_lines(_list_notes(sections, rounds, runs, mark))
    log_rows = _share_rows(sections, taken=len(table) + len(notes) + 2)

    for section in sections:
        _show_section(section, mark, log_rows)
    quotas.show(workloads, runs)
    console.show("")
    conditions.show_changes(titles, runs)
    for line in [*notes, Line(""), *table]:
        console.show_line(line.text, line.style)
    all_pods.show(workloads, list(rounds.values()))
    answers = [answer for section in sections for answer in section.answers.values()]
    return combine_exit_codes([answer.outcome.exit_code for answer in answers])


def _wrap_lines(lines: Sequence[Line]) -> list[Line]:
    width = console.output().width
    return [Line(text, line.style) for line in lines for text in wrap(printable(line.text), width)]


def _share_rows(sections: Sequence[Section], taken: int) -> int:
    """Return the rows for each log. A section also has a blank line and a title."""
    shown = [section for section in sections if section.remarks or section.logs]
    free = SCREEN_ROWS - taken - sum(2 + len(section.remarks) for section in shown)
    return max(LEAST_LOG_ROWS, free // max(1, sum(len(section.logs) for section in shown)))


def _build_section(workload: Workload, title: str, rounds: Mapping[str, Round], runs: Sequence[Reading]) -> Section:
    name = make_pod_name(workload)
    expected = read_expectations(workload)
    answers = {version: Answer.from_round(watch, name, expected) for version, watch in rounds.items()}
    remarks = []
    for run in runs:
        version = run.cell.version
        texts = _list_remarks(answers[version])
        texts += conditions.list_remarks(workload, read_admissions(run.raw()).get(name))
        remarks += [(version, text) for text in texts]
    lines = [Line(text, style) for text, style in list_caveats(workload)]
    lines += [Line(text, "yellow") for text in conditions.group_by_version(remarks, len(runs))]
    return Section(title=title, answers=answers, remarks=_wrap_lines(lines), logs=_select_logs(answers))


def _list_remarks(answer: Answer) -> list[str]:
    """What a healthy pod reported during its start is a detail. The table repeats why a pod does not run."""
    pod = answer.pod
    remarks = list(pod.node_sized_variables)
    if console.is_verbose() or not answer.outcome.is_plain:
        repeated = [printable(pod.problem), pod.delay.explain() if pod.delay else ""]
        remarks += [text for text in stage.list_remarks(pod) if text not in repeated]
    for name, container in pod.containers.items():
        if len(set(stage.list_exit_causes(container))) > 1 and not console.is_verbose():
            remarks.append(f"{name} was restarted after: {cells.format_causes(container)}")
    is_reported = any(container.find(Kind.PROBE_ERROR) for container in pod.containers.values())
    if pod.shutdown and not is_reported:
        remarks += [f"during the shutdown: {message}" for message in pod.shutdown.probe_errors]
    return remarks


def _select_logs(answers: Mapping[str, Answer]) -> dict[str, WatchedContainer]:
    """Return each container that a finding is about, on the last version where that is so."""
    found: dict[str, tuple[str, WatchedContainer]] = {}
    for version, answer in answers.items():
        if answer.outcome.is_good:
            continue
        containers = answer.pod.containers
        named = [finding.container for finding in answer.outcome.findings if finding.container]
        for name in named or containers:
            if containers[name].tail:
                place = f"of {name} on {version}" if len(answers) > 1 else f"of {name}"
                found[name] = (place, containers[name])
    return dict(found.values())


def _show_section(section: Section, mark: str, log_rows: int) -> None:
    if not (section.remarks or section.logs or console.is_verbose()):
        return
    console.show(f"\n{printable(section.title)}", "bold")
    for line in section.remarks:
        console.show_line(line.text, line.style)
    if console.is_verbose():
        _show_details({version: answer for version, answer in section.answers.items() if answer.pod.qos}, mark)
        return
    for place, container in section.logs.items():
        logs.show_end(place, container, log_rows)


def _show_details(answers: Mapping[str, Answer], mark: str) -> None:
    """Print a table of the pod, and a table and the log of each container."""
    if not answers:
        return
    _show_table("pod", {version: cells.list_pod_details(answer.pod, mark) for version, answer in answers.items()})
    first = next(iter(answers.values()))
    for name, container in first.pod.containers.items():
        title = f"init container {name}" if container.kind == INIT else f"{container.kind} {name}"
        columns = {
            version: cells.list_container_details(answer.watch, answer.name, name, mark)
            for version, answer in answers.items()
        }
        _show_table(title, columns)
        logs.show({f"on {version}": answer.pod.containers[name] for version, answer in answers.items()})


def _show_table(title: str, columns: Mapping[str, Mapping[str, Measurement]]) -> None:
    """Print the rows that have a value on some version, and mark those that differ."""
    rows = []
    for key in next(iter(columns.values())):
        row = [column[key] for column in columns.values()]
        if any(cell.text for cell in row):
            texts = [cell.text or "-" for cell in row]
            rows.append([f"  {key}", *texts, "≠" if cells.differ(row) else ""])
    if rows:
        console.show_table([title, *columns, ""], rows)


def _list_notes(
    sections: Sequence[Section], rounds: Mapping[str, Round], runs: Sequence[Reading], mark: str
) -> list[Line]:
    """Return the footnotes that apply."""
    watched = [conditions.get_watched(run) for run in runs]
    sentences = [conditions.describe_node(runs, max(item.watched_s for item in watched))]
    answers = [answer for section in sections for answer in section.answers.values()]
    if any(answer.outcome.is_good and answer.watch.list_running(answer.name) for answer in answers):
        sentences.append(f"Containers that still ran after {watched[0].duration_s:g} s may fail later.")
    *others, last = rounds
    if others:
        sentences.append(
            f"A row without a version is that of {last}, and {' and '.join(others)} differed by no more than noise."
        )
    notes = [Line(" ".join(sentences), "dim")]
    idle = [section.title for section in sections if rounds[last].list_idle(section.answers[last].name)]
    if idle:
        notes.append(Line(f"No load was seen, so the peak is a lower bound: {', '.join(idle)}.", "dim"))
    if mark and any(answer.pod.qos for answer in answers):
        notes.append(Line(f"{mark} {UNREPRESENTATIVE if console.is_verbose() else SLOW_ENGINE}", "dim"))
    return [*notes, *(Line(text, "yellow") for text in _describe_starvation(rounds))]


def _describe_starvation(rounds: Mapping[str, Round]) -> list[str]:
    """Say on which versions the whole node was starved. That also qualifies the pods that are ready."""
    lines = []
    for version, watch in rounds.items():
        starvation = next((pod.starvation for pod in watch.pods.values() if pod.starvation), None)
        if starvation:
            text = f"During the watch, {starvation.describe()}. A failure that takes time may not have shown yet:"
            lines.append((version, f"{text} {starvation.advise()}."))
    return conditions.group_by_version(lines, len(rounds))
