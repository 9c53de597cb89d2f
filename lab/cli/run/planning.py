"""Build a plan from the flags of `lab run`, `plan` or `bisect`, and describe it."""

import random
from collections.abc import Sequence
from dataclasses import replace

from lab.cli.options.providers import NodeFlags
from lab.cli.options.run import Flags
from lab.cli.setup import make_lab, open_releases, warn_about_real_images
from lab.core.formatting import count, group_pairs
from lab.core.model import Cell, UsageError
from lab.core.texts import printable
from lab.nodes import preflight
from lab.terminal import console
lazy from lab import stages
lazy from lab.cli.run.cell_mistakes import check_gate_spelling, list_stored_versions
lazy from lab.experiment.isolation import list_unchecked_settings
lazy from lab.experiment.loading import find_experiment
lazy from lab.experiment.model import Experiment
lazy from lab.experiment.schema import Preset
lazy from lab.nodes import load_provider
lazy from lab.nodes.contract import Provider
lazy from lab.results.standing import Standing
lazy from lab.runner.cells import apply_path, make_cells
lazy from lab.runner.estimate import Estimate
lazy from lab.runner.lab import Lab
lazy from lab.runner.plan import STEPS, Plan, RoundPlan, new_run_id
lazy from lab.runner.rounds import describe_count, lacks_rounds
lazy from lab.runner.schedule import do_workers_need_eviction, set_parallel
lazy from lab.runner.validation import check_provider, choose_distro
lazy from lab.stages.common.admissions import placement
lazy from lab.stages.common.admissions.records import format_substitutions
lazy from lab.stages.common.contract import Options
lazy from lab.stages.eviction.threshold import EVICTION_STAGES


def make_plan(flags: Flags, *, warns: bool = True) -> tuple[Plan, Lab]:
    """Build the plan and its services; raise UsageError for conflicting flags. ``warns`` is about real images."""
    versions = _split_values(flags.versions)
    experiment = find_experiment(flags.folder, versions)
    if warns and experiment.node.real_images:
        warn_about_real_images(flags.artifacts)
    preset = experiment.get_preset(flags.preset) if flags.preset else Preset()
    provider = _choose_provider(flags, experiment)
    distro = choose_distro(provider, flags.distro)
    check_provider(provider, distro, experiment, flags.parallel)

    gates = flags.gate or []
    stages = _split_values(flags.stages)
    legs = _choose_gate_legs(flags, preset)
    if flags.path:
        _check_path(flags, distro, experiment)
        experiment, versions, gates = apply_path(open_releases(), experiment, flags.path, versions, gates)
        stages = ["steps"]
    if not (versions or preset.versions or legs):
        stored = list_stored_versions(flags.results or experiment.results)
        if stored:
            raise UsageError(f"no version given; for those of your stored results, add --versions {','.join(stored)}")
    cells = make_cells(open_releases(), distro, ",".join(versions or preset.versions), gates, legs)

    size = experiment.node
    options = flags.nodes.options(provider, vcpus=size.cpus, memory_mib=size.memory_mib, swap_mib=size.swap_mib)
    lab = make_lab(experiment, provider.name, options, flags.results, flags.artifacts)
    lab = replace(lab, requested_stages=stages)
    check_gate_spelling(cells, lab.claims.claims)
    return _build_plan(cells, stages, flags, preset, lab), lab


def _choose_provider(flags: Flags, experiment: Experiment) -> type[Provider]:
    if flags.dask and flags.github:
        raise UsageError("--dask and --github are mutually exclusive: remove one")
    if flags.is_remote:
        unsupported = [flag for flag in flags.nodes.list_flags() if flag != "--provider local"]
        if flags.parallel is not None:
            unsupported.append("--parallel")
        if flags.keep != "never":
            unsupported.append("--keep")
        if unsupported:
            raise UsageError(f"remote workers use one temporary local node at a time: remove {', '.join(unsupported)}")
        if experiment.node.real_images:
            raise UsageError("real images need a node on this machine: remove --dask or --github")
        # Remote workers use their own local nodes.
        return load_provider("local")
    provider = flags.nodes.choose()
    # Even a plan inspects this machine. The other checks follow when a node is needed.
    preflight.require([preflight.check_system(provider.is_local)])
    return provider


def _split_values(texts: Sequence[str] | None) -> list[str]:
    """Flatten a repeatable, comma-separated flag."""
    values = []
    for text in texts or ():
        values += text.replace(",", " ").split()
    return values


def _choose_gate_legs(flags: Flags, preset: Preset) -> list[str]:
    """The legs of a preset belong to its versions."""
    if flags.gate_leg is not None:
        return flags.gate_leg
    if _split_values(flags.versions):
        return []
    return preset.gate_legs


def _check_path(flags: Flags, distro: str, experiment: Experiment) -> None:
    if flags.is_remote or distro == "k3s":
        raise UsageError("--path needs upstream Kubernetes on a local node: remove --dask, --github or k3s")
    if _split_values(flags.stages) not in ([], ["steps"]):
        raise UsageError("--path runs only the steps stage: remove --stages")
    if experiment.steps:
        console.warn("--path generates its own steps: the [[steps]] of cases.toml are not run")


def _build_plan(cells: tuple[Cell, ...], stage_names: list[str], flags: Flags, preset: Preset, lab: Lab) -> Plan:
    claimed = [claim.stage for claim in lab.claims.claims if claim.stage in stages.by_name]
    plan = Plan(
        run_id=new_run_id(),
        cells=cells,
        stages=stages.select(stage_names or None, lab.experiment, claimed),
        options=Options(quick=flags.quick, reps=flags.reps or preset.reps, order=flags.order),
        seed=random.randrange(1 << 31) if flags.seed is None else flags.seed,
        keep=flags.keep,
        rounds=_plan_rounds(flags, lab),
        preset=flags.preset,
        max_cost=flags.max_cost,
    )
    if flags.is_remote:
        return plan
    return set_parallel(plan, lab, flags.parallel)


def _plan_rounds(flags: Flags, lab: Lab) -> RoundPlan:
    if flags.quick or not flags.reps:
        return RoundPlan()
    rounds = RoundPlan(wanted=flags.reps, limit=1 if flags.counted_elsewhere else flags.reps)
    if flags.dask and do_workers_need_eviction(lab):
        return replace(rounds, stages=(STEPS, *EVICTION_STAGES))
    return rounds


def describe_rental(cost: Estimate, nodes: NodeFlags) -> list[str]:
    """Return what a user must know before nodes are rented, and that they are if only a token has decided it."""
    if not cost.hourly_price or not cost.nodes:
        return []
    awake = "This machine must stay awake until the run ends: it measures the nodes and deletes them."
    if nodes.provider is not None:
        return [awake]
    free = "--host USER@ADDRESS" if preflight.check_system(is_local=True).fix else "--provider local"
    return [f"Nodes are rented, as a token is set: ${cost.hourly_price} an hour each. `{free}` is free.", awake]


def describe_cost(lab: Lab, cost: Estimate) -> str:
    price = f", about ${cost.dollars:.2f}" if cost.hourly_price else ""
    return f"{count(cost.nodes, 'node')} ({lab.provider.name}), roughly {cost.minutes} min{price}"


def describe(plan: Plan, lab: Lab, cost: Estimate, missing: Sequence[Standing] = ()) -> list[str]:
    """Return the lines that describe a plan. With ``--missing``, they give the reason for each stage."""
    if not plan.cells:
        return ["Nothing is missing."]
    lines = []
    if lab.experiment.is_fallback:
        lines.append(f"No experiment here: using the bundled one, from the article. Results: {lab.store.root}/")
    labels = [cell.label for cell in plan.cells]
    running = [stage.name for stage in plan.stages]
    lines += _describe_missing(missing, plan, lab) or [f"{', '.join(labels)}: {', '.join(running)}"]
    lines += _describe_rounds(plan)
    lines.append(describe_cost(lab, cost))
    skipped = [claim for claim in lab.claims.claims if claim.stage not in running]
    if skipped and not missing:
        stages = ", ".join(dict.fromkeys(claim.stage for claim in skipped))
        lines.append(f"{count(len(skipped), 'claim')} will not be judged; skipped stages: {stages}")
    substitutions = {}
    for stage in plan.stages:
        placed = placement.place(stage, lab.experiment)
        for name in stage.list_used_pods(lab.experiment):
            if name in lab.experiment.pods:
                pod = placed.substitute(name)
                substitutions[name] = pod.describe() if pod else []
    return lines + format_substitutions(substitutions) + _describe_node_access(plan, lab)


def _describe_rounds(plan: Plan) -> list[str]:
    if plan.rounds.limit == 1 or not _has_steps(plan):
        return []
    planned = max(map(plan.count_rounds, plan.cells))
    text = f"steps runs in {count(planned, 'round')}, on new nodes"
    if plan.rounds.counted and planned < plan.rounds.limit:
        text += f"; up to {plan.rounds.limit} if an attempt does not count"
    return [text]


def _describe_missing(missing: Sequence[Standing], plan: Plan, lab: Lab) -> list[str]:
    """Return lines such as ``v1.36.5, v1.37.1: cpu, eviction (not measured yet)``."""

    def explain(entry: Standing) -> str:
        return describe_count(entry, plan) if lacks_rounds(entry, plan) else entry.explain(lab.experiment)

    by_reason = group_pairs(((entry.cell.label, explain(entry)), entry.stage) for entry in missing)
    by_text = group_pairs((f"{', '.join(stages)} ({reason})", label) for (label, reason), stages in by_reason.items())
    return [f"{', '.join(labels)}: {text}" for text, labels in by_text.items()]


def list_node_commands(plan: Plan, lab: Lab) -> list[str]:
    """Return what the experiment itself runs on the nodes of a plan: its program, and the commands of its steps."""
    if not plan.cells:
        return []
    experiment = lab.experiment
    commands = [experiment.program.name] if experiment.program else []
    if _has_steps(plan):
        commands += experiment.list_node_commands()
    return [lab.mask(command) for command in commands]


def _describe_node_access(plan: Plan, lab: Lab) -> list[str]:
    reach = "this machine and its network" if lab.provider.is_local else "its network"
    settings = list_unchecked_settings(lab.experiment, with_steps=_has_steps(plan))
    sections = {
        f"Commands that run as root on the node, and can reach {reach}:": list_node_commands(plan, lab),
        "Not checked by the isolation of real images, and able to undo it:": settings,
    }
    lines = []
    for title, items in sections.items():
        if items:
            lines.append(title)
            lines += [f"  {printable(item)}" for item in items]
    return lines


def _has_steps(plan: Plan) -> bool:
    return any(stage.name == STEPS for stage in plan.stages)
