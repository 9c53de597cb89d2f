"""The steps stage: execute actions on running pods and take a snapshot after each one.

A rejection by the API server is a result, and so is a pod that is stuck for a reason that the kubelet reports. After
any other timeout, that step and all later ones are unknown: the node may only have been slow.
"""

from __future__ import annotations

import json
import time
from contextlib import suppress
from typing import Any

from lab.core.model import CommandError, NodeError, NodeFault
from lab.experiment import NAMESPACE, Experiment
from lab.experiment.schema import Step, to_tuple
from lab.nodes.host import Command
from lab.nodes.journal import Position
from lab.observe.kubelet_log import LIFECYCLE_MARKS, MARKS, select_lines
from lab.observe.pods import parse_lab_pods
from lab.stages.common import inside
from lab.stages.common.context import StageContext
from lab.stages.common.contract import Options, Stage
from lab.stages.kernel import list_extra_files, save_extra_files
from lab.stages.steps.actions import ActionResult, execute, restarts_component, validate
from lab.stages.steps.observation import parse
from lab.stages.steps.report import notes, tables
from lab.stages.steps.settling import PodsStuck
from lab.stages.steps.values import RECORD
from lab.stages.steps.waits import SECONDS, SETTLED, Baseline, names_pod, wait_for

EVENTS = f"/api/v1/namespaces/{NAMESPACE}/events"
AVAILABLE = Command(argv=("grep", "MemAvailable", "/proc/meminfo"), repeatable=True)


def collect(ctx: StageContext) -> None:
    """Execute the steps in order."""
    steps = ctx.experiment.steps
    ctx.save("plan.json", json.dumps({"steps": ctx.experiment.step_tables}) + "\n")
    ctx.kubectl.apply(ctx.experiment.render("namespace"))
    # Pods left by an earlier stage would conflict with the first step, or take room on the node.
    ctx.delete_pods(list(ctx.list_pods()))
    ctx.delete_critical()
    ctx.cluster.restore_kubelet()
    ctx.apply_objects("steps")
    # The events of an earlier stage would be taken for those of the first step.
    ctx.kubectl.call("delete", "--raw", EVENTS, repeatable=True)
    logs = _Logs(ctx.get_journal_cursor())
    for number, step in enumerate(steps, start=1):
        ctx.status(f"{number} of {len(steps)}, {step.name}", (number - 1) / len(steps))
        ctx = _run_step(ctx, number, step, logs)


class _Logs:
    """Reads the journal in consecutive parts, so that every line belongs to exactly one step."""

    def __init__(self, cursor: Position) -> None:
        self._cursor, self._previous = cursor, set[str]()

    def read(self, ctx: StageContext) -> tuple[str, str]:
        """Return the kubelet's and the kernel's lines since the last call."""
        # The next part starts before this one ends, and drops the lines of the overlap.
        start, self._cursor = self._cursor, ctx.get_journal_cursor()
        logs = [ctx.read_journal(start, unit=unit).splitlines(True) for unit in (ctx.cluster.kubelet_unit, None)]
        kubelet, kernel = ("".join(line for line in lines if line not in self._previous) for lines in logs)
        self._previous = {line for lines in logs for line in lines}
        return kubelet, kernel


def _run_step(ctx: StageContext, number: int, step: Step, logs: _Logs) -> StageContext:
    """Execute a step and save a snapshot, even after a failure."""
    try:
        if step.after:
            wait_for(ctx, step.name, step.after, Baseline.capture(ctx), step.deadline_s)
        before, started = Baseline.capture(ctx), time.monotonic()
        answer, ctx = execute(ctx, step)
        ctx.save(f"{number}-answer.json", json.dumps({"exit": answer.exit, "text": answer.text}) + "\n")
        _wait_for_effect(ctx, number, step, answer, before)
        ctx.save(f"{number}-duration.txt", f"{time.monotonic() - started:.1f}\n")
        ctx.cluster.check_processes(force=True)
    except NodeFault:
        raise
    except NodeError as error:
        ctx.save(f"{number}-problem.txt", f"{error}\n")
        with suppress(CommandError):
            _save_snapshot(ctx, number, step, logs)
        raise
    _save_snapshot(ctx, number, step, logs)
    return ctx


def _wait_for_effect(ctx: StageContext, number: int, step: Step, answer: ActionResult, before: Baseline) -> None:
    condition = step.wait or step.until
    if answer.exit != 0:
        ctx.progress(f"rejected: {answer.text}")
        if not answer.is_partial:
            return
        # The pod in the condition may be the rejected one.
        if names_pod(condition) and condition.split()[1] not in ctx.list_pods():
            condition = SETTLED
    try:
        wait_for(ctx, step.name, condition, before, step.deadline_s)
    except PodsStuck as error:
        ctx.progress(f"stuck: {error}")
        ctx.save(f"{number}-hangs.txt", f"{error}\n")
    if condition == SETTLED:
        inside.wait_for_writes(ctx, step.deadline_s)


def _save_snapshot(ctx: StageContext, number: int, step: Step, logs: _Logs) -> None:
    # Read this first, before evicted pods release their memory.
    ctx.save(f"{number}-available.txt", ctx.host.run(AVAILABLE).stdout)
    text = ctx.kubectl.get_text("pods", "-A")
    ctx.save(f"{number}-pods.json", text)
    ctx.save(f"{number}-node.json", ctx.get_node_json())
    args = [f"{name}={pod.uid}" for name, pod in parse_lab_pods(text).items()]
    ctx.save(f"{number}-cgroups.jsonl", ctx.script("pod_cgroups.py", *args, repeatable=True).stdout)
    inside.save(ctx, text, f"{number}-")
    save_extra_files(ctx, "steps", f"{number}-files.txt")
    ctx.save(f"{number}-events.json", ctx.kubectl.raw(EVENTS))
    kubelet, kernel = logs.read(ctx)
    ctx.save(f"{number}-evictions.log", select_lines(kubelet, MARKS))
    ctx.save(f"{number}-lifecycle.log", select_lines(kubelet, LIFECYCLE_MARKS))
    ctx.save(f"{number}-kernel.log", kernel)
    if restarts_component(step):
        for name, output in ctx.cluster.texts.items():
            ctx.save(f"{number}-{name}", output)


def pods(experiment: Experiment) -> tuple[str, ...]:
    """Return all pods if the experiment has steps."""
    return experiment.pods if experiment.steps else ()


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the pods, the objects that steps apply, and the steps themselves."""
    applied = [name for step in experiment.steps for name in to_tuple(step.apply)]
    objects = [name for name in dict.fromkeys(applied) if experiment.cases[name].objects]
    return {
        **experiment.render_stage("steps", *pods(experiment), *objects, "namespace"),
        "steps": json.dumps(experiment.step_tables),
        **list_extra_files(experiment, "steps"),
    }


def list_settings(experiment: Experiment) -> dict[str, Any]:
    """Return which of the applied pods are static pods. The steps themselves decide the order."""
    applied = {name for step in experiment.steps for name in to_tuple(step.apply)}
    return {f"cases/{name}.static": experiment.cases[name].static for name in experiment.pods if name in applied}


def estimate(experiment: Experiment, options: Options) -> float:
    """Estimate the duration. How long a condition takes is unknown, so it counts as a sixth of its deadline."""
    total = 3.0 * len(pods(experiment))
    for step in experiment.steps:
        total += 7.0
        for condition in {step.after, step.wait, step.until} - {None, SETTLED}:
            fixed = SECONDS.fullmatch(str(condition))
            total += float(fixed[1]) if fixed else step.deadline_s / 6
    return total


STAGE = Stage(
    name="steps",
    title="Steps: what happens to the pods over time",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "hog.py", "oci_image.py", "node_facts.sh"),
    extra_scripts=lambda experiment: inside.select_scripts(experiment, pods(experiment)),
    pods=pods,
    manifests=manifests,
    settings=list_settings,
    seconds=estimate,
    validate=validate,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
)
