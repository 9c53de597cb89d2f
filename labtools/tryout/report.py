"""Print the answer about the pods, and decide the exit code and the document of `lab try`."""

from collections import Counter
from collections.abc import Mapping, Sequence

from lab.core.model import (
    EXIT_FALSIFIED,
    EXIT_LEFT_BEHIND,
    EXIT_UNKNOWN,
    EXIT_USAGE,
    JSON,
    combine_exit_codes,
)
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.terminal import console
from labtools.check.closing import advise
from labtools.check.document import build_document, describe_entry, describe_subject
from labtools.check.verdict import CheckVerdict
from labtools.tryout import adhoc, namespaces, strict, unmeasured
from labtools.tryout.judged import Judged
from labtools.tryout.modes import Shown
from labtools.tryout.output import opening
from labtools.tryout.output.pod_changes import Measured, PodChanges, compare_versions, drop_measured
from labtools.tryout.planning import PodPlan, list_errors
from labtools.tryout.reading import TryInput
from labtools.tryout.run import Ran
from labtools.tryout.trial import Trial
from labtools.tryout.unmeasured import Unmeasured
from labtools.unjudged.printing import show_unevaluated
from labtools.unjudged.unevaluated import ABOUT_PODS


def report(
    trial: Trial, source: TryInput, verdict: CheckVerdict, judged: Judged, plan: PodPlan, results: Sequence[Ran]
) -> tuple[JSON, int]:
    """Print the answer, the values of the pods, and which were not measured. Return the document and the exit code."""
    runs = [run for ran in results for run in _list_runs(ran)]
    titles = {name: title for ran in results for name, title in choose_titles(ran.group.workloads).items()}
    changes = compare_versions(runs, titles, verdict.comparisons)
    verdict = drop_measured(verdict, changes)
    missing = [*source.unmeasured, *plan.unmeasured, *(pod for ran in results for pod in ran.list_unmeasured())]

    if trial.flags.gates:
        console.show(f"With {', '.join(trial.flags.gates)}:")
    opening.show(verdict, changes, source.finder.exclusions, len({pod.workload.number for pod in missing}))
    _show_invalid(plan, judged)
    codes = [code for ran in results for code in _show_group(trial, ran, changes)]
    errors = _list_errors(plan, results)
    has_errors = source.finder.account.has_errors and not trial.flags.allows_unjudged
    if has_errors:
        errors.append("a file that may have a pod cannot be read: correct it, or add --allow-unjudged")
    for message in errors:
        console.print_error(message)
    unmeasured.show(missing, judged, errors)
    show_unevaluated(entry for entry in source.finder.account.unevaluated if entry.gap in ABOUT_PODS)
    failures = strict.list_failures(verdict, changes, runs, len(plan.invalid))
    fails = trial.flags.strict and bool(failures)
    if fails:
        advice = advise(verdict, "lab try") if failures == verdict.list_failures() else ""
        console.show("")
        console.show(printable(f"--strict fails: {', '.join(failures)}. {advice}"), "bold red")

    codes += [pod.code for pod in missing]
    if plan.invalid:
        codes.append(trial.mode.rejection_code)
    if has_errors:
        codes.append(EXIT_USAGE)
    invalid = [
        Unmeasured(workload, f"it is invalid: {'; '.join(list_errors(workload))}", EXIT_UNKNOWN)
        for workload in plan.invalid
    ]
    not_measured = [unmeasured.describe_for_json(pod, judged) for pod in (*missing, *invalid)]
    code = choose_exit_code([choose_exit_code(codes, fails=fails), verdict.fault_code])
    return _build_document(verdict, changes, failures, not_measured), code


def choose_exit_code(codes: Sequence[int], *, fails: bool = False) -> int:
    """Return the most severe code. What costs money always wins, and a gate that ``fails`` is no invalid input."""
    if EXIT_LEFT_BEHIND in codes:
        return EXIT_LEFT_BEHIND
    if fails:
        codes = [EXIT_FALSIFIED, *(code for code in codes if code != EXIT_USAGE)]
    return combine_exit_codes(codes)


def choose_titles(workloads: Sequence[Workload]) -> dict[str, str]:
    """Return a distinct title by pod name. Workloads with the same kind and name get their location."""
    counts = Counter(workload.title for workload in workloads)
    titles = {}
    for workload in workloads:
        if counts[workload.title] == 1:
            title = workload.title
        elif workload.namespace:
            title = f"{workload.origin} in {workload.namespace}"
        else:
            title = workload.origin
        titles[make_pod_name(workload)] = title
    # One object can have several pod templates.
    repeated = Counter(titles.values())
    for workload in workloads:
        name = make_pod_name(workload)
        if repeated[titles[name]] > 1:
            titles[name] += f", pod {workload.number}"
    return titles


def _list_errors(plan: PodPlan, results: Sequence[Ran]) -> list[str]:
    errors = [pod.reason for pod in plan.unmeasured if pod.code == EXIT_USAGE]
    errors += [str(ran.error) for ran in results if ran.error]
    return list(dict.fromkeys(errors))


def _list_runs(ran: Ran) -> list[Measured]:
    workloads = {make_pod_name(workload): workload for workload in ran.group.workloads}
    first_stage = next(iter(ran.select_usable().values()), [])
    return [Measured(reading=reading, workloads=workloads) for reading in first_stage]


def _show_invalid(plan: PodPlan, judged: Judged) -> None:
    """Name the pods that need no node, unless the API servers have said why."""
    for workload in plan.invalid:
        if not judged.is_rejected(workload):
            console.show(
                f"{printable(workload.origin)}\nRejected: {printable('; '.join(list_errors(workload)))}.", "red"
            )


def _show_group(trial: Trial, ran: Ran, changes: Sequence[PodChanges]) -> list[int]:
    """Have the mode print the pods of a group. Return the exit codes of its nodes and of its answer."""

    def gather(readings: Mapping[str, Sequence[Reading]]) -> Shown:
        workloads = namespaces.merge_warnings(adhoc.add_namespace_warnings(ran.group.workloads))
        titles = choose_titles(workloads)
        return Shown(
            workloads=workloads,
            titles=titles,
            readings=readings,
            changes=changes,
            counted=ran.group.counted,
            is_stored=trial.flags.results is not None,
        )

    if ran.error and ran.group.workloads:
        trial.mode.show_unfinished(gather(ran.stored), ran.error)
    if not _list_runs(ran):
        return [ran.code]
    if ran.group.plan.cells != trial.cells:
        console.show(f"\nRendered for {', '.join(cell.version for cell in ran.group.plan.cells)}:", "bold")
    return [ran.code, trial.mode.show(gather(ran.select_usable()))]


def _build_document(
    verdict: CheckVerdict, pods: Sequence[PodChanges], failures: Sequence[str], not_measured: Sequence[JSON]
) -> JSON:
    """Return the document of `lab check`, with what the nodes add. ``failures`` are why ``--strict`` fails."""
    document = build_document(verdict)
    del document["passed"]
    del document["failures"]
    document["strict_failures"] = list(failures)
    for part in document["not_judged"]:
        part["fails_strict"] = part.pop("fails")
    for measured in pods:
        document["entries"] += [describe_entry(entry, measured.before, measured.now) for entry in measured.entries]
        reason = f"its pod lacks an answer on {measured.before.label} or {measured.now.label}"
        document["not_compared"] += [{**describe_subject(subject), "reason": reason} for subject in measured.uncompared]
    return document | {"not_measured": list(not_measured)}
