"""The steps stage: execute actions on running pods, watch their status, and take a snapshot after each one.

A rejection by the API server is a result, and so is a pod that is stuck for a reason that the kubelet reports. After
any other timeout, that step and all later ones are unknown: the node may only have been slow. The same holds
if a component exits or the connection is lost; see :mod:`lab.runner.step_checks`.
"""

import json
import time
from contextlib import suppress
from dataclasses import replace
from typing import Any

from lab.core.model import CommandError, NodeError, NodeFault, WaitTimeout
from lab.experiment.model import Experiment
from lab.experiment.schema import Step
from lab.kubernetes.client.kubectl import EXEMPT
from lab.nodes.host import Deadline
from lab.preparation.masks.masked_output import build_masker, mask_output
from lab.preparation.masks.secrets import strip_step
from lab.stages.common.collecting import inside
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Options, Sampling, Stage
from lab.stages.eviction.hog import give_up
from lab.stages.kernel import list_extra_files
from lab.workload_stages.steps import hog, load_wait, pod_use
from lab.workload_stages.steps.actions import execute, record_static_pods
from lab.workload_stages.steps.answers import ActionResult
from lab.workload_stages.steps.chart import draw
from lab.workload_stages.steps.compared_values import iter_compared
from lab.workload_stages.steps.components import list_restarts
from lab.workload_stages.steps.late_values import UNFINISHED_LOADS_FILE
from lab.workload_stages.steps.observation import StepResults, parse
from lab.workload_stages.steps.pod_watch import PodWatch, watch_pods
from lab.workload_stages.steps.report import notes, tables
from lab.workload_stages.steps.sample_reports import chart as samples_chart
from lab.workload_stages.steps.sample_reports import export
from lab.workload_stages.steps.samples import sampler
from lab.workload_stages.steps.settling import PodsStuck, resizes_fractional_limit
from lab.workload_stages.steps.snapshot import Journal, delete_events, manage_logs, save_snapshot, select_log_scripts
from lab.workload_stages.steps.upgrade import format_upgrade_table
from lab.workload_stages.steps.validation import validate
from lab.workload_stages.steps.values import RECORD
from lab.workload_stages.steps.waits import SECONDS, SETTLED, Baseline, find_pod_name, wait_for


def collect(ctx: StageContext) -> None:
    """Execute the steps in order. If one times out while the kubelet sees no shortage, report that cause with it."""
    if not any(step.press for step in ctx.experiment.steps):
        _run_steps(ctx)
        return
    raw = dict(ctx.cluster.texts)

    def save(name: str, text: str) -> None:
        raw[name] = text
        ctx.save(name, text)

    try:
        _run_steps(replace(ctx, save=save))
    except WaitTimeout as error:
        if cause := parse(raw).explain_unseen_pressure():
            give_up(ctx, f"{cause} ({error})")
        raise


def _run_steps(ctx: StageContext) -> None:
    ctx = mask_output(ctx)
    steps = ctx.experiment.steps
    written = [strip_step(table) for table in ctx.experiment.step_tables]
    ctx.save("plan.json", json.dumps({"steps": written}) + "\n")
    ctx.kubectl.apply(ctx.render("namespace"), field_manager=EXEMPT)
    # Pods left by an earlier stage would conflict with the first step, or take room on the node.
    ctx.delete_pods(list(ctx.list_pods()))
    ctx.delete_critical()
    ctx.cluster.restore_kubelet()
    # Pressure from page cache or from an earlier stage would reject the pods of the first step.
    ctx.wait_healthy(allow_other_taints=True)
    ctx.apply_objects(STAGE)
    record_static_pods(ctx)
    delete_events(ctx)
    manage_logs(ctx, "reset")
    journal = Journal(ctx.get_journal_cursor())
    with sampler.run_sampler(ctx), watch_pods(ctx.kubectl) as watch:
        for number, step in enumerate(steps, start=1):
            done = (number - 1) / len(steps)
            ctx.status(f"{number} of {len(steps)}, {step.name}", done)
            ctx = _run_step(ctx, number, step, journal, watch)
            # The stage's own check follows the last step.
            if number < len(steps):
                ctx.end_step(number)


def _run_step(ctx: StageContext, number: int, step: Step, journal: Journal, watch: PodWatch) -> StageContext:
    """Execute a step and save a snapshot, even after a failure."""
    try:
        if step.after:
            wait_for(ctx, step.name, step.after, Baseline.capture(ctx), step.deadline_s)
        if step.delete:
            manage_logs(ctx, "keep")
        before = Baseline.capture(ctx)
        if "apiserver" in list_restarts(step):
            # The next API server will not have the changes that this one has kept.
            watch.advance()
        started = time.monotonic()
        answer, ctx = execute(ctx, step)
        ctx.save(f"{number}-answer.json", answer.serialize(build_masker(ctx.experiment)))
        _wait_for_effect(ctx, number, step, answer, before)
        duration_s = time.monotonic() - started
        ctx.save(f"{number}-duration.txt", f"{duration_s:.1f}\n")
        ctx.cluster.check_processes(force=True)
    except NodeFault:
        raise
    except NodeError as error:
        ctx.save(f"{number}-problem.txt", f"{ctx.explain_error(error)}\n")
        with suppress(CommandError):
            save_snapshot(ctx, number, step, journal, watch)
        raise
    save_snapshot(ctx, number, step, journal, watch)
    return ctx


def _wait_for_effect(ctx: StageContext, number: int, step: Step, answer: ActionResult, before: Baseline) -> None:
    condition = step.wait or step.until
    if answer.exit != 0:
        ctx.progress(f"rejected: {answer.text}")
        if not answer.is_partial:
            return
        # The pod in the condition may be the rejected one.
        pod = find_pod_name(condition)
        if pod and pod not in ctx.list_pods():
            condition = SETTLED
    if condition == SETTLED and ctx.cluster.is_kubelet_stopped:
        # Nothing changes the pods.
        return
    deadline = Deadline.after(step.deadline_s)
    try:
        wait_for(ctx, step.name, condition, before, step.deadline_s)
    except PodsStuck as error:
        ctx.progress(f"stuck: {error}")
        ctx.save(f"{number}-hangs.txt", f"{error}\n")
    if condition == SETTLED:
        inside.wait_for_writes(ctx, step.deadline_s)
    loads = load_wait.select_loads(ctx.experiment, number)
    if loads and (unfinished := load_wait.wait_for_loads(ctx, loads, deadline)):
        ctx.progress(f"unfinished loads: {', '.join(unfinished)}")
        ctx.save(f"{number}-{UNFINISHED_LOADS_FILE}", "".join(f"{name}\n" for name in unfinished))


def _list_stamped_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return all pods if the experiment has steps, even those that no step applies."""
    return experiment.pods if experiment.steps else ()


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the pods, the objects that steps apply or delete, and the steps themselves."""
    named = [experiment.originals.get(name, name) for step in experiment.steps for name in step.list_cases()]
    texts = experiment.render_stage("steps", *_list_stamped_pods(experiment), *named, "namespace")
    steps = json.dumps(experiment.step_tables)
    return {**texts, "steps": steps, **list_extra_files(experiment, "steps"), **sampler.list_inputs(experiment)}


def select_scripts(experiment: Experiment) -> tuple[str, ...]:
    """Return the node scripts that only some experiments need."""
    return (
        *inside.select_scripts(experiment, _list_stamped_pods(experiment)),
        *select_log_scripts(experiment),
        *hog.select_scripts(experiment),
        *sampler.select_scripts(experiment),
        *load_wait.select_scripts(experiment),
    )


def list_partial_versions(experiment: Experiment) -> dict[str, int]:
    """In the first version, no resize of a pod with a memory limit such as ``1.2Gi`` was ever complete."""
    return {"fractional-limit": 2} if resizes_fractional_limit(experiment) else {}


def list_settings(experiment: Experiment) -> dict[str, Any]:
    """Return which of the applied pods are static pods. The steps themselves decide the order."""
    applied = pod_use.list_applied(experiment.step_tables)
    names = [name for name in experiment.pods if name in applied]
    return {f"cases/{name}.static": experiment.cases[name].static for name in names}


def estimate(experiment: Experiment, options: Options) -> float:
    """Estimate the duration. How long a condition takes is unknown, so it counts as a sixth of its deadline."""
    total = 3.0 * len(_list_stamped_pods(experiment))
    for step in experiment.steps:
        total += 7.0
        conditions = {step.after, step.wait, step.until} - {None, SETTLED}
        for condition in conditions:
            fixed = SECONDS.fullmatch(str(condition))
            total += float(fixed[1]) if fixed else step.deadline_s / 6
    return total


STAGE = Stage(
    name="steps",
    needs_connection=True,
    title="Steps: what happens to the pods over time",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "hog.py", "oci_image.py", "pause.py", "node_facts.sh"),
    extra_scripts=select_scripts,
    partial_versions=list_partial_versions,
    pods=pod_use.select_pods,
    use=pod_use.USE,
    manifests=manifests,
    settings=list_settings,
    seconds=estimate,
    validate=validate,
    collect=collect,
    parse=parse,
    record=RECORD,
    pooled_values=iter_compared,
    tables=tables,
    tables_for_claims=tables,
    notes=notes,
    chart=draw,
    has_chart_file=False,
    sampling=Sampling(is_present=samples_chart.has_samples, list_values=export.iter_rows, draw=samples_chart.draw),
    explain_missing=StepResults.explain_unseen_pressure,
    find_starvation=StepResults.find_starvation,
    is_final=lambda results: bool(results.explain_unseen_pressure()),
    format_upgrades=format_upgrade_table,
)
