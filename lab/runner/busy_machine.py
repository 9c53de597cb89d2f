"""Detect other processes that take CPU time from local nodes: before a run starts, and after a wait has timed out."""

import os
import time

from lab.nodes.contract import Node
from lab.nodes.local import load
from lab.parsers.starvation import Starvation
from lab.runner.cores import Cpus, measure_use
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages.common.other_work.contention import compute_allowance
from lab.stages.common.other_work.load_log import LoadLog
from lab.stages.common.other_work.quiet import BUDGET_S, format_budget
from lab.stages.cpu.stage import STAGE as CPU

SAMPLE_S = 1.0
AFTER_TIMEOUT_S = 5.0


def warn(plan: Plan, lab: Lab) -> None:
    """Log a warning if other processes use more CPU on this machine than a planned stage tolerates.

    CPU use is sampled for one second, and only if the nodes are local and a stage, such as ``cpu``, needs an idle
    machine.
    """
    stages = [stage for stage in plan.stages if stage.quiet]
    if not stages or not lab.provider.is_local:
        return
    stage = min(stages, key=lambda stage: stage.max_other_cores)
    vcpus = lab.experiment.node.cpus * max(1, len(plan.cpu_sets))
    allowed = compute_allowance(stage.max_other_cores, load.count_free_cores(vcpus))
    cpus = Cpus(os.sched_getaffinity(0))
    cores = measure_use([cpus], SAMPLE_S)[cpus]
    if cores <= allowed:
        return
    busiest = load.describe_busiest(load.find_busiest(SAMPLE_S))
    consequence = "Its timings will be UNKNOWN unless that work ends."
    if stage.name == CPU.name:
        consequence = f"The run waits up to {format_budget(BUDGET_S)} in all for that work to end."
    lab.log(
        f"warning: this machine is too busy for the {stage.name} stage: other work uses {cores:.1f} cores, "
        f"where {allowed:g} are allowed, and {busiest}. {consequence}"
    )


def find_starvation(node: Node) -> Starvation | None:
    """Check for five seconds whether a local node is short of CPU time. If it is, return the evidence.

    Return None if the node has enough CPU time or cannot be watched. The caller uses this to explain a timeout outside
    the stages, for example during the boot or the installation of Kubernetes.
    """
    if node.read_scheduler_times() is None:
        return None
    log = LoadLog(node)
    log.sample()
    time.sleep(AFTER_TIMEOUT_S)
    log.sample()
    return log.find_recent_starvation()
