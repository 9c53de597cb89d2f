"""The stage of `lab try`: create pods and read their cgroups, or record why a pod is not running."""

from __future__ import annotations

import json
import math
import os
import re
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from functools import partial
from typing import Any

from lab.core.model import CommandError, Raw, UsageError
from lab.experiment import NAMESPACE
from lab.kubernetes.kubectl import summarize_pod
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import NAMESPACED_KINDS, Workload, get_mapping
from lab.nodes.host import Deadline
from lab.rules.defaults import apply_defaults, parse_resource_list
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.stages import kernel
from lab.stages.context import POD_START_S, StageContext
from lab.stages.contract import Stage

FAILURES_FILE = "not-running.json"
REJECTED = "refused: "
SETTLE_S = 60.0
"""The timeout for a new namespace to accept pods."""
TRANSIENT_ERRORS = ("status unknown for quota", "error looking up service account")
STARTING = ("", "ContainerCreating", "PodInitializing")
SYSTEM_MIB = 3072
"""Memory that a node needs besides its pods, including the eviction threshold of 2 GiB."""
MAX_OVERCOMMIT = 32
"""The largest ratio of node to host memory. A node allocates only what it uses, plus 1/64 for page metadata."""
_SUBJECT = re.compile(
    r'^(Error from server \(\w+\): )?(error when creating "STDIN": )?(The )?[Pp]ods? "[^"]*" is \w+: '
)


def size_node(workloads: Sequence[Workload], most_cpus: int | None, least_cpus: int = 1) -> tuple[int, int]:
    """Return the CPUs and MiB of a node that fits all workloads. Raise UsageError if that is too large."""
    cpus = memory = Fraction(0)
    for workload in workloads:
        # Any version will do: defaulting differs, but the total request does not.
        pod = apply_defaults(workload.spec, Behaviour.FIXED.defaults, workload.get_context("LimitRange"))
        overhead = parse_resource_list(workload.spec, "overhead")
        cpus += compute_pod_request(pod, "cpu", overhead)
        memory += compute_pod_request(pod, "memory", overhead) / (1 << 20)
    # Under User-Mode Linux, lock contention makes a second CPU a net loss.
    vcpus = max(2 if most_cpus is None else 1, math.ceil(cpus), least_cpus)
    memory_mib = max(4096, math.ceil(memory * 11 / 10) + SYSTEM_MIB)
    subject = f"{len(workloads)} pods together request" if len(workloads) > 1 else f"{workloads[0].title} requests"
    advice = "lower the requests, or use `lab why`, which needs no node"
    if most_cpus is not None and vcpus > most_cpus:
        raise UsageError(f"{subject} {float(cpus):g} CPUs, but without KVM a node has {most_cpus} at most: {advice}")
    if memory_mib > MAX_OVERCOMMIT * (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20):
        raise UsageError(f"{subject} {float(memory / 1024):g} GiB of memory, too much for a node here: {advice}")
    return vcpus, memory_mib


def format_rejection(message: str) -> str:
    """Return the API server's error on one line, without the generated pod name."""
    lines = [line.strip().removeprefix("* ") for line in message.strip().splitlines()]
    return _SUBJECT.sub("", " ".join(filter(None, lines)))


def make_stage(workloads: Sequence[Workload]) -> Stage:
    """Return a ``kernel`` stage that tolerates rejected pods."""
    return replace(kernel.STAGE, title="creating the pods", collect=partial(collect, workloads))


def collect(workloads: Sequence[Workload], ctx: StageContext) -> None:
    """Create the pods with their LimitRanges and ResourceQuotas, then read the cgroups of those that run."""
    rejections = {}
    # Workloads with the same LimitRanges and ResourceQuotas share a namespace.
    contexts: list[tuple[Mapping[str, Any], ...]] = []
    namespaces = {}
    for workload in workloads:
        context = workload.get_context(*NAMESPACED_KINDS)
        index = [*contexts, context].index(context)
        namespace = namespaces[make_pod_name(workload)] = f"{NAMESPACE}-try-{index}" if index else NAMESPACE
        if index == len(contexts):
            contexts.append(context)
            ctx.kubectl.apply(json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}))
            for number, obj in enumerate(context):
                name = get_mapping(obj, "metadata").get("name") or f"unnamed-{number}"
                ctx.kubectl.apply(json.dumps({**obj, "metadata": {"name": name, "namespace": namespace}}))
    for name, namespace in namespaces.items():
        if rejection := _create(ctx, ctx.experiment.render(name, namespace=namespace)):
            rejections[name] = f"{REJECTED}{rejection}"
    created = [name for name in namespaces if name not in rejections]
    pods, stuck = _wait(ctx, created)
    ctx.save(FAILURES_FILE, json.dumps(rejections | stuck, indent=1) + "\n")
    ctx.save("pods.json", ctx.kubectl.get_text("pods", "-A"))
    args = [f"{name}={pods[name]['metadata']['uid']}" for name in created if name not in stuck]
    ctx.save("cgroups.jsonl", ctx.script("pod_cgroups.py", *args, repeatable=True).stdout)


def read_failures(raw: Raw) -> dict[str, str]:
    """Return why pods are not running, by name. Rejections by the API server start with REJECTED."""
    return dict(json.loads(raw[FAILURES_FILE]))


def _create(ctx: StageContext, manifest: str) -> str:
    """Create a pod. Return the API server's error, or an empty string if it is admitted."""
    deadline = Deadline.after(SETTLE_S)
    while True:
        try:
            ctx.kubectl.apply(manifest)
        except CommandError as error:
            text = str(error)
            if any(marker in text for marker in TRANSIENT_ERRORS) and deadline.remaining_s():
                time.sleep(0.2)
                continue
            return format_rejection(text)
        return ""


def _wait(ctx: StageContext, names: Sequence[str]) -> tuple[dict[str, Any], dict[str, str]]:
    """Wait until every pod is running or stuck. Return the pods and the reasons of the stuck ones, by name."""
    deadline, reported = Deadline.after(POD_START_S), set()
    while True:
        items = ctx.kubectl.get("pods", "-A")["items"]
        pods = {item["metadata"]["name"]: item for item in items if item["metadata"]["namespace"].startswith(NAMESPACE)}
        waiting = [name for name in names if summarize_pod(pods.get(name)) != "Running"]
        stuck = {name: text for name in waiting if (text := explain_stuck(pods[name]))}
        for name, text in stuck.items():
            if text not in reported:
                reported.add(text)
                ctx.progress(f"{name}: {text}")
        if len(stuck) == len(waiting):
            return pods, stuck
        if not deadline.remaining_s():
            late = {name: f"not running after {POD_START_S:g} s: {summarize_pod(pods[name])}" for name in waiting}
            return pods, late | stuck
        time.sleep(0.2)


def explain_stuck(pod: Mapping[str, Any]) -> str:
    """Return why the scheduler, kubelet or runtime cannot run a pod; an empty string if it may still start."""
    status = pod.get("status", {})
    if status.get("phase") == "Failed":
        return f"failed: {status.get('message') or status.get('reason') or _describe_exit(status)}"
    for condition in status.get("conditions", ()):
        if condition["type"] == "PodScheduled" and "Insufficient" in condition.get("message", ""):
            return f"cannot be scheduled: {condition['message']}"
    for entry in [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]:
        waiting = entry.get("state", {}).get("waiting", {})
        if waiting.get("reason", "") not in STARTING:
            return f"container {entry['name']} does not start: {waiting['reason']}: {waiting.get('message', '')}"
    return ""


def _describe_exit(status: Mapping[str, Any]) -> str:
    for entry in [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]:
        terminated = entry.get("state", {}).get("terminated", {})
        if terminated.get("exitCode"):
            text = terminated.get("message") or f"exit {terminated['exitCode']}"
            return f"container {entry['name']}: {terminated.get('reason', '')}: {text}"
    return "no reason given"
