"""Validate and execute the actions of steps."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from lab.core.model import LabError, UsageError, WaitTimeout
from lab.experiment import HELPERS, NAMESPACE, NODE, Experiment
from lab.experiment.schema import Press, Resize, Step, to_tuple
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.kubectl import require_response
from lab.kubernetes.readback import query_kubelet
from lab.kubernetes.status import read_status
from lab.nodes.host import Command, Completed, Deadline, put_texts
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.admission import wait_for_namespace
from lab.stages.common.context import StageContext, poll
from lab.stages.common.contract import Setup
from lab.stages.steps.waits import validate_condition

HOG_UNIT = "lab-press.service"
MIRROR_POD_S = 60.0
UNSUPPORTED = ("no matches for kind", "field not declared in schema")
"""Responses of an API server that lacks a kind or a field. kubectl prints them without a status reason."""
REJECTIONS = re.compile(r"^kubelet_admission_rejections_total\{.*\} (\d+)$", re.MULTILINE)
STATISTICS_TIMEOUT_S = 90.0
READ_SUMMARY = """\
import json, sys
sys.path.insert(0, sys.argv[1])
from labnode import Summary
print(json.dumps(Summary(*sys.argv[2:]).read()))
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionResult:
    """The exit status and output of kubectl. The defaults stand for an action that makes no API request."""

    exit: int = 0
    text: str = ""
    is_partial: bool = False
    """Whether some objects were rejected and others accepted."""


def execute(ctx: StageContext, step: Step) -> tuple[ActionResult, StageContext]:
    """Execute the action of a step; return the API server's response and the context for later steps."""
    answer = ActionResult()
    if step.apply:
        answer = _apply(ctx, to_tuple(step.apply))
    elif step.delete:
        answer = _delete(ctx, to_tuple(step.delete))
    elif step.resize:
        answer = _resize(ctx, step.resize)
    elif step.press:
        _start_hog(ctx, step.press)
    elif step.release:
        # The hog may already have been OOM-killed.
        ctx.host.run(Command(argv=("systemctl", "stop", HOG_UNIT), timeout_s=60, check=False))
    elif step.kubelet is not None:
        ctx = _restart(ctx, "kubelet", "", step)
    elif step.upgrade:
        for component, version in step.upgrade.items():
            ctx = _restart(ctx, component, version, step)
    return answer, ctx


def restarts_component(step: Step) -> bool:
    """Return whether a step restarts the API server or the kubelet."""
    return step.kubelet is not None or step.upgrade is not None


def _restart(ctx: StageContext, component: str, change: str, step: Step) -> StageContext:
    """Restart a component. A new kubelet admits every pod again, and those it rejects stay Running for a while."""
    failed = _list_failed(ctx)
    ctx = replace(ctx, cluster=ctx.cluster.swap(component, change, step.kubelet or {}))

    def probe() -> tuple[bool, str]:
        metrics = query_kubelet(ctx.host, ctx.cluster.credentials_folder, "metrics")
        # Housekeeping sets this gauge, and first runs after admission.
        if "kubelet_desired_pods{" not in metrics:
            return False, "admission has not finished"
        rejected, reported = sum(map(int, REJECTIONS.findall(metrics))), len(_list_failed(ctx) - failed)
        return reported >= rejected, f"{rejected} rejected, {reported} reported as failed"

    if component == "kubelet":
        poll(ctx, "the kubelet to admit its pods", probe, Deadline.after(step.deadline_s), interval_s=1.0)
    return ctx


def _list_failed(ctx: StageContext) -> set[str]:
    pods = ctx.kubectl.get("pods", "-A")["items"]
    return {pod["metadata"]["uid"] for pod in pods if read_status(pod).phase == "Failed"}


def _to_answer(completed: Sequence[Completed]) -> ActionResult:
    """Return the first rejection, or else the first response. Raise CommandError if kubectl itself failed."""
    if not completed:
        return ActionResult()
    for result in completed:
        if not any(text in result.stderr for text in UNSUPPORTED):
            require_response(result)
    rejections = [result for result in completed if result.exit_status != 0]
    first = (rejections or completed)[0]
    text = " ".join((first.stdout + first.stderr).split())
    return ActionResult(exit=first.exit_status, text=text, is_partial=0 < len(rejections) < len(completed))


def _apply(ctx: StageContext, names: Sequence[str]) -> ActionResult:
    completed = []
    for name in names:
        if ctx.experiment.cases[name].static:
            _start_static_pod(ctx, name)
        elif name in ctx.experiment.pods:
            completed.append(wait_for_namespace(partial(ctx.create_pod, name)))
        else:
            args = ("apply", "--server-side", "--force-conflicts", "-f", "-")
            completed.append(ctx.kubectl.call(*args, stdin=ctx.experiment.render(name), check=False))
            # A later pod of the same step must be subject to the policy.
            ctx.wait_for_policies([name])
    return _to_answer(completed)


def _locate_manifest(ctx: StageContext, name: str) -> str:
    return f"{ctx.experiment.kubelet['staticPodPath']}/{name}.yaml"


def _start_static_pod(ctx: StageContext, name: str) -> None:
    """Write the manifest and wait for the mirror pod, through which snapshots find the pod."""
    ctx.record_static_pod(name)
    put_texts(ctx.host, {_locate_manifest(ctx, name): (ctx.experiment.render(name), 0o600)})

    def probe() -> tuple[bool, str]:
        state = read_status(ctx.list_pods().get(f"{name}-{NODE}")).summarize()
        return not state.startswith(("absent", "Pending")), state

    try:
        poll(ctx, f"the mirror pod of {name}", probe, Deadline.after(MIRROR_POD_S))
    except WaitTimeout:
        # If the kubelet computes another QoS class than the API server, the status is never updated.
        if probe()[1] != "Pending":
            raise


def _delete(ctx: StageContext, names: Sequence[str]) -> ActionResult:
    static = [name for name in names if ctx.experiment.cases[name].static]
    pods = [name for name in names if name in ctx.experiment.pods and name not in static]
    for name in static:
        ctx.host.run(Command(argv=("rm", "-f", _locate_manifest(ctx, name)), repeatable=True))
    grace = {name: ctx.experiment.render_spec(name).get("terminationGracePeriodSeconds", 30) for name in pods}
    for seconds in sorted(set(grace.values())):
        ctx.kubectl.request_deletion(NAMESPACE, [name for name in pods if grace[name] == seconds], seconds)
    ctx.wait_deleted([*pods, *(f"{name}-{NODE}" for name in static)], grace_s=max(grace.values(), default=0))
    objects = [name for name in names if name not in ctx.experiment.pods]
    args = ("delete", "--ignore-not-found", "-f", "-")
    completed = [ctx.kubectl.call(*args, stdin=ctx.experiment.render(name), check=False) for name in objects]
    ctx.wait_for_policies(objects)
    return _to_answer(completed)


def _resize(ctx: StageContext, resize: Resize) -> ActionResult:
    pod = ctx.kubectl.get("pod", resize.pod, "-n", NAMESPACE)
    resources = {"requests": resize.requests, "limits": resize.limits}
    patch: dict[str, Any] = {"resources": {key: value for key, value in resources.items() if value is not None}}
    if resize.level == "container":
        containers = [container["name"] for container in pod["spec"]["containers"]]
        name = resize.container or containers[0]
        patch = {"containers" if name in containers else "initContainers": [{"name": name, **patch}]}
    args = ("patch", "pod", resize.pod, "-n", NAMESPACE, "--subresource", "resize")
    return _to_answer([ctx.kubectl.call(*args, "--patch", json.dumps({"spec": patch}), check=False)])


def _start_hog(ctx: StageContext, press: Press) -> None:
    _wait_for_statistics(ctx)
    target = parse_memory_bytes(press.available) >> 20
    args = [f"url={KUBELET_URL}", f"folder={ctx.cluster.credentials_folder}", f"target_mib={target}"]
    args += [f"floor_mib={target // 2}", "deadline_s=3600", "hold_s=3600"]
    script = f"{PROJECT_FOLDER}/node-scripts/hog.py"
    argv = ("systemd-run", "--quiet", "--collect", f"--unit={HOG_UNIT}", "--slice=lab.slice", "python3", script, *args)
    ctx.host.run(Command(argv=argv))


def _wait_for_statistics(ctx: StageContext) -> None:
    """Wait until the kubelet reports the memory of the running pods: its ranking uses cached statistics."""
    argv = (
        "python3",
        "-c",
        READ_SUMMARY,
        f"{PROJECT_FOLDER}/node-scripts",
        KUBELET_URL,
        ctx.cluster.credentials_folder,
    )

    def probe() -> tuple[bool, str]:
        pods, lagging = ctx.list_pods(), {}
        usage = json.loads(ctx.host.run(Command(argv=argv, repeatable=True)).stdout).get("pods", {})
        for name in ctx.experiment.pods:
            reported, expected = (usage.get(f"{NAMESPACE}/{name}") or 0) >> 20, ctx.experiment.cases[name].allocated_mib
            if read_status(pods.get(name)).is_running and reported < expected:
                lagging[name] = f"{reported} of {expected} MiB"
        return not lagging, str(lagging)

    poll(
        ctx,
        "the kubelet to report the memory usage of the pods",
        probe,
        Deadline.after(STATISTICS_TIMEOUT_S),
        interval_s=2.0,
    )


def validate(setup: Setup) -> None:
    """Raise UsageError for a step that matches the schema but cannot be executed."""
    experiment = setup.experiment
    applied = set(experiment.select_objects("steps"))
    errors = []
    for step in experiment.steps:
        applied.update(to_tuple(step.apply))
        try:
            _validate_step(step, experiment, applied)
            if restarts_component(step) and setup.cells[0].distro == "k3s":
                raise UsageError("k3s cannot restart a single component; use --distro upstream on a local node")
        except LabError as error:
            errors.append(f"{experiment.folder / 'manifests/cases.toml'}: step {step.name!r}: {error}")
    if errors:
        raise UsageError("\n".join(errors))


def _validate_step(step: Step, experiment: Experiment, applied: set[str]) -> None:
    cases = {name: case for name, case in experiment.cases.items() if name not in HELPERS}
    for name in to_tuple(step.resize.pod if step.resize else step.delete, to_tuple(step.apply)):
        if name not in cases:
            raise UsageError(f"unknown pod or object {name!r}; available: {', '.join(cases)}")
        if name not in applied:
            raise UsageError(f"no earlier step applies {name}")
        if cases[name].static and "staticPodPath" not in experiment.kubelet:
            raise UsageError(f"{name} is a static pod: set staticPodPath in [kubelet]")
        containers = cases[name].containers
        if step.resize and step.resize.container not in (None, *containers):
            raise UsageError(f"unknown container {step.resize.container!r}; available: {', '.join(containers)}")
    if step.press:
        parse_memory_bytes(step.press.available)
    for condition in (step.after, step.wait, step.until):
        if condition is not None:
            validate_condition(condition, experiment)
