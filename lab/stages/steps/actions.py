"""Execute the actions of steps."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import partial
from typing import Any

from lab.core.model import WaitTimeout
from lab.experiment import NAMESPACE, NODE
from lab.experiment.schema import Press, Resize, Step, to_tuple
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.status import read_status
from lab.nodes.host import Command, Deadline, put_texts
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.admission import wait_for_namespace
from lab.stages.common.context import StageContext, poll
from lab.stages.steps.answers import ActionResult, combine_responses
from lab.stages.steps.commands import run_command, send_patch
from lab.stages.steps.components import list_restarts, restart_components

HOG_UNIT = "lab-press.service"
MIRROR_POD_S = 60.0
STATISTICS_TIMEOUT_S = 90.0
READ_SUMMARY = """\
import json, sys
sys.path.insert(0, sys.argv[1])
from labnode import Summary
print(json.dumps(Summary(*sys.argv[2:]).read()))
"""


def execute(ctx: StageContext, step: Step) -> tuple[ActionResult, StageContext]:
    """Execute the action of a step; return the API server's response and the context for later steps."""
    answer = ActionResult()
    if step.apply:
        answer = _apply(ctx, to_tuple(step.apply))
    elif step.delete:
        answer = _delete(ctx, to_tuple(step.delete), until_gone=step.until_gone)
    elif step.resize:
        answer = _resize(ctx, step.resize)
    elif step.press:
        _start_hog(ctx, step.press)
    elif step.release:
        # The hog may already have been OOM-killed.
        ctx.host.run(Command(argv=("systemctl", "stop", HOG_UNIT), timeout_s=60, check=False))
    elif step.exec:
        answer = run_command(ctx, step.exec, step.deadline_s)
    elif step.patch:
        answer = send_patch(ctx, step.patch)
    elif list_restarts(step):
        answer, ctx = restart_components(ctx, step)
    return answer, ctx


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
    return combine_responses(completed)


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


def _delete(ctx: StageContext, names: Sequence[str], *, until_gone: bool) -> ActionResult:
    static = [name for name in names if ctx.experiment.cases[name].static]
    pods = [name for name in names if name in ctx.experiment.pods and name not in static]
    for name in static:
        ctx.host.run(Command(argv=("rm", "-f", _locate_manifest(ctx, name)), repeatable=True))
    grace = {name: ctx.experiment.render_spec(name).get("terminationGracePeriodSeconds", 30) for name in pods}
    for seconds in sorted(set(grace.values())):
        ctx.kubectl.request_deletion(NAMESPACE, [name for name in pods if grace[name] == seconds], seconds)
    if until_gone:
        ctx.wait_deleted([*pods, *(f"{name}-{NODE}" for name in static)], grace_s=max(grace.values(), default=0))
    objects = [name for name in names if name not in ctx.experiment.pods]
    args = ("delete", "--ignore-not-found", "-f", "-")
    completed = [ctx.kubectl.call(*args, stdin=ctx.experiment.render(name), check=False) for name in objects]
    ctx.wait_for_policies(objects)
    return combine_responses(completed)


def _resize(ctx: StageContext, resize: Resize) -> ActionResult:
    pod = ctx.kubectl.get("pod", resize.pod, "-n", NAMESPACE)
    resources = {"requests": resize.requests, "limits": resize.limits}
    patch: dict[str, Any] = {"resources": {key: value for key, value in resources.items() if value is not None}}
    if resize.level == "container":
        containers = [container["name"] for container in pod["spec"]["containers"]]
        name = resize.container or containers[0]
        patch = {"containers" if name in containers else "initContainers": [{"name": name, **patch}]}
    args = ("patch", "pod", resize.pod, "-n", NAMESPACE, "--subresource", "resize")
    return combine_responses([ctx.kubectl.call(*args, "--patch", json.dumps({"spec": patch}), check=False)])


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
