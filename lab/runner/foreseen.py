"""Warn in the plan about pods that will not fit on the node, and about steps that will wait in vain."""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile
from typing import Any

from lab.core.formatting import MIB, format_amount, join_with_and
from lab.core.model import JSON, LabError
from lab.experiment.model import Experiment
from lab.experiment.substitution.decisions import USE_REAL_IMAGES
from lab.manifest.workloads import get_mapping
from lab.parsers.node import sum_reserved_milli
from lab.rules.usage import compute_node_usage
from lab.stages.common.contract import Stage
from lab.stages.eviction.threshold import EVICTION_STAGES, compute_reserved_mib, select_threshold

_RUNNING_TOGETHER = ("class", "kernel", "watch", *EVICTION_STAGES)
"""The cpu stage checks its own turns, and a step may mean to leave a pod Pending."""
_KERNEL_SHARE = 0.02
"""About so much of a local node's memory is missing from its capacity."""
_MARGIN = 1.05
_MEMORY_STEP_MIB = 512
_AFTER_EXIT = ("restarted", "CrashLoopBackOff", "Succeeded", "Failed")


def list_size_warnings(stages: Sequence[Stage], experiment: Experiment, kubelet: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines for ``[node]`` with which the pods of each stage fit on a local node."""
    for stage in stages:
        # The stage's own check, the API server or the kubelet reports an invalid value.
        with suppress(LabError, AttributeError, TypeError, ValueError):
            if stage.name in _RUNNING_TOGETHER and (text := _explain_excess(stage, experiment, kubelet)):
                yield text


def _explain_excess(stage: Stage, experiment: Experiment, kubelet: Mapping[str, Any]) -> str:
    requests: Counter[str] = Counter()
    for name in stage.list_used_pods(experiment):
        if experiment.cases[name].is_placed:
            requests.update(compute_node_usage(experiment.render_spec(name)))
    node = experiment.node
    threshold_mib = select_threshold({**kubelet, "evictionSoft": {}}, node.memory_mib).mib
    withheld_mib = threshold_mib + compute_reserved_mib(kubelet)
    requested_mib = math.ceil(requests["memory"] / MIB)
    needed_mib = (requested_mib + withheld_mib) / (1 - _KERNEL_SHARE)
    cpus = math.ceil((requests["cpu"] * 1000 + sum_reserved_milli(kubelet)) / 1000)
    lines = {}
    if cpus > node.cpus:
        lines[format_amount(float(requests["cpu"]), "CPUs")] = f"cpus = {cpus}"
    if needed_mib > node.memory_mib:
        request = f"{requested_mib} MiB of memory, beside {withheld_mib} MiB that the kubelet withholds"
        lines[request] = f"memory_mib = {math.ceil(needed_mib * _MARGIN / _MEMORY_STEP_MIB) * _MEMORY_STEP_MIB}"
    if not lines:
        return ""
    return (
        f"the {stage.name} stage will probably lack room, as its pods request {join_with_and(list(lines))}: "
        f"set {join_with_and(list(lines.values()))} under [node] in cases.toml"
    )


def list_wait_warnings(experiment: Experiment) -> Iterator[str]:
    """Yield a warning for each step that waits for the end of a program which the lab has replaced with ``sleep``."""
    for step in takewhile(lambda step: not _may_stop_containers(step), experiment.step_tables):
        for condition in filter(None, map(step.get, ("after", "wait", "until"))):
            match condition.split():
                case ["pod", pod, state] if state in _AFTER_EXIT:
                    pods, load = [pod], "lives_s"
                case ["killed", _] if not any("exec" in table for table in experiment.step_tables):
                    pods, load = list(experiment.pods), "memory_mib"
                case _:
                    continue
            if pods and all(_only_sleeps(pod, experiment) for pod in pods):
                yield (
                    f"step {step['name']} will probably time out: it waits for `{condition}`, but the lab replaces the "
                    f"program of {join_with_and(pods)} with one that never ends: {USE_REAL_IMAGES}, or a load with "
                    f"{load} in cases.toml"
                )


def _may_stop_containers(step: JSON) -> bool:
    """An eviction, a resize or a change to the node can end any program."""
    return step.keys().isdisjoint(("apply", "delete", "wait")) and "pod" not in get_mapping(step, "exec")


def _only_sleeps(name: str, experiment: Experiment) -> bool:
    """The kubelet itself ends a pod that has a deadline, and may reject one that is bound to the node."""
    substituted = experiment.substitute(name) if name in experiment.pods else None
    if substituted is None or experiment.node.real_images:
        return False
    pod = substituted.to_edited()
    is_ended_by_kubelet = "activeDeadlineSeconds" in pod.substituted or "nodeName" in pod.substituted
    return pod.has_program and not pod.has_load and not is_ended_by_kubelet
