"""What `lab try` does on a node: create the pods of a manifest, and read what the kernel holds for those that run.

A pod that is refused or does not start costs the others nothing: what Kubernetes says of it is its answer.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from lab.core.model import CommandError, Raw
from lab.experiment import NAMESPACE
from lab.kubernetes.kubectl import pod_state
from lab.manifest.podspecs import mapping_in
from lab.manifest.workloads import Trial, sentence
from lab.nodes.host import Deadline
from lab.stages import kernel
from lab.stages.context import POD_START_S, StageContext
from lab.stages.contract import Stage

TROUBLE = "not-running.json"
"""Raw text: pods that do not run, each with the reason that Kubernetes gives."""
REFUSED = "refused: "
SETTLE_S = 60.0
"""How long a new namespace may take until pods can be created in it."""
NOT_YET = ("status unknown for quota", "error looking up service account")
STARTING = ("", "ContainerCreating", "PodInitializing")


def stage_of(trials: Sequence[Trial]) -> Stage:
    """The stage ``kernel``, for pods of which some may be refused."""
    return replace(kernel.STAGE, title="creating the pods", collect=partial(collect, trials))


def collect(trials: Sequence[Trial], ctx: StageContext) -> None:
    """Every pod next to the LimitRanges and ResourceQuotas of its namespace; then the cgroups of those that run."""
    trouble = {}
    places = _namespaces(trials)
    for namespace, around in places.values():
        ctx.kubectl.apply(json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}))
        for number, each in enumerate(around):
            name = mapping_in(each, "metadata").get("name") or f"unnamed-{number}"
            ctx.kubectl.apply(json.dumps({**each, "metadata": {"name": name, "namespace": namespace}}))
    for trial in trials:
        namespace, _ = places[_around_key(trial)]
        if refusal := _create(ctx, ctx.experiment.render(trial.name, namespace=namespace)):
            trouble[trial.name] = f"{REFUSED}{refusal}"
    created = [trial.name for trial in trials if trial.name not in trouble]
    pods, waited = _wait(ctx, created)
    ctx.save(TROUBLE, json.dumps(trouble | waited, indent=1) + "\n")
    ctx.save("pods.json", ctx.kubectl.get_text("pods", "-A"))
    words = [f"{name}={pods[name]['metadata']['uid']}" for name in created if name not in waited]
    ctx.save("cgroups.jsonl", ctx.script("pod_cgroups.py", *words, repeatable=True).stdout)


def trouble_in(raw: Raw) -> dict[str, str]:
    """Pods that do not run, by name; a text that begins with REFUSED is the API server's."""
    found: dict[str, str] = json.loads(raw[TROUBLE])
    return found


def _around_key(trial: Trial) -> str:
    return json.dumps(trial.around, sort_keys=True, default=str)


def _namespaces(trials: Sequence[Trial]) -> dict[str, tuple[str, Sequence[Mapping[str, Any]]]]:
    """A namespace for all pods that have the same objects around them."""
    found: dict[str, tuple[str, Sequence[Mapping[str, Any]]]] = {}
    for trial in trials:
        name = f"{NAMESPACE}-try-{len(found)}" if found else NAMESPACE
        found.setdefault(_around_key(trial), (name, trial.around))
    return found


def _create(ctx: StageContext, manifest: str) -> str:
    """Create a pod; why the API server refuses it, empty when it does not."""
    deadline = Deadline.after(SETTLE_S)
    while True:
        try:
            ctx.kubectl.apply(manifest)
        except CommandError as error:
            text = str(error)
            if any(each in text for each in NOT_YET) and deadline.remaining_s():
                time.sleep(0.2)
                continue
            return sentence(text)
        return ""


def _wait(ctx: StageContext, names: Sequence[str]) -> tuple[dict[str, Any], dict[str, str]]:
    """The pods by name, once each runs or says that it will not; and what those say."""
    deadline, told = Deadline.after(POD_START_S), set()
    while True:
        items = ctx.kubectl.get("pods", "-A")["items"]
        pods = {item["metadata"]["name"]: item for item in items if item["metadata"]["namespace"].startswith(NAMESPACE)}
        waiting = [name for name in names if pod_state(pods.get(name)) != "Running"]
        stuck = {name: text for name in waiting if (text := why_stuck(pods[name]))}
        for name, text in stuck.items():
            if text not in told:
                told.add(text)
                ctx.progress(f"{name}: {text}")
        if len(stuck) == len(waiting):
            return pods, stuck
        if not deadline.remaining_s():
            late = {name: f"not running after {POD_START_S:g} s: {pod_state(pods[name])}" for name in waiting}
            return pods, late | stuck
        time.sleep(0.2)


def why_stuck(pod: Mapping[str, Any]) -> str:
    """Why a pod will not run on this node, in the words of scheduler, kubelet or runtime; empty while it may."""
    status = pod.get("status", {})
    if status.get("phase") == "Failed":
        return f"failed: {status.get('message') or status.get('reason') or _last_words(status)}"
    for condition in status.get("conditions", ()):
        if condition["type"] == "PodScheduled" and "Insufficient" in condition.get("message", ""):
            return f"cannot be scheduled: {condition['message']}"
    for entry in [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]:
        waiting = entry.get("state", {}).get("waiting", {})
        if waiting.get("reason", "") not in STARTING:
            return f"container {entry['name']} does not start: {waiting['reason']}: {waiting.get('message', '')}"
    return ""


def _last_words(status: Mapping[str, Any]) -> str:
    """What the first container that failed left behind."""
    for entry in [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]:
        ended = entry.get("state", {}).get("terminated", {})
        if ended.get("exitCode"):
            text = ended.get("message") or f"exit {ended['exitCode']}"
            return f"container {entry['name']}: {ended.get('reason', '')}: {text}"
    return "no reason given"
