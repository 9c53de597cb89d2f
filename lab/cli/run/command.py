"""`lab run` and `lab plan`: validate a plan, show it with its cost, and run it."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import typer

from lab.cli import installed
from lab.cli.options.run import Flags, take_flags
from lab.cli.run.planning import describe, describe_rental, list_node_commands, make_plan
from lab.cli.setup import set_verbose
from lab.core.model import EXIT_OK, Interrupted, LabError, UsageError, combine_exit_codes, mask_secrets
from lab.core.signals import answer_signals
from lab.terminal import console
from lab.terminal.console import is_verbose
lazy from lab.cli.run.report import RunReport, write_junit
lazy from lab.results.standing import Standing
lazy from lab.runner.dask_workers import tell_worker
lazy from lab.runner.estimate import Estimate, check_cost, estimate_cost
lazy from lab.runner.failures import CellFailure
lazy from lab.runner.github_actions import render_workflow
lazy from lab.runner.lab import Lab
lazy from lab.runner.plan import STEPS, Plan
lazy from lab.runner.prebuild import NodeBuildError
lazy from lab.runner.rounds import credit_attempts, require_rounds
lazy from lab.runner.run import run_plan
lazy from lab.runner.schedule import (
    assess_plan,
    drop_measured,
    keep_worker_threshold,
    list_reusable,
    needs_own_cpus,
    set_parallel,
)
lazy from lab.runner.validation import explain_uncommitted, list_warnings, require_releases, validate_settings


@take_flags
def run(flags: Flags) -> int:
    """Measure what versions of Kubernetes do to the experiment's pods, on temporary nodes.

    Examples:
      lab run --versions v1.34.12,v1.37.1
      lab run --versions 1.37 --stage quota --quick
      lab run experiments/swap --versions 1.36,1.37 --missing

    Exit code:
      0  no claim is falsified or unknown
      1  a claim is falsified
      2  invalid arguments, or this machine lacks what a node needs
      3  something is unknown
      4  stored results are damaged or have other inputs
      5  a node failed
      6  a node was left behind
    """
    return _execute(flags)


@take_flags
def plan(flags: Flags) -> int:
    """Show what `lab run` would do with the same options: versions, stages, minutes, cost."""
    return _execute(replace(flags, dry_run=True))


def _execute(flags: Flags) -> int:
    console.set_quiet(flags.quiet)
    set_verbose(flags.verbose or is_verbose())
    requested, lab = make_plan(flags)
    validate_settings(requested, lab, is_remote=flags.is_remote)
    standings = []
    if flags.missing:
        standings = require_rounds(assess_plan(requested, lab), requested)
        requested = credit_attempts(requested, standings)
    if flags.is_remote:
        standings = keep_worker_threshold(standings, lab)
    reused = list_reusable(standings)
    missing = [standing for standing in standings if standing.needs_run]
    pending = drop_measured(requested, reused)
    is_local = lab.provider.is_local and not flags.is_remote
    if is_local and pending.cells and needs_own_cpus(requested) and not needs_own_cpus(pending):
        pending = set_parallel(pending, lab, flags.parallel)
    require_releases(pending, lab)
    cost = estimate_cost(pending, lab)
    _show_plan(describe_rental(cost, flags.nodes) + describe(pending, lab, cost, missing), pending, lab, flags)
    report = RunReport(plan=requested, lab=lab, flags=flags)
    try:
        check_cost(cost, flags.max_cost)
    except UsageError as error:
        advice = [] if flags.dry_run else report.build_ending(reused).advise_cost(cost.dollars)
        raise UsageError("\n".join([str(error), *advice])) from error
    if flags.github:
        _show_workflow(pending, lab)
        return EXIT_OK

    uncommitted = "" if flags.counted_elsewhere else explain_uncommitted(pending, lab)
    if flags.dry_run:
        if uncommitted:
            _show_plan_line(f"The run cannot start yet: {uncommitted}", flags)
        if flags.as_json:
            console.show_json(_serialize_plan(requested, pending, lab, cost) | _serialize_missing(missing, flags))
        return EXIT_OK
    if uncommitted:
        raise UsageError(uncommitted)

    # If the run ends abruptly, the report of an earlier one must not pass for its result.
    write_junit([], requested, flags.junit)
    shown = [result.shown for result in reused]
    kept: list[str] = []
    failures: list[CellFailure] = []
    with console.closing_lines(kept, to_stderr=flags.as_json):
        try:
            code = run_plan(pending, replace(lab, announces_results=True), kept.append, flags.dask, failures.append)
        except UsageError:
            # The same arguments would fail again.
            raise
        except (Interrupted, LabError, OSError) as error:
            with answer_signals(console.note, "the run has already stopped"):
                code = replace(report, failures=failures).show_early_end(error, shown)
                is_build = isinstance(error, NodeBuildError)
                cause = mask_secrets(str(error))
                tell_worker([CellFailure(cell=cell, cause=cause, is_build=is_build) for cell in pending.cells])
                return code
        tell_worker(failures)
        return combine_exit_codes([code, replace(report, failures=failures).show(shown)])


def _show_plan(lines: Sequence[str], plan: Plan, lab: Lab, flags: Flags) -> None:
    for line in lines:
        _show_plan_line(line, flags)
    for warning in _list_unused_flags(flags, plan) + list_warnings(plan, lab):
        console.warn(warning)
    if flags.dask and lab.experiment.edited_scripts:
        console.warn("Dask workers use the node scripts of their own installation: make your edits there too")


def _show_plan_line(line: str, flags: Flags) -> None:
    """The plan is the output of a dry run; otherwise it is a progress message."""
    if flags.dry_run and not flags.as_json:
        console.show(line)
    else:
        console.say(line)


def _list_unused_flags(flags: Flags, plan: Plan) -> list[str]:
    warnings = []
    if flags.seed is not None and flags.order != "random":
        warnings.append("--seed has no effect without --order random")
    if flags.quick and (flags.reps or 1) > 1:
        warnings.append("--reps has no effect with --quick, which runs one repetition")
    elif flags.reps and plan.stages and not any(stage.repeats or stage.name == STEPS for stage in plan.stages):
        warnings.append("--reps has no effect, because each of the planned stages runs only once")
    return warnings


def _show_workflow(plan: Plan, lab: Lab) -> None:
    if plan.cells:
        typer.echo(render_workflow(plan, lab.experiment, installed.find_pip_url()))


def _serialize_plan(requested: Plan, plan: Plan, lab: Lab, cost: Estimate) -> dict[str, Any]:
    return {
        "provider": lab.provider.name,
        "distro": requested.cells[0].distro,
        "cells": [cell.label for cell in plan.cells],
        "stages": [stage.name for stage in requested.stages],
        "nodes": cost.nodes,
        "minutes": cost.minutes,
        "dollars": cost.dollars,
        "node_commands": list_node_commands(plan, lab),
    }


def _serialize_missing(missing: Sequence[Standing], flags: Flags) -> dict[str, Any]:
    if not flags.missing:
        return {}
    entries = [
        {"cell": standing.cell.label, "stage": standing.stage, "state": standing.state, "changes": standing.changes}
        for standing in missing
    ]
    return {"missing": entries}
