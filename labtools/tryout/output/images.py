"""`lab try --real-images`: print a row for each container, what became of each workload, and the limits of that."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.core.formatting import wrap
from lab.core.model import Raw, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.parsers.starvation import Starvation
from lab.preparation.real_images import UNREPRESENTATIVE
from lab.results.reading import Reading
from lab.rules.expected import INIT
from lab.stages.common.admissions.records import read_admissions
from lab.terminal import console
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import read_expectations
from lab.workload_stages.watch.outcome import Cause, Indication
from labtools.tryout import stand_ins
from labtools.tryout.output import advice, all_pods, cells, conditions, events, logs, quotas, shutdown
from labtools.tryout.output.advice import PodAnswer
from labtools.tryout.output.cells import MeasuredCell
from labtools.tryout.output.logs import Log
from labtools.tryout.output.table import TableLine, format_table
from labtools.tryout.rounds import Round, parse_round
from labtools.why.terminal import list_caveats

SCREEN_ROWS = 40
LEAST_LOG_ROWS = 4
"""Logs share the rows that the rest leaves of the screen, but each gets these."""
INDENT = "  "
SLOW_ENGINE = "Without KVM, timings are unrepresentative and probes may time out."


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """What is printed about a workload below the table. ``answers`` are by version."""

    title: str
    name: str
    answers: Mapping[str, PodAnswer]
    remarks: Sequence[TableLine]
    logs: Mapping[str, Log]
    """The logs that may explain a failure, by their place."""

    @property
    def paragraph(self) -> TableLine:
        """Its outcome, and the advice."""
        return TableLine(advice.describe(self.title, self.answers), advice.choose_style(list(self.answers.values())))

    @property
    def is_brief(self) -> bool:
        """Whether there is nothing to say but that it is ready or has completed."""
        is_plain = all(answer.conclusion.is_good and not answer.is_qualified for answer in self.answers.values())
        return is_plain and not self.remarks and not console.is_verbose()


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the answer, and return an exit code."""
    runs = readings["watch"]
    rounds = {run.cell.version: parse_round(run.raw()) for run in runs}
    sections = []
    for workload in workloads:
        title = titles[make_pod_name(workload)]
        sections.append(_build_section(workload, workloads, title, rounds, runs))
    sections.sort(key=lambda section: advice.rank(list(section.answers.values())))
    mark = "*" if conditions.get_watched(runs[0]).is_user_mode else ""
    table = _format_table(sections, mark)
    detailed = [section for section in sections if not section.is_brief]
    brief = " ".join(section.paragraph.text for section in sections if section.is_brief)
    good_news = _wrap_lines([TableLine(brief, "green")])
    notes = _wrap_lines(_list_notes(sections, rounds))
    log_rows = _share_rows(detailed, taken=len(table) + len(good_news) + len(notes) + 2)

    _show_lines([TableLine(""), *table])
    for section in detailed:
        _show_section(section, runs, mark, log_rows)
    _show_lines(good_news)
    if console.is_verbose() or not _has_quota_refused_all(workloads, runs):
        quotas.show(workloads, runs)
    conditions.show_changes(titles, runs)
    conditions.show_node(runs, max(watch.watched_s for watch in rounds.values()))
    _show_lines(notes)
    all_pods.show(workloads, list(rounds.values()))
    answers = [answer for section in sections for answer in section.answers.values()]
    return combine_exit_codes([answer.conclusion.exit_code for answer in answers])


def _format_table(sections: Sequence[Section], mark: str) -> list[TableLine]:
    """Return the table and its footnote or a blank line. Workloads with the same name get their titles."""
    counts = Counter(section.name for section in sections)
    answers = {section.name if counts[section.name] == 1 else section.title: section.answers for section in sections}
    lines = format_table(answers, console.output().width, mark)
    if not lines:
        return []
    if not mark:
        return [*lines, TableLine("")]
    return [
        *lines,
        *_wrap_lines([TableLine(f"{mark} {UNREPRESENTATIVE if console.is_verbose() else SLOW_ENGINE}", "dim")]),
    ]


def _has_quota_refused_all(workloads: Sequence[Workload], runs: Sequence[Reading]) -> bool:
    """Return whether each workload under a quota has a refused replica. Its reason repeats the quota's figures."""
    names = [make_pod_name(workload) for workload in workloads if workload.get_context("ResourceQuota")]
    for run in runs:
        admissions = read_admissions(run.raw())
        if not all(name in admissions and admissions[name].admitted_pods is not None for name in names):
            return False
    return True


def _show_lines(lines: Sequence[TableLine]) -> None:
    for line in lines:
        console.show_line(line.text, line.style)


def _wrap_lines(lines: Sequence[TableLine], indent: str = "") -> list[TableLine]:
    width = console.output().width
    return [TableLine(text, line.style) for line in lines for text in wrap(printable(line.text), width, indent)]


def _share_rows(sections: Sequence[Section], taken: int) -> int:
    """Return the rows for each log."""
    taken += sum(len(_wrap_lines([section.paragraph])) + len(section.remarks) for section in sections)
    log_count = sum(len(section.logs) for section in sections)
    return max(LEAST_LOG_ROWS, (SCREEN_ROWS - taken) // max(1, log_count))


def _build_section(
    workload: Workload, workloads: Sequence[Workload], title: str, rounds: Mapping[str, Round], runs: Sequence[Reading]
) -> Section:
    name = make_pod_name(workload)
    expected = read_expectations(workload)
    answers = {}
    for version, watch in rounds.items():
        seen = PodAnswer.from_round(watch, name, expected)
        answers[version] = replace(
            seen, stand_ins=stand_ins.list_deciding(seen.pod, seen.assessment, workload, workloads)
        )
    remarks = []
    for run in runs:
        version = run.cell.version
        texts = _list_remarks(answers[version])
        named_rows = [stand_in.row for stand_in in answers[version].stand_ins]
        texts += conditions.list_remarks(workload, read_admissions(run.raw()).get(name), named_rows)
        remarks += [(version, text) for text in texts]
    lines = [TableLine(text, style) for text, style in list_caveats(workload)]
    lines += [TableLine(text, "yellow") for text in conditions.group_by_version(remarks, len(runs))]
    return Section(
        title=title,
        name=workload.name,
        answers=answers,
        remarks=_wrap_lines(lines, INDENT),
        logs=_select_logs(answers, runs),
    )


def _list_remarks(answer: PodAnswer) -> list[str]:
    """What a healthy pod reported during its start is a detail. Its outcome repeats why a pod does not run."""
    pod = answer.pod
    remarks = list(pod.node_sized_variables)
    if console.is_verbose() or not answer.assessment.is_plain:
        repeated = [printable(pod.problem), pod.container_starvation.explain() if pod.container_starvation else ""]
        remarks += [text for text in events.list_remarks(pod) if text not in repeated]
    for name, container in pod.containers.items():
        causes = stage.list_exit_causes(container)
        failures = causes[:-1] if container.has_succeeded else causes
        if len(set(failures)) > 1 and not console.is_verbose():
            remarks.append(f"{name} was restarted after: {cells.format_causes(container)}")
    is_reported = any(container.find(Kind.PROBE_ERROR) for container in pod.containers.values())
    if pod.shutdown and not is_reported:
        remarks += [f"during the shutdown: {message}" for message in pod.shutdown.probe_errors]
    return remarks


def _select_logs(answers: Mapping[str, PodAnswer], runs: Sequence[Reading]) -> dict[str, Log]:
    """Return the log of each container that an indication is about, on the last version where that is so."""
    found: dict[str, tuple[str, Log]] = {}
    for run in runs:
        version = run.cell.version
        answer = answers[version]
        if answer.assessment.is_good:
            continue
        containers = answer.pod.containers
        named = [indication.container for indication in answer.assessment.indications if indication.container]
        for name in named or containers:
            log = logs.select(containers[name], run.raw())
            # After an error, it is news that there is no log.
            is_awaited = Indication(Cause.ERROR_EXIT, name) in answer.assessment.indications or bool(log.moment)
            if log.tail or is_awaited:
                place = f"{name} on {version}" if len(answers) > 1 else name
                found[name] = (place, log)
    return dict(found.values())


def _show_section(section: Section, runs: Sequence[Reading], mark: str, log_rows: int) -> None:
    _show_lines([*_wrap_lines([section.paragraph]), *section.remarks])
    if console.is_verbose():
        admitted = {version: answer for version, answer in section.answers.items() if answer.pod.qos}
        _show_details(admitted, {run.cell.version: run.raw() for run in runs}, mark)
        console.show("")
        return
    for place, log in section.logs.items():
        logs.show_end(place, log, log_rows)


def _show_details(answers: Mapping[str, PodAnswer], raws: Mapping[str, Raw], mark: str) -> None:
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
        containers = {version: answer.pod.containers[name] for version, answer in answers.items()}
        created = {version: item for version, item in containers.items() if item.was_created}
        logs.show({f"on {version}": logs.select(item, raws[version]) for version, item in created.items()})


def _show_table(title: str, columns: Mapping[str, Mapping[str, MeasuredCell]]) -> None:
    """Print the rows that have a value on some version, and mark those that differ."""
    rows = []
    for key in next(iter(columns.values())):
        row = [column[key] for column in columns.values()]
        if any(cell.text for cell in row):
            texts = [cell.text or "-" for cell in row]
            rows.append([f"  {key}", *texts, "≠" if cells.differ(row) else ""])
    if rows:
        console.show_table([title, *columns, ""], rows)


def _list_notes(sections: Sequence[Section], rounds: Mapping[str, Round]) -> list[TableLine]:
    """Return what the answer could not see."""
    *others, last = rounds
    notes = []
    if others:
        text = f"A row without a version describes {last}, and {' and '.join(others)} differed by no more than noise."
        notes.append(TableLine(text, "dim"))
    good = [section for section in sections if section.answers[last].assessment.is_good]
    idle = [section.title for section in good if rounds[last].list_idle(section.answers[last].name)]
    if idle:
        notes.append(TableLine(f"No load was seen, so the peak is a lower bound: {', '.join(idle)}.", "dim"))
    return [*notes, *(TableLine(text, "yellow") for text in _describe_starvation(sections, list(rounds)))]


def _describe_starvation(sections: Sequence[Section], versions: Sequence[str]) -> list[str]:
    """Say when the node of each version was starved, once for each remedy."""
    lines = []
    for version in versions:
        by_remedy: dict[str, str] = {}
        for starvation, text in _iter_starvation([section.answers[version] for section in sections]):
            by_remedy.setdefault(starvation.advise(), text)
        lines += [(version, text) for text in by_remedy.values()]
    return conditions.group_by_version(lines, len(versions))


def _iter_starvation(answers: Sequence[PodAnswer]) -> Iterator[tuple[Starvation, str]]:
    """Yield the most general first. Starvation during the whole watch also qualifies the pods that are ready."""
    for answer in answers:
        if starvation := answer.pod.starvation:
            text = f"During the watch, {starvation.describe()}. A failure that takes time may not have shown yet:"
            yield starvation, f"{text} {starvation.advise()}."
    for answer in answers:
        for indication in (*answer.assessment.indications, *answer.assessment.reservations):
            if indication.starvation:
                yield indication.starvation, f"For a part of the watch, {indication.starvation.explain()}."
    for answer in answers:
        end = answer.pod.shutdown
        if end and end.starvation and shutdown.is_uncertain(end):
            yield end.starvation, f"During the shutdown, {end.starvation.explain()}."
