"""Print the closing tables, and what they leave out."""

import os
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.core.formatting import count, group_pairs
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, Verdict
from lab.release_check import changes
from lab.release_check.changes import Findings
from lab.release_check.claims import ComparedClaim, get_verdict
from lab.release_check.jobs import Job, Purpose, Skipped, name_experiment
from lab.release_check.pairs import Pair
from lab.release_check.running import locate_log
from lab.report.attempts import format_share, list_deciding
from lab.report.changes import shared_cores
from lab.report.changes.entries import ChangeEntry, list_entries
from lab.report.changes.layout import Layout, lay_out, summarize
from lab.report.diff.text import name_values
from lab.terminal import console
from lab.terminal.outline import show_lines


def show_claims(comparisons: Sequence[ComparedClaim], skipped: Sequence[Skipped]) -> None:
    """Print the measured claims that do not hold, with their evidence, and count the others."""
    measured = [entry for entry in comparisons if entry.now]
    failed = [entry for entry in measured if not entry.holds]
    total = f"{len(measured) - len(failed)} of {count(len(measured), 'measured claim')} held."
    if unmeasured := len(comparisons) - len(measured):
        total += f" Not measured: {count(unmeasured, 'claim')}."
    if skipped:
        total += f" Not run: {count(len(skipped), 'experiment')}."
    console.show(f"\n{total}", "bold")
    if failed:
        console.show("")
        console.show_table(["", "Claim", "Version", "Verdict", "Earlier release"], _format_claims(failed))
        console.show("\nEvidence:")
    for number, entry in enumerate(failed, start=1):
        assert entry.now is not None
        for attempt in list_deciding(entry.now, entry.claim.id) or [entry.now.shown]:
            console.show_line(f"{number}  {os.path.relpath(attempt.path)}")
        for remark in _list_remarks(entry):
            console.show(f"- {remark}")
    holding = [entry for entry in measured if entry.holds]
    warnings = []
    for entry in holding:
        if entry.now and (warning := entry.now.judgements[0].warning):
            warnings.append(f"{_name_claim(entry)} on {entry.job.cell.label}: {warning}")
    _show_list("These hold, with a warning:", warnings)
    unconfirmed = [entry for entry in holding if get_verdict(entry.before) is not Verdict.HELD]
    _show_list(
        "These hold, but are not known to hold on the earlier release:",
        [f"{_name_claim(entry)} on {entry.job.cell.label}; {_format_earlier(entry)}" for entry in unconfirmed],
    )


def show_changes(pairs: Sequence[Pair], findings: Sequence[Findings], unpaired: Sequence[Skipped]) -> None:
    """Print the confirmed changes of each version, and what was not compared. ``findings`` are those of the pairs."""
    versions = [(pair.before.cell.label, pair.now.cell.label) for pair in pairs]
    for (before, now), parts in group_pairs(zip(versions, findings, strict=True)).items():
        _show_version_changes(before, now, changes.combine(parts))
    lines = list(dict.fromkeys(f"{entry.title}: {entry.reason}" for entry in unpaired))
    gaps = changes.combine(findings).gaps
    for reason, stages in group_pairs((gap.reason, f"{gap.experiment} ({gap.stage})") for gap in gaps).items():
        lines.append(f"{reason}: {', '.join(stages)}")
    _show_list("Values not compared:", lines)


def _show_version_changes(before: str, now: str, findings: Findings) -> None:
    if not findings.compared and not findings.answers:
        return
    # Whether a baseline is of the reference must not split an entry.
    quantities = [replace(change.quantity, reference=(False, False)) for change in findings.changes]
    evidence = {id(quantity): change.evidence for quantity, change in zip(quantities, findings.changes, strict=True)}
    entries = list_entries(quantities)
    layout = Layout(locate_evidence=lambda quantity: evidence[id(quantity)], all_details="")
    console.show(f"\n{_write_heading(before, now, entries, findings)}", "bold")
    show_lines(lay_out(entries, layout, _list_unlisted(findings)))
    folders = [change.pair.now.folder for change in findings.changes]
    by_job = group_pairs(((job.folder, job.cell.label), quantity) for job, quantity in findings.one_sided)
    for (folder, version), missing in by_job.items():
        console.show(
            f"In {name_experiment(folder)}, only {version} has: {'; '.join(name_values(missing, is_brief=True))}."
        )
    _show_slowed(findings)
    folders += [pair.now.folder for pair, _ in findings.slowed]
    if folders:
        console.show("For every pod and value, run:")
    for folder in dict.fromkeys(folders):
        console.show_line(f"  {shlex.join(['lab', 'diff', before, now, '--experiment', str(folder), '--verbose'])}")


def _show_slowed(findings: Findings) -> None:
    if not findings.slowed:
        return
    console.show(shared_cores.describe([quantity for _, quantity in findings.slowed], has_commands=True))
    attempts = []
    for pair, quantity in findings.slowed:
        attempts += [(pair.now.folder, job.read_stages()[quantity.key[0]]) for job in (pair.before, pair.now)]
    for folder, slowed in group_pairs(attempts).items():
        for command in shared_cores.format_commands([result.shown for result in slowed], [str(folder)]):
            console.show_line(f"  {command}")


def _list_unlisted(findings: Findings) -> list[str]:
    sentences = []
    if findings.not_repeated:
        differences = count(len(findings.not_repeated), "difference")
        names = ", ".join(dict.fromkeys(name_experiment(change.pair.now.folder) for change in findings.not_repeated))
        sentences.append(f"Undecided: {differences} in {names}, which a repetition could not measure.")
    rest = []
    if findings.unconfirmed:
        rest.append(f"{count(findings.unconfirmed, 'difference')} that did not repeat")
    if findings.momentary:
        rest.append(f"{count(findings.momentary, 'difference')} in a momentary status")
    if rest:
        sentences.append(f"Not listed: {', and '.join(rest)}.")
    return sentences


def _write_heading(before: str, now: str, entries: Sequence[ChangeEntry], findings: Findings) -> str:
    compared = f"{count(len(findings.compared), 'compared value')} and {count(findings.answers, 'whole answer')}"
    if changed := summarize(entries):
        result = f"{changed}. Repetitions confirmed that"
    else:
        result = "no change to pods was confirmed" if entries else "no change was confirmed"
    if findings.not_repeated:
        verb = "is" if len(findings.not_repeated) == 1 else "are"
        result = f"{count(len(findings.not_repeated), 'difference')} {verb} undecided, and {result}"
    return f"From {before} to {now}, {result} in {compared}."


def show_omissions(jobs: Sequence[Job], exit_codes: Mapping[str, Sequence[int]], skipped: Sequence[Skipped]) -> None:
    """Print the runs that failed or did not finish, and the experiments that cannot run."""
    problems = []
    for job in jobs:
        codes = exit_codes.get(job.title, ())
        if not {EXIT_OK, EXIT_FALSIFIED}.issuperset(codes):
            sequence = ", and then alone with ".join(map(str, codes))
            problems.append(f"{job.title}: `lab run` exited with {sequence}; see {locate_log(job)}")
    _show_list("Runs that failed or had an unknown verdict:", problems)
    _show_list("The summary refuses to mix these results, until you measure the older ones again:", _list_mixed(jobs))
    _show_list("Not run:", [f"{entry.title}: {entry.reason}" for entry in skipped])


def _list_mixed(jobs: Sequence[Job]) -> list[str]:
    """The command ignores the versions that it was not asked about, so those can still have other inputs."""
    lines = []
    for job in {job.folder: job for job in jobs if job.purpose is not Purpose.REPETITION}.values():
        if job.lab.build_grid().mixed:
            lines.append(f"{name_experiment(job.folder)}: `lab summary {shlex.quote(str(job.folder))}` has the command")
    return lines


def _format_claims(comparisons: Sequence[ComparedClaim]) -> list[list[str]]:
    rows = []
    for number, entry in enumerate(comparisons, start=1):
        assert entry.now is not None
        verdict = f"{get_verdict(entry.now)}{format_share(entry.now, entry.claim.id)}"
        rows.append([str(number), _name_claim(entry), entry.job.cell.label, verdict, _format_earlier(entry)])
    return rows


def _list_remarks(entry: ComparedClaim) -> list[str]:
    """Return what else than Kubernetes can explain a row."""
    remarks = [*entry.contrast.disturbances, *entry.contrast.warnings]
    if differences := entry.contrast.list_differences():
        remarks.insert(0, f"The two attempts also differ in {', '.join(differences)}")
    return remarks


def _name_claim(entry: ComparedClaim) -> str:
    return f"{name_experiment(entry.job.folder)}: {entry.claim.id}"


def _format_earlier(entry: ComparedClaim) -> str:
    before = entry.before
    if before is None:
        return "no earlier release was measured"
    if not before.judgements:
        return f"not claimed for {before.cell.label}"
    remarks = ["reference"] if before.is_reference else []
    if not entry.contrast.is_comparable:
        remarks.append("not comparable")
    origin = f" ({', '.join(remarks)})" if remarks else ""
    return f"{get_verdict(before)}{format_share(before, entry.claim.id)} on {before.cell.label}{origin}"


def _show_list(heading: str, lines: Sequence[str]) -> None:
    if lines:
        console.show(f"\n{heading}", "bold")
    for line in lines:
        console.show(f"- {line}")
