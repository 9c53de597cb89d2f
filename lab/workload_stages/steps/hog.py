"""Start and stop the memory hog of the ``press`` and ``release`` steps."""

import json
from itertools import takewhile

from lab.core.formatting import MIB
from lab.experiment.model import Experiment
from lab.experiment.schema import Press, Step
from lab.kubernetes.client.status import read_status
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.nodes.host import Command, Deadline
from lab.parsers.lines import filter_by_kind, parse_records
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.collecting.context import StageContext, poll
from lab.stages.eviction.crossing import Available
from lab.stages.eviction.hog import give_up

HOG_UNIT = "lab-press.service"
AS_UNIT = ("systemd-run", "--quiet", "--collect", f"--unit={HOG_UNIT}", "--slice=lab.slice")
HOLD_S = 3600
ONCE_SCRIPT = "hog_once.py"
ONCE_OUTPUT = f"{PROJECT_FOLDER}/hog-once.jsonl"
ONCE_FLOOR_MIB = 32
"""The MemAvailable at which ``once`` gives up, so that the kernel's OOM killer does not act first."""
ALLOCATION_TIMEOUT_S = 300
STATISTICS_TIMEOUT_S = 90.0
READ_SUMMARY = """\
import json, sys
sys.path.insert(0, sys.argv[1])
from labnode import Summary
print(json.dumps(Summary(*sys.argv[2:]).read()))
"""


def select_scripts(experiment: Experiment) -> tuple[str, ...]:
    """Return the node script of ``once``, if a step uses it."""
    is_used = any(step.press and step.press.once for step in experiment.steps)
    return (ONCE_SCRIPT,) if is_used else ()


def start(ctx: StageContext, step: Step, press: Press) -> None:
    _wait_for_statistics(ctx)
    earlier = list(takewhile(lambda other: other.name != step.name, ctx.experiment.steps))
    if any(other.press for other in earlier):
        stop(ctx)
    target_mib = parse_memory_bytes(press.available) // MIB
    if press.once:
        _allocate_once(ctx, target_mib, f"{len(earlier) + 1}-hog.jsonl")
        return
    hog = _build_argv(ctx, "hog.py", target_mib=target_mib, floor_mib=target_mib // 2, deadline_s=HOLD_S)
    ctx.host.run(Command(argv=(*AS_UNIT, *hog)))


def stop(ctx: StageContext) -> None:
    """Free the memory of the hog, which may already have ended."""
    ctx.host.run(Command(argv=("systemctl", "stop", HOG_UNIT), timeout_s=60, check=False))


def _build_argv(ctx: StageContext, script: str, **own_options: object) -> tuple[str, ...]:
    options = {"url": KUBELET_URL, "folder": ctx.cluster.credentials_folder, **own_options, "hold_s": HOLD_S}
    args = [f"{name}={value}" for name, value in options.items()]
    return ("python3", f"{PROJECT_FOLDER}/node-scripts/{script}", *args)


def _allocate_once(ctx: StageContext, target_mib: int, save_as: str) -> None:
    """Return when the memory is allocated. Raise NodeError if the target is not safe."""
    hog = _build_argv(ctx, ONCE_SCRIPT, output=ONCE_OUTPUT, target_mib=target_mib, floor_mib=ONCE_FLOOR_MIB)
    until_allocated = ("--service-type=forking", f"--property=TimeoutStartSec={ALLOCATION_TIMEOUT_S}")
    ctx.host.run(Command(argv=(*AS_UNIT, *until_allocated, *hog), timeout_s=ALLOCATION_TIMEOUT_S + 60))
    output = ctx.host.run(Command(argv=("cat", ONCE_OUTPUT), repeatable=True)).stdout
    ctx.save(save_as, output)
    for floor in filter_by_kind(parse_records(output, "hog-once", 1), "floor"):
        available = Available(kubelet_mib=floor["kubelet_mib"], kernel_mib=floor["kernel_mib"])
        give_up(
            ctx,
            f"`press` cannot safely leave only {target_mib} MiB on this node: {available.describe()}. "
            f"Raise `available` and the eviction threshold by {available.suggest_mib() - target_mib}Mi or more.",
        )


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
        pods = ctx.list_pods()
        summary = ctx.host.run(Command(argv=argv, repeatable=True)).stdout
        usage_bytes = json.loads(summary).get("pods", {})
        lagging = []
        for name in ctx.experiment.pods:
            reported_bytes = usage_bytes.get(ctx.experiment.qualify(name)) or 0
            reported_mib = reported_bytes // MIB
            expected_mib = ctx.experiment.cases[name].allocated_mib
            if read_status(pods.get(name)).is_running and reported_mib < expected_mib:
                lagging.append(f"{name} uses {reported_mib} of {expected_mib} MiB")
        return not lagging, ", ".join(lagging)

    poll(
        ctx,
        "the kubelet to report the memory usage of the pods",
        probe,
        Deadline.after(STATISTICS_TIMEOUT_S),
        interval_s=2.0,
    )
