"""The general actions: ``exec`` runs any command, and ``patch`` sends any patch."""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from lab.core.model import CommandError, WaitTimeout
from lab.experiment.schema import Exec, Patch
from lab.manifest.controller_requests import add_owner
from lab.manifest.documents import dump_request
from lab.nodes.host import Command, Completed
from lab.preparation.masks.secrets import find_patched_secret
from lab.preparation.submission.substituted_pods import send_change
from lab.stages.common.collecting.context import StageContext
from lab.workload_stages.steps import objects
from lab.workload_stages.steps.answers import ActionResult, join_output

COMMAND_EXIT = re.compile(r"command terminated with exit code (\d+)\n?\Z")
"""kubectl appends this to the command's own standard error."""
EXEC_REFUSALS = (
    "OCI runtime exec failed",
    "container not found",
    "cannot exec into a container in a completed pod",
    "cannot exec in a stopped",
    "Error from server (NotFound)",
    "Error from server (BadRequest)",
)
"""The reasons of Kubernetes and the runtime not to start a command. Any other failure is one of the lab's node."""
PATCH_REFUSAL = re.compile(
    r"^Error from server \((BadRequest|Conflict|Forbidden|Invalid|MethodNotAllowed|NotFound|UnsupportedMediaType)\)"
    r"|^The .* is invalid|^error: the server doesn't have a resource type"
    # The API server reports a malformed strategic merge patch without a reason.
    r"|^Error from server: .*(does not contain declared merge key|unknown patch type)",
    re.MULTILINE,
)


def run_command(ctx: StageContext, action: Exec, timeout_s: float) -> ActionResult:
    """Run a command on the node or in a container. Its exit code is a result, whatever it is."""
    try:
        argv = ("sh", "-c", action.command) if isinstance(action.command, str) else tuple(action.command)
        if action.pod is None:
            result = ctx.host.run(Command(argv=argv, timeout_s=timeout_s, check=False))
            return ActionResult(command=result)
        container = action.container or ctx.experiment.cases[action.pod].containers[0]
        target = (
            ctx.experiment.name_pod(action.pod),
            "-n",
            ctx.experiment.cases[action.pod].namespace,
            "-c",
            container,
        )
        result = ctx.kubectl.call("exec", *target, "--", *argv, timeout_s=timeout_s, check=False)
        return _read_exec(result)
    except WaitTimeout as error:
        raise WaitTimeout(
            f"the command did not end within {timeout_s:g} s: raise the step's deadline_s, or start it in the "
            "background with its output redirected"
        ) from error


def _read_exec(result: Completed) -> ActionResult:
    if result.exit_status == 0:
        return ActionResult(command=result)
    if match := COMMAND_EXIT.search(result.stderr):
        own_stderr = result.stderr[: match.start()]
        command = replace(result, exit_status=int(match[1]), stderr=own_stderr)
        return ActionResult(command=command)
    if any(text in result.stderr for text in EXEC_REFUSALS):
        return ActionResult(exit=result.exit_status, text=join_output(result))
    raise CommandError(f"kubectl exec failed: {join_output(result)}")


def send_patch(ctx: StageContext, patch: Patch) -> ActionResult:
    """Patch a pod, or another object. Raise CommandError if the API server did not answer."""
    if patch.pod:
        target = f"pod/{ctx.experiment.name_pod(patch.pod)}"
        send = partial(_patch_object, ctx, patch, target, ctx.experiment.cases[patch.pod].namespace)
        result = change_pod(ctx, patch.pod, patch.subresource, send)
    else:
        target = str(patch.object)
        result = _patch_object(ctx, patch, target, objects.locate(ctx, target))
    return ActionResult(exit=result.exit_status, text=join_output(result), has_no_effect=bool(result.exit_status))


def change_pod(ctx: StageContext, name: str, subresource: str | None, send: Callable[..., Completed]) -> Completed:
    """Send a change of a pod, so that the user's policies judge that change and not the lab's edits of the pod.

    ``send`` takes further flags for kubectl.
    """
    pod = ctx.experiment.substitute(name)
    target = (f"pod/{ctx.experiment.name_pod(name)}", "-n", ctx.experiment.cases[name].namespace)
    flags = (f"--subresource={subresource or ''}", "--dry-run=server", "--patch", "{}")
    probe = partial(ctx.kubectl.call, "patch", *target, *flags, check=False, repeatable=True)
    if pod is None:
        return send()
    owned = replace(pod, original=add_owner(pod.original, ctx.experiment.cases[name].controller))
    return send_change(ctx.kubectl, owned, send, probe)


def _patch_object(ctx: StageContext, patch: Patch, target: str, namespace: str, *flags: str) -> Completed:
    args = ["patch", target, "-n", namespace, "--type", patch.type, *flags]
    if patch.subresource:
        args += ["--subresource", patch.subresource]
    body = dump_request(patch.read_body())
    if find_patched_secret(patch):
        # Command lines are logged, and every user of the machine can list them.
        result = ctx.kubectl.call(*args, "--patch-file", "/dev/stdin", stdin=body, check=False)
    else:
        result = ctx.kubectl.call(*args, "--patch", body, check=False)
    if result.exit_status != 0 and not PATCH_REFUSAL.search(result.stderr):
        raise CommandError(f"kubectl patch failed: {join_output(result)}")
    return result
