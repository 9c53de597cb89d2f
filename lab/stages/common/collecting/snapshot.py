"""Start the pods of a stage, and save their Pod objects (``pods.json``) and cgroup files (``cgroups.jsonl``)."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from lab.experiment.schema import NAMESPACE
from lab.kubernetes.client.kubectl import parse_object
from lab.stages.common.admissions import residents
from lab.stages.common.collecting import displacement, namespace_setup
from lab.stages.common.collecting.context import RunningPod, StageContext, describe_failures
from lab.stages.common.pod_use import StagePods


@dataclass(frozen=True, slots=True, kw_only=True)
class Extras:
    """The hooks by which a stage saves more than the Pod objects and cgroup files. The default hooks do nothing."""

    wait: Callable[[StageContext], None] = lambda ctx: None
    """Runs after the pods have started and before anything is read, for example to wait for file writes."""
    save: Callable[[StageContext, str, str], None] = lambda ctx, pod_list, prefix: None
    """Saves further raw output files. The arguments are the context, the PodList as JSON, and a file name prefix."""


NO_EXTRAS = Extras()


def collect(ctx: StageContext, stage: StagePods, extras: Extras = NO_EXTRAS) -> None:
    """Start the stage's pods, and save their Pod objects and cgroup files.

    If some pods do not start, the reasons are added to ``ctx.problems``.
    """
    with displacement.prevent(ctx.cluster, ctx.experiment):
        ctx.ensure_critical()
        failures = measure_pods(ctx, stage, extras)
    if failures:
        ctx.problems.append(describe_failures(failures))


def measure_pods(ctx: StageContext, stage: StagePods, extras: Extras = NO_EXTRAS) -> dict[str, str]:
    """Apply the stage's objects, start its pods, and save the Pod objects and cgroup files.

    Return a mapping from the name of each pod that did not start to the reason.
    """
    names = stage.pods(ctx.experiment)
    ctx.apply_objects(stage)
    if any(obj.counted for obj in residents.list_objects(stage, ctx.experiment)):
        namespace_setup.wait_for_quotas(ctx.kubectl, [NAMESPACE])
    ctx.delete_other_pods(names)
    unscheduled = [name for name in names if not ctx.experiment.cases[name].is_placed]
    running, failures = ctx.start_pods([name for name in names if name not in unscheduled])
    if unscheduled:
        failures |= ctx.create_pods(unscheduled)
    save(ctx, names, running, extras)
    return failures


def save(
    ctx: StageContext, names: Sequence[str], running: Mapping[str, RunningPod], extras: Extras, prefix: str = ""
) -> None:
    """Save the PodList of all namespaces as ``pods.json``, and the cgroups of the named pods as ``cgroups.jsonl``.

    ``prefix`` is put before both file names.
    """
    extras.wait(ctx)
    pod_list = ctx.kubectl.get_text("pods", "-A")
    ctx.save(f"{prefix}pods.json", pod_list)
    uids = {pod.uid for pod in running.values()}
    started = [pod for pod in parse_object(pod_list)["items"] if pod["metadata"]["uid"] in uids]
    displacement.check(ctx.cluster, ctx.experiment, started)
    extras.save(ctx, pod_list, prefix)
    args = []
    for name in names:
        # A pod that does not run is recorded as absent, so that claims about all pods are UNKNOWN.
        uid = running[name].uid if name in running else "none"
        args.append(f"{name}={uid}")
    result = ctx.script("pod_cgroups.py", *args, repeatable=True)
    ctx.save(f"{prefix}cgroups.jsonl", result.stdout)
