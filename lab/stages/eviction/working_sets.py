"""Wait until the kubelet reports the full working set of every pod, because the eviction ranking depends on it."""

import itertools
from collections.abc import Mapping, Sequence
from contextlib import suppress

from lab.core.formatting import MIB, group_pairs
from lab.core.model import NodeError, ParseError, WaitTimeout
from lab.experiment.cases import Case
from lab.kubernetes.client.status import read_status
from lab.kubernetes.contract import KUBELET_URL
from lab.nodes.host import Deadline
from lab.parsers.lines import Record, filter_by_kind, parse_records
from lab.stages.common.collecting.context import RunningPod, StageContext, describe_failures, poll
from lab.stages.common.collecting.startup import explain_stuck

STATUS_S = 20.0
"""How long to wait for a stopped pod's status to say why the pod stopped."""
PROCESSES_PER_MIB = 4
"""The lab keeps a pod busy with shell loops. It assumes that this many of them use at most 1 MiB of memory."""


def compute_file_mib(case: Case) -> int:
    """Return the total size in MiB of the files that a pod's containers create.

    The kernel decides how much of that size counts towards the pod's working set.
    """
    return sum(load.file_mib + load.write_mib for load in case.list_loads())


def _compute_extra_mib(case: Case) -> int:
    """Return by how many MiB a pod's working set may exceed the memory that the experiment tells it to allocate.

    The excess comes from files that the pod writes, and from its busy loops. File sizes are doubled, to allow for the
    kernel's metadata.
    """
    processes = sum(load.busy for load in case.list_loads())
    return 2 * compute_file_mib(case) + processes // PROCESSES_PER_MIB


def wait(ctx: StageContext, pods: Mapping[str, RunningPod], sizes_mib: Mapping[str, int], number: int) -> None:
    """Wait until the kubelet reports that each pod's working set has roughly reached its size in ``sizes_mib``.

    ``number`` is the repetition's number. Raise NodeError as soon as a pod stops, or WaitTimeout at the time limit.
    """
    if any(compute_file_mib(ctx.experiment.cases[name]) for name in pods):
        _wait_steady(ctx, pods, sizes_mib, number)
    _wait_allocated(ctx, pods, sizes_mib, number, f"{number}-working-sets.jsonl")


def _wait_steady(ctx: StageContext, pods: Mapping[str, RunningPod], sizes_mib: Mapping[str, int], number: int) -> None:
    """Wait until the pods' working sets stop growing.

    This is needed for pods that write files, whose page cache adds an unpredictable amount to ``sizes_mib``.
    """
    tolerance_bytes = int(ctx.params["tolerance_mib"]) * MIB
    rounds = itertools.count(1)
    previous: dict[str, int] = {}

    def probe() -> tuple[bool, str]:
        text = _wait_allocated(ctx, pods, sizes_mib, number, f"{number}-settling-{next(rounds)}.jsonl")
        last = filter_by_kind(parse_records(text, "working-set", 2), "poll")[-1]
        sizes = {name: last["summary"]["pods"][ctx.experiment.qualify(name)] for name in pods}
        growing = [name for name in pods if not previous or sizes[name] > previous[name] + tolerance_bytes]
        previous.update(sizes)
        return not growing, f"still growing: {', '.join(growing)}"

    poll(ctx, "steady working sets", probe, Deadline.after(float(ctx.params["working_set_deadline_s"])))


def _wait_allocated(
    ctx: StageContext, pods: Mapping[str, RunningPod], sizes_mib: Mapping[str, int], number: int, file: str
) -> str:
    """Wait until every pod's working set has reached its size in ``sizes_mib``. Return the output of working_set.py.

    That script waits for the pods of one namespace, but prints the statistics of all. Its last output becomes ``file``.
    """
    by_namespace = group_pairs((ctx.experiment.cases[name].namespace, name) for name in pods)
    for position, (namespace, names) in enumerate(by_namespace.items(), start=1):
        own_file = file if position == len(by_namespace) else file.replace(".jsonl", f"-{namespace}.jsonl")
        text = _wait_in_namespace(ctx, namespace, {name: pods[name] for name in names}, sizes_mib, number, own_file)
    return text


def _wait_in_namespace(
    ctx: StageContext,
    namespace: str,
    pods: Mapping[str, RunningPod],
    sizes_mib: Mapping[str, int],
    number: int,
    file: str,
) -> str:
    limit_s = float(ctx.params["working_set_deadline_s"])
    extra_mib = max(_compute_extra_mib(ctx.experiment.cases[name]) for name in pods)
    # Adding this to both the sizes and the tolerance raises only the upper bound.
    shift_bytes = extra_mib * MIB // 2
    tolerance_bytes = int(ctx.params["tolerance_mib"]) * MIB + shift_bytes
    args = [
        f"url={KUBELET_URL}",
        f"folder={ctx.cluster.credentials_folder}",
        f"deadline_s={limit_s:g}",
        f"tolerance={tolerance_bytes}",
        f"namespace={namespace}",
    ]
    for name, pod in pods.items():
        args.append(f"{name}={pod.uid}:{sizes_mib[name] * MIB + shift_bytes}")
    text, problem = ctx.measure("working_set.py", file, *args, timeout_s=limit_s + 60)
    if not problem:
        return text
    try:
        records = parse_records(text, "working-set", 2)
    except ParseError as error:
        raise NodeError(f"repetition {number}: {problem}") from error
    if gone := records[-1]["gone"]:
        raise NodeError(f"repetition {number}, before the hog started: {_explain_stopped(ctx, gone)}")
    state = _describe_sizes(records, namespace, sizes_mib)
    raise WaitTimeout(f"repetition {number}: timed out after {limit_s:g} s waiting for working sets: {state}")


def _explain_stopped(ctx: StageContext, names: Sequence[str]) -> str:
    """Return a description of why the named pods stopped, after a short wait for their final status."""
    reasons: dict[str, str] = {}

    def probe() -> tuple[bool, str]:
        pods = ctx.list_pods()
        is_final = True
        for name in names:
            if name not in pods:
                reasons[name] = "was deleted"
                continue
            stuck = explain_stuck(pods[name])
            reasons[name] = stuck.text if stuck else "stopped"
            if not read_status(pods[name]).is_finished:
                is_final = False
        return is_final, ""

    with suppress(WaitTimeout):
        poll(ctx, "the status of stopped pods", probe, Deadline.after(STATUS_S))
    return describe_failures(reasons)


def _describe_sizes(records: Sequence[Record], namespace: str, sizes_mib: Mapping[str, int]) -> str:
    summary = filter_by_kind(records, "poll")[-1]["summary"]
    if "error" in summary:
        return f"the kubelet's statistics are unreadable: {summary['error']}"
    states = {}
    for name in records[-1]["off"]:
        size_bytes = summary["pods"].get(f"{namespace}/{name}")
        if size_bytes is None:
            states[name] = "has no statistics"
        else:
            states[name] = f"uses {size_bytes // MIB} MiB, expected {sizes_mib[name]} MiB in two samples"
    return describe_failures(states)
