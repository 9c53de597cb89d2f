"""Execute the actions of steps."""

import json
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any

from lab.core.formatting import group_pairs
from lab.core.model import CommandError, WaitTimeout
from lab.experiment.schema import NAMESPACE, NODE, Resize, Step, to_tuple
from lab.kubernetes.client.kubectl import require_response
from lab.kubernetes.client.status import ABSENT, Status, read_status
from lab.nodes.host import Command, Completed, Deadline, put_texts
from lab.stages.common.admissions.exemptions import has_admission_rules
from lab.stages.common.admissions.namespace_labels import lift_pod_security
from lab.stages.common.admissions.records import STATIC_PREFIX, format_static_pod
from lab.stages.common.admissions.requests import wait_for_namespace
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.steps import hog, objects
from lab.workload_stages.steps.answers import NO_NAMESPACE, ActionResult, combine_responses
from lab.workload_stages.steps.commands import change_pod, run_command, send_patch
from lab.workload_stages.steps.components import list_restarts, restart_components

MIRROR_POD_S = 60.0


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
        hog.start(ctx, step, step.press)
    elif step.release:
        hog.stop(ctx)
    elif step.exec:
        answer = run_command(ctx, step.exec, step.deadline_s)
    elif step.patch:
        answer = send_patch(ctx, step.patch)
    elif list_restarts(step):
        answer, ctx = restart_components(ctx, step)
    return answer, ctx


def _apply(ctx: StageContext, names: Sequence[str]) -> ActionResult:
    completed = objects.apply_namespaces(ctx, names)
    for name in names:
        if ctx.experiment.cases[name].static:
            _start_static_pod(ctx, name)
        elif name in ctx.experiment.pods:
            completed.append(_create_pod(ctx, name))
        else:
            completed += objects.apply_others(ctx, name)
            # A later pod of the same step must be subject to the policy.
            ctx.wait_for_policies([name])
    return combine_responses(completed)


def _create_pod(ctx: StageContext, name: str) -> Completed:
    """Return the response to a new pod. If an earlier step has deleted its namespace, that is the refusal."""
    try:
        return wait_for_namespace(partial(ctx.create_pod, name))
    except CommandError:
        result = ctx.kubectl.call("get", "namespace", ctx.experiment.cases[name].namespace, check=False)
        if NO_NAMESPACE not in result.stderr:
            raise
        return result


def _locate_manifest(ctx: StageContext, name: str) -> str:
    return f"{ctx.experiment.kubelet['staticPodPath']}/{name}.yaml"


def record_static_pods(ctx: StageContext) -> None:
    """Save what the lab changes in the static pods that come from a manifest."""
    applied = dict.fromkeys(name for step in ctx.experiment.steps if step.apply for name in step.list_cases())
    for number, name in enumerate(applied, start=1):
        if ctx.experiment.cases[name].static and (pod := ctx.experiment.substitute(name)):
            ctx.save(f"{STATIC_PREFIX}{number:03}.json", format_static_pod(pod))


def _start_static_pod(ctx: StageContext, name: str) -> None:
    """Start a static pod. Pod Security does not judge that, but could refuse the mirror pod that snapshots need."""
    namespace = ctx.experiment.cases[name].namespace
    with nullcontext() if namespace == NAMESPACE else lift_pod_security(ctx.kubectl, namespace):
        _write_static_pod(ctx, name, namespace)


def _write_static_pod(ctx: StageContext, name: str, namespace: str) -> None:
    """Write the manifest and wait for the mirror pod."""
    path = _locate_manifest(ctx, name)
    manifest = ctx.render(name)
    put_texts(ctx.host, {path: (manifest, 0o600)})

    def read_mirror() -> Status:
        return read_status(ctx.list_pods(namespace).get(f"{name}-{NODE}"))

    def probe() -> tuple[bool, str]:
        status = read_mirror()
        return status.phase not in (ABSENT, "Pending"), status.summarize()

    try:
        poll(ctx, f"the mirror pod of {name}", probe, Deadline.after(MIRROR_POD_S))
    except WaitTimeout:
        # If the kubelet computes another QoS class than the API server, the status is never updated.
        status = read_mirror()
        if status.phase != "Pending" or status.container_statuses:
            raise


def _delete(ctx: StageContext, names: Sequence[str], *, until_gone: bool) -> ActionResult:
    static = [name for name in names if ctx.experiment.cases[name].static]
    pods = [name for name in names if name in ctx.experiment.pods and name not in static]
    refusals = _find_protected(ctx, pods)
    pods = [name for name in pods if name not in refusals]
    for name in static:
        ctx.host.run(Command(argv=("rm", "-f", _locate_manifest(ctx, name)), repeatable=True))
    groups: dict[tuple[int, str], list[str]] = {}
    for name in pods:
        grace_s = ctx.experiment.render_spec(name).get("terminationGracePeriodSeconds", 30)
        groups.setdefault((grace_s, ctx.experiment.cases[name].namespace), []).append(name)
    for (grace_s, namespace), group in sorted(groups.items()):
        ctx.kubectl.request_deletion(namespace, group, grace_s)
    if until_gone:
        longest_s = max((grace_s for grace_s, _ in groups), default=0)
        listed = [(ctx.experiment.cases[name].namespace, ctx.experiment.name_pod(name)) for name in (*pods, *static)]
        for namespace, group in (group_pairs(listed) or {NAMESPACE: []}).items():
            ctx.wait_deleted(group, namespace, grace_s=longest_s)
    others = [name for name in names if name not in ctx.experiment.pods]
    completed = [objects.delete(ctx, name, until_gone=until_gone) for name in others]
    ctx.wait_for_policies(others)
    answer = combine_responses([*refusals.values(), *completed])
    return replace(answer, is_partial=True, has_no_effect=False) if answer.exit and (pods or static) else answer


def _find_protected(ctx: StageContext, pods: Sequence[str]) -> dict[str, Completed]:
    """Return the API server's refusal for each pod whose deletion a policy or a webhook denies."""
    refusals = {}
    for name in pods if has_admission_rules(ctx.experiment) else ():
        args = (f"pod/{name}", "-n", ctx.experiment.cases[name].namespace, "--ignore-not-found", "--dry-run=server")
        result = ctx.kubectl.call("delete", *args, check=False, repeatable=True)
        if require_response(result).exit_status:
            refusals[name] = result
    return refusals


def _resize(ctx: StageContext, resize: Resize) -> ActionResult:
    namespace = ctx.experiment.cases[resize.pod].namespace
    pod = ctx.kubectl.get("pod", resize.pod, "-n", namespace)
    resources = {}
    if resize.requests is not None:
        resources["requests"] = resize.requests
    if resize.limits is not None:
        resources["limits"] = resize.limits
    spec: dict[str, Any] = {"resources": resources}
    if resize.level == "container":
        containers = [container["name"] for container in pod["spec"]["containers"]]
        name = resize.container or containers[0]
        key = "containers" if name in containers else "initContainers"
        spec = {key: [{"name": name, "resources": resources}]}
    args = ("patch", "pod", resize.pod, "-n", namespace, "--subresource", "resize")
    send = partial(ctx.kubectl.call, *args, "--patch", json.dumps({"spec": spec}), check=False)
    return combine_responses([change_pod(ctx, resize.pod, "resize", send)])
