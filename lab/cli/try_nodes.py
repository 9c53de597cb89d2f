"""`lab try` on the lab's own clusters: the verdict of the API servers, and then the pods on their nodes."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, nullcontext, redirect_stdout
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from lab.cli.accounting import show_unevaluated
from lab.cli.provider_options import NodeFlags
from lab.cli.try_objects import judge_objects
from lab.cli.try_plan import TryFlags, choose_versions, make_plan
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN, Interrupted, LabError, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.results.reading import Reading
from lab.rules.validation import find_validation_errors
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.validation import validate
from lab.terminal import console
from lab.tools.check import output as check_output
from lab.tools.check.reading import Input
from lab.tools.check.verdict import Verdict
from lab.tools.common.unevaluated import ABOUT_PODS
from lab.tools.inputs.walk import Walker
from lab.tools.tryout import classes, renderings, strict
from lab.tools.tryout.document import build_document
from lab.tools.tryout.output import answer
from lab.tools.tryout.output import pod_changes as changes_output
from lab.tools.tryout.pod_changes import Measured, PodChanges, compare_versions
from lab.tools.tryout.run import run_pods


class _Group(NamedTuple):
    """The versions that run the same workloads."""

    versions: str
    workloads: Sequence[Workload]
    plan: Plan
    lab: Lab


class _Ran(NamedTuple):
    group: _Group
    readings: Mapping[str, Sequence[Reading]]
    code: int


def try_input(workloads: Sequence[Workload], walker: Walker, source: Input, flags: TryFlags, nodes: NodeFlags) -> int:
    """Judge the objects and measure the pods. Print the answer, and return the exit code."""
    valid = [workload for workload in workloads if not _list_errors(workload)]
    kept: list[str] = []
    with console.closing_lines(kept, to_stderr=flags.as_json), ExitStack() as folders:
        groups = list(_plan_groups(valid, flags, nodes, folders))
        with redirect_stdout(sys.stderr) if flags.as_json else nullcontext():
            if flags.gate:
                console.show(f"With {', '.join(flags.gate)}:")
            verdict, code = judge_objects(source, flags, nodes)
            verdict.require_objects(walker.listing.name, flags.namespace, has_pods=bool(workloads))
            opening = classes.drop_all(verdict)
            check_output.show_opening(opening, walker.exclusions)
            codes = [code, _show_invalid(workloads, verdict, flags)]
            results = [_run(group, flags, kept) for group in groups]
            runs = _list_runs(results)
            titles = {name: title for group in groups for name, title in answer.choose_titles(group.workloads).items()}
            pods = [] if flags.find_limit else compare_versions(runs, titles, opening.comparisons)
            verdict = classes.drop_measured(verdict, pods)
            changes_output.show_classes(verdict)
            codes += _show_pods(results, pods, flags)
            show_unevaluated(entry for entry in walker.unevaluated if entry.reason in ABOUT_PODS)
            failures = strict.list_failures(verdict, pods, runs, len(workloads) - len(valid))
            if flags.strict and failures:
                console.show(f"\n--strict fails: {', '.join(failures)}.", "bold red")
                codes.append(EXIT_FALSIFIED)
        if flags.as_json:
            console.show_json(build_document(verdict, pods, failures))
    return combine_exit_codes(codes)


def _list_errors(workload: Workload) -> list[str]:
    return [*workload.errors, *find_validation_errors(workload.spec)]


def _plan_groups(
    workloads: Sequence[Workload], flags: TryFlags, nodes: NodeFlags, folders: ExitStack
) -> Iterator[_Group]:
    """Plan for each version only the pods that a chart renders for it. Invalid flags fail here, before any answer."""
    groups = renderings.group_versions(workloads, choose_versions(flags))
    # The search reports that it takes only one version.
    if flags.find_limit:
        groups = [(flags.versions, list(workloads))]
    for versions, own in groups:
        if own:
            folder = Path(folders.enter_context(tempfile.TemporaryDirectory(prefix="lab-try-")))
            plan, lab = make_plan(own, folder, replace(flags, versions=versions) if len(groups) > 1 else flags, nodes)
            validate(plan, lab)
            yield _Group(versions if len(groups) > 1 else "", own, plan, lab)


def _show_invalid(workloads: Sequence[Workload], verdict: Verdict, flags: TryFlags) -> int:
    """Name the pods that get no node, unless the API server has already said why. Return an exit code."""
    rejected = [result.part.value for result in verdict.results if any(own.causes for own in result.answers.values())]
    code = EXIT_OK
    for workload in workloads:
        errors = _list_errors(workload)
        if errors and workload.item.value not in rejected:
            console.show(f"{printable(workload.origin)}\nRejected: {printable('; '.join(errors))}.", "red")
        if errors and flags.real_images:
            code = EXIT_UNKNOWN
    return code


def _run(group: _Group, flags: TryFlags, kept: list[str]) -> _Ran:
    try:
        return _Ran(group, *run_pods(group.plan, group.lab, kept.append))
    except (Interrupted, LabError) as error:
        if flags.find_limit:
            answer.show_unfinished_search(group.workloads, group.plan, group.lab, is_kept=flags.results is not None)
        elif flags.real_images and isinstance(error, Interrupted):
            answer.show_unfinished_watch(group.workloads, group.plan, group.lab)
        raise


def _list_runs(results: Sequence[_Ran]) -> list[Measured]:
    runs = []
    for group, readings, _ in results:
        workloads = {make_pod_name(workload): workload for workload in group.workloads}
        runs += [Measured(reading=reading, workloads=workloads) for reading in readings[group.plan.stages[0].name]]
    return runs


def _show_pods(results: Sequence[_Ran], pods: Sequence[PodChanges], flags: TryFlags) -> list[int]:
    changes_output.show(pods)
    codes = []
    for group, readings, code in results:
        if group.versions:
            console.show(f"\nRendered for {group.versions}:", "bold")
        shown = answer.show(group.workloads, readings, pods, real_images=flags.real_images, find_limit=flags.find_limit)
        codes += [code, shown]
    return codes
