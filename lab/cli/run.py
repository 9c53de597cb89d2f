"""`lab run` and `lab plan`: build a plan from the flags, estimate its cost, and run it."""

from __future__ import annotations

import copy
import inspect
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, get_args, get_type_hints

import typer

from lab.cli import console, installed, setup
from lab.cli.provider_options import NodeFlags, with_provider_options
from lab.cli.results import FolderArgument, JunitOption, ResultsOption
from lab.cli.setup import Distro, VerboseOption, is_verbose, make_lab, open_releases, set_verbose
from lab.core.formatting import count
from lab.core.model import EXIT_OK, UsageError, combine_exit_codes
from lab.nodes import preflight

if TYPE_CHECKING:
    from lab.runner.plan import Estimate
    from lab.runner.run import Lab, Plan

MaxCostOption = Annotated[
    float | None, typer.Option("--max-cost", help="Do not start if the estimate exceeds this many US dollars.")
]


@dataclass(frozen=True, slots=True, kw_only=True)
class Flags:
    """The flags of `lab run` and `lab plan`, except provider options."""

    folder: FolderArgument = None
    versions: Annotated[
        list[str] | None,
        typer.Option("--versions", help="v1.36.5,v1.37.1; 1.36 is the newest 1.36. Or folders of binaries."),
    ] = None
    preset: Annotated[str | None, typer.Option("--preset", help="Use a preset from cases.toml.")] = None
    stages: Annotated[
        list[str] | None,
        typer.Option(
            "--stages",
            "--stage",
            help="Any of class, kernel, quota, cpu, eviction, eviction-priority, steps and watch.",
        ),
    ] = None
    gate: Annotated[
        list[str] | None,
        typer.Option(
            "--gate",
            help="NAME=false, for every version and leg. It reaches every component that knows it, unless you "
            "append @apiserver, @kubelet, @scheduler or @controller-manager.",
        ),
    ] = None
    gate_leg: Annotated[
        list[str] | None,
        typer.Option("--gate-leg", help="Add a cell with other feature gates: VERSION:NAME=false,..."),
    ] = None
    path: Annotated[
        str | None,
        typer.Option("--path", help="Upgrade with running pods: v1.36.5,v1.37.1,v1.36.5 or GATE=on,off,on."),
    ] = None
    missing: Annotated[bool, typer.Option("--missing", help="Skip stages that have a valid stored result.")] = False
    parallel: Annotated[
        int | None, typer.Option("--parallel", min=1, help="Nodes at a time (default: as many as fit).")
    ] = None
    quick: Annotated[bool, typer.Option("--quick", help="Run one short repetition, excluded from the summary.")] = False
    reps: Annotated[
        int | None,
        typer.Option("--reps", min=1, help="Repetitions of the cpu, eviction and watch stages (default: 3)."),
    ] = None
    order: Annotated[
        Literal["alternate", "random"], typer.Option("--order", help="Order of the pods in each CPU repetition.")
    ] = "alternate"
    seed: Annotated[int | None, typer.Option("--seed", help="Seed for --order random.")] = None
    distro: Annotated[
        Distro | None, typer.Option("--distro", help="Upstream Kubernetes (local nodes only), or k3s.")
    ] = None
    max_cost: MaxCostOption = None
    dask: Annotated[
        str | None, typer.Option("--dask", metavar="ADDRESS", help="Measure on the workers of a Dask cluster.")
    ] = None
    github: Annotated[bool, typer.Option("--github", help="Print a GitHub workflow with one job per cell.")] = False
    counted_elsewhere: Annotated[
        bool, typer.Option(hidden=True, help="Check the claims when the results are imported instead.")
    ] = False
    keep: Annotated[
        Literal["never", "failed", "always"], typer.Option("--keep", help="Keep nodes for eight hours.")
    ] = "never"
    results: ResultsOption = None
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.")
    ] = None
    junit: JunitOption = None
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show the plan, like `lab plan`.")] = False
    quiet: Annotated[bool, typer.Option("--quiet", "-q", help="Print results and errors only.")] = False
    verbose: VerboseOption = False
    as_json: console.JsonOption = False


PANELS = {
    "What to measure": "versions preset stages gate gate_leg path missing",
    "Repetitions": "quick reps order seed",
    "Nodes": "parallel distro max_cost keep artifacts",
    "Other machines": "dask github",
    "Output": "results junit dry_run quiet verbose as_json",
}
"""The groups of flags in ``--help``."""


def _add_flags(command: Callable[[Flags, NodeFlags], int]) -> Callable[..., int]:
    """Expose the fields of :class:`Flags` and the provider options as parameters of a command."""
    hints = get_type_hints(Flags, include_extras=True)

    def wrapper(*, nodes: NodeFlags, **values: Any) -> int:
        return command(Flags(**values), nodes)

    kind = inspect.Parameter.KEYWORD_ONLY
    for panel, names in PANELS.items():
        for name in names.split():
            value_type, option = get_args(hints[name])
            option = copy.copy(option)
            option.rich_help_panel = panel
            hints[name] = Annotated[value_type, option]
    flags = [
        inspect.Parameter(flag.name, kind, default=flag.default, annotation=hints[flag.name]) for flag in fields(Flags)
    ]
    wrapper.__signature__ = inspect.Signature([*flags, inspect.Parameter("nodes", kind)])  # type: ignore[attr-defined]
    wrapper.__annotations__ = hints
    wrapper.__name__, wrapper.__doc__ = command.__name__, command.__doc__
    return with_provider_options(wrapper)


@_add_flags
def run(flags: Flags, nodes: NodeFlags) -> int:
    """Measure what versions of Kubernetes do to the experiment's pods, on temporary nodes.

    Exit code: 0 as predicted, 1 a claim is falsified, 2 invalid arguments, 3 something is unknown,
    4 stored results are damaged or have other inputs, 5 a node failed, 6 a node was left behind.
    """
    return _execute(flags, nodes)


@_add_flags
def plan(flags: Flags, nodes: NodeFlags) -> int:
    """Show what `lab run` would do with the same options: versions, stages, minutes, cost."""
    return _execute(replace(flags, dry_run=True), nodes)


def _execute(flags: Flags, nodes: NodeFlags) -> int:
    from lab.cli.run_report import RunReport, write_junit
    from lab.runner.execute import measure
    from lab.runner.plan import (
        check_cost,
        drop_measured,
        estimate,
        explain_uncommitted,
        find_reusable,
        list_warnings,
        validate,
    )

    console.set_quiet(flags.quiet)
    set_verbose(flags.verbose or is_verbose())
    requested, lab = make_plan(flags, nodes)
    validate(requested, lab)
    reused = find_reusable(requested, lab)
    plan = drop_measured(requested, reused)
    cost = estimate(plan, lab)
    if flags.dask or flags.github:
        cost = replace(cost, nodes=len(plan.cells))
    # The plan is the output of a dry run; otherwise it is a progress message.
    emit = console.show if flags.dry_run and not flags.as_json else console.say
    for line in [*describe_rental(cost, nodes), *describe(plan, lab, cost)]:
        emit(line)
    for warning in [*_list_unused_flags(flags), *list_warnings(plan, lab)]:
        console.warn(warning)
    check_cost(cost, flags.max_cost)
    if flags.github:
        from lab.runner.workflow import render_workflow

        if plan.cells:
            typer.echo(render_workflow(plan, lab.experiment, installed.find_pip_url()))
        return EXIT_OK
    uncommitted = "" if flags.counted_elsewhere else explain_uncommitted(plan, lab)
    if flags.dry_run:
        if uncommitted:
            emit(f"The run cannot start yet: {uncommitted}")
        if flags.as_json:
            console.show_json(_serialize_plan(plan, lab, cost, requested.cells[0].distro))
        return EXIT_OK
    if uncommitted:
        raise UsageError(uncommitted)
    # If the run ends abruptly, the report of an earlier one must not pass for its result.
    write_junit([], requested, flags.junit)
    with console.closing_lines(lab.kept, to_stderr=flags.as_json):
        code = measure(plan, lab, flags.dask)
        report = RunReport(plan=requested, lab=lab, as_json=flags.as_json, junit=flags.junit)
        return combine_exit_codes([code, report.show(reused)])


def make_plan(flags: Flags, nodes: NodeFlags) -> tuple[Plan, Lab]:
    """Build the plan and its services; raise UsageError for conflicting flags."""
    from lab import stages as all_stages
    from lab.experiment import Experiment
    from lab.experiment.schema import Preset
    from lab.nodes import load_provider
    from lab.runner.cells import apply_path, make_cells
    from lab.runner.plan import check_provider, choose_distro
    from lab.runner.run import Plan, new_run_id
    from lab.runner.schedule import set_parallel
    from lab.stages.common.contract import Options

    experiment = Experiment.find(flags.folder)
    if experiment.node.real_images:
        setup.warn_about_real_images(flags.artifacts)
    preset = experiment.get_preset(flags.preset) if flags.preset else Preset()
    if flags.dask and flags.github:
        raise UsageError("--dask and --github are mutually exclusive: remove one")
    if flags.dask or flags.github:
        _reject_local_flags(flags, nodes)
        if experiment.node.real_images:
            raise UsageError("real images need a node on this machine: remove --dask or --github")
        # Remote workers use their own local nodes.
        provider = load_provider("local")
    else:
        provider = nodes.choose()
        # Even a plan inspects this machine. The other checks follow when a node is needed.
        preflight.require([preflight.check_system(provider.is_local)])
    distro = choose_distro(provider, flags.distro)
    check_provider(provider, distro, experiment, flags.parallel)

    versions, gates, stages = _split_values(flags.versions), flags.gate or [], _split_values(flags.stages)
    legs = flags.gate_leg if flags.gate_leg is not None else [] if versions else preset.gate_legs
    if flags.path:
        if flags.dask or flags.github or distro == "k3s":
            raise UsageError("--path needs upstream Kubernetes on a local node: remove --dask, --github or k3s")
        if stages not in ([], ["steps"]):
            raise UsageError("--path runs only the steps stage: remove --stages")
        if experiment.steps:
            console.warn("--path generates its own steps: the [[steps]] of cases.toml are not run")
        experiment, versions, gates = apply_path(open_releases(), experiment, flags.path, versions, gates)
        stages = ["steps"]
    cells = make_cells(open_releases(), distro, ",".join(versions or preset.versions), gates, legs)

    size = experiment.node
    options = nodes.options(provider, vcpus=size.cpus, memory_mib=size.memory_mib, swap_mib=size.swap_mib)
    lab = make_lab(experiment, provider.name, options, flags.results, flags.artifacts)
    claimed = [claim.stage for claim in lab.claims.claims if claim.stage in all_stages.by_name]
    plan = Plan(
        run_id=new_run_id(),
        cells=cells,
        stages=all_stages.select(stages or None, experiment, claimed),
        options=Options(quick=flags.quick, reps=flags.reps or preset.reps, order=flags.order),
        seed=random.randrange(1 << 31) if flags.seed is None else flags.seed,
        keep=flags.keep,
        only_missing=flags.missing,
    )
    return plan if flags.dask or flags.github else set_parallel(plan, lab, flags.parallel), lab


def _split_values(values: Sequence[str] | None) -> list[str]:
    """Flatten a repeatable, comma-separated flag."""
    return [item for text in values or () for item in text.replace(",", " ").split()]


def _list_unused_flags(flags: Flags) -> list[str]:
    unused = {
        "--seed has no effect without --order random": flags.seed is not None and flags.order != "random",
        "--reps has no effect with --quick, which runs one repetition": flags.quick and (flags.reps or 1) > 1,
    }
    return [warning for warning, is_unused in unused.items() if is_unused]


def _reject_local_flags(flags: Flags, nodes: NodeFlags) -> None:
    given = {
        **nodes.list_flags(),
        "--provider local": False,
        "--parallel": flags.parallel is not None,
        "--keep": flags.keep != "never",
    }
    if unsupported := [flag for flag, is_given in given.items() if is_given]:
        raise UsageError(f"remote workers use one temporary local node at a time: remove {', '.join(unsupported)}")


def describe_rental(cost: Estimate, nodes: NodeFlags) -> list[str]:
    """Return a notice if nodes cost money only because a token is set."""
    if not cost.hourly_price or nodes.provider is not None:
        return []
    free = "--host USER@ADDRESS" if preflight.check_system(is_local=True).fix else "--provider local"
    return [f"Nodes are rented, as a token is set: ${cost.hourly_price} an hour each. `{free}` is free."]


def describe_cost(lab: Lab, cost: Estimate) -> str:
    """Return the number of nodes, the duration and the cost."""
    price = f", about ${cost.dollars:.2f}" if cost.hourly_price else ""
    return f"{count(cost.nodes, 'node')} ({lab.provider.name}), roughly {cost.minutes} min{price}"


def describe(plan: Plan, lab: Lab, cost: Estimate) -> list[str]:
    """Return the lines that describe a plan."""
    from lab.stages.common.admission import format_substitutions

    if not plan.cells:
        return ["Nothing is missing."]
    lines = [
        f"{', '.join(cell.label for cell in plan.cells)}: {', '.join(stage.name for stage in plan.stages)}",
        describe_cost(lab, cost),
    ]
    if lab.experiment.is_fallback:
        lines.insert(0, f"No experiment here: using the bundled one, from the article. Results: {lab.store.root}/")
    running = [stage.name for stage in plan.stages]
    if skipped := [claim for claim in lab.claims.claims if claim.stage not in running]:
        stages = ", ".join(dict.fromkeys(claim.stage for claim in skipped))
        lines.append(f"{count(len(skipped), 'claim')} will not be judged; skipped stages: {stages}")
    pods = {name: lab.experiment.substitute(name) for stage in plan.stages for name in stage.pods(lab.experiment)}
    return lines + format_substitutions({name: pod.describe() if pod else [] for name, pod in pods.items()})


def _serialize_plan(plan: Plan, lab: Lab, cost: Estimate, distro: str) -> dict[str, Any]:
    return {
        "provider": lab.provider.name,
        "distro": distro,
        "cells": [cell.label for cell in plan.cells],
        "stages": [stage.name for stage in plan.stages],
        "nodes": len(plan.cells),
        "minutes": cost.minutes,
        "dollars": cost.dollars,
    }
