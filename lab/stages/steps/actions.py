"""Validate and execute the actions of steps."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import LabError, UsageError
from lab.experiment import HELPERS, NAMESPACE, Experiment
from lab.experiment.schema import Press, Resize, Step, to_tuple
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.kubectl import summarize_pod
from lab.nodes.host import Command, Completed, Deadline, put_texts, wait_until
from lab.rules.quantities import parse_memory_bytes
from lab.stages.context import POD_STOP_S, StageContext
from lab.stages.contract import Setup
from lab.stages.steps.waits import validate_condition

HOG_UNIT = "lab-press.service"
ADMISSION_S = 3.0
"""``policySource`` in k8s.io/apiserver recompiles changed policies once per second."""
STATISTICS_TIMEOUT_S = 90.0
READ_SUMMARY = """\
import json, sys
sys.path.insert(0, sys.argv[1])
from labnode import Summary
print(json.dumps(Summary(*sys.argv[2:]).read()))
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The exit status and output of kubectl. The defaults stand for an action that makes no API request."""

    exit: int = 0
    text: str = ""


def execute(ctx: StageContext, step: Step) -> tuple[Answer, StageContext]:
    """Execute the action of a step; return the API server's response and the context for later steps."""
    answer = Answer()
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
        ctx = replace(ctx, cluster=ctx.cluster.swap("kubelet", "", step.kubelet))
    elif step.upgrade:
        for component, version in step.upgrade.items():
            ctx = replace(ctx, cluster=ctx.cluster.swap(component, version, {}))
    return answer, ctx


def restarts_component(step: Step) -> bool:
    """Return whether a step restarts the API server or the kubelet."""
    return step.kubelet is not None or step.upgrade is not None


def _to_answer(completed: Sequence[Completed]) -> Answer:
    """Return the first rejection, or else the first response."""
    if not completed:
        return Answer()
    first = next((result for result in completed if result.exit_status != 0), completed[0])
    return Answer(exit=first.exit_status, text=" ".join((first.stdout + first.stderr).split()))


def _apply(ctx: StageContext, names: Sequence[str]) -> Answer:
    completed = []
    for name in names:
        text = ctx.experiment.render(name)
        if ctx.experiment.cases[name].static:
            put_texts(ctx.host, {f"{ctx.experiment.kubelet['staticPodPath']}/{name}.yaml": (text, 0o600)})
        elif name in ctx.experiment.pods:
            completed.append(ctx.kubectl.create(text, check=False))
        else:
            args = ("apply", "--server-side", "--force-conflicts", "-f", "-")
            completed.append(ctx.kubectl.call(*args, stdin=text, check=False))
    _wait_for_admission(ctx, names)
    return _to_answer(completed)


def _delete(ctx: StageContext, names: Sequence[str]) -> Answer:
    pods = [name for name in names if name in ctx.experiment.pods]
    ctx.kubectl.delete(NAMESPACE, pods, deadline=Deadline.after(POD_STOP_S))
    objects = [name for name in names if name not in pods]
    args = ("delete", "--ignore-not-found", "-f", "-")
    completed = [ctx.kubectl.call(*args, stdin=ctx.experiment.render(name), check=False) for name in objects]
    _wait_for_admission(ctx, objects)
    return _to_answer(completed)


def _wait_for_admission(ctx: StageContext, names: Iterable[str]) -> None:
    """Sleep after a change to an admission policy, because the API does not report when it takes effect."""
    documents = [document for name in names for document in ctx.experiment.cases[name].objects]
    if any("dmission" in document["apiVersion"] for document in documents):
        time.sleep(ADMISSION_S)


def _resize(ctx: StageContext, resize: Resize) -> Answer:
    pod = ctx.kubectl.get("pod", resize.pod, "-n", NAMESPACE)
    resources = {"requests": resize.requests, "limits": resize.limits}
    patch: dict[str, Any] = {"resources": {key: value for key, value in resources.items() if value is not None}}
    if resize.level == "container":
        patch = {"containers": [{"name": resize.container or pod["spec"]["containers"][0]["name"], **patch}]}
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

    def probe() -> tuple[bool | None, str]:
        pods, lagging = ctx.list_pods(), {}
        usage = json.loads(ctx.host.run(Command(argv=argv, repeatable=True)).stdout).get("pods", {})
        for name in ctx.experiment.pods:
            reported, expected = (usage.get(f"{NAMESPACE}/{name}") or 0) >> 20, ctx.experiment.cases[name].allocated_mib
            if summarize_pod(pods.get(name)) == "Running" and reported < expected:
                lagging[name] = f"{reported} of {expected} MiB"
        return (None if lagging else True), str(lagging)

    wait_until(
        "the kubelet to report the memory usage of the pods",
        probe,
        Deadline.after(STATISTICS_TIMEOUT_S),
        interval_s=2.0,
    )


def validate(setup: Setup) -> None:
    """Raise UsageError for a step that matches the schema but cannot be executed."""
    experiment = setup.experiment
    applied = set(experiment.select_objects("steps"))
    for step in experiment.steps:
        applied.update(to_tuple(step.apply))
        try:
            _validate_step(step, experiment, applied)
            if restarts_component(step) and setup.cells[0].distro == "k3s":
                raise UsageError("k3s cannot restart a single component; use --distro upstream on a local node")
        except LabError as error:
            raise UsageError(f"{experiment.folder / 'manifests/cases.toml'}: step {step.name!r}: {error}") from None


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
