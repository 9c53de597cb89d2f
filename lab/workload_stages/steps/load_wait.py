"""Wait for the ``memory_mib`` and ``file_mib`` loads that a step has started. Their pods are ready long before."""

import json
from collections.abc import Mapping

from lab.core.model import WaitTimeout
from lab.experiment.loads import build_command
from lab.experiment.model import Experiment
from lab.experiment.schema import Load, to_tuple
from lab.manifest.workloads import list_containers
from lab.nodes.host import Deadline
from lab.parsers.lines import filter_by_kind, parse_records
from lab.parsers.pods import ListedPod, parse_lab_pods
from lab.stages.common.collecting.context import StageContext, poll
from lab.workload_stages.steps.waits import SETTLED, awaits_victim

SCRIPT = "pod_loads.py"

type Loads = Mapping[tuple[str, str], Load]
"""By the names of the pod and the container."""


def select_loads(experiment: Experiment, number: int) -> Loads:
    """Return the loads for which the step with this number waits.

    If the next step waits for a kill, an eviction or a restart, that has to happen in it, so this one waits for none.
    """
    step, *later = experiment.steps[number - 1 :]
    next_conditions = filter(None, (later[0].wait, later[0].after)) if later else ()
    if step.until != SETTLED or any(map(awaits_victim, next_conditions)):
        return {}
    loads: dict[tuple[str, str], Load] = {}
    for name in to_tuple(step.apply):
        if name in experiment.pods:
            loads |= _list_memory_loads(experiment, name)
    return loads


def _list_memory_loads(experiment: Experiment, case: str) -> Loads:
    """Go by the commands: a template may have its own, and an init container, which has another, ends by itself."""
    loads = {}
    for load in experiment.cases[case].list_loads():
        if load.memory_mib or load.file_mib:
            for container in list_containers(experiment.render_spec(case)):
                if container.get("command") == build_command(load):
                    loads[experiment.name_pod(case), container["name"]] = load
    return loads


def select_scripts(experiment: Experiment) -> tuple[str, ...]:
    """Return the node script if a step waits for a load."""
    numbers = range(1, len(experiment.steps) + 1)
    return (SCRIPT,) if any(select_loads(experiment, number) for number in numbers) else ()


def wait_for_loads(ctx: StageContext, loads: Loads, deadline: Deadline) -> list[str]:
    """Wait until each load is over, and return those that are not at the deadline, such as ``web/app``."""
    unfinished: list[str] = []

    def probe() -> tuple[bool, str]:
        pods = parse_lab_pods(ctx.kubectl.get_text("pods", "-A"))
        unfinished[:] = _list_unfinished(ctx, loads, pods)
        # The kubelet sets the phase of a killed pod seconds after the state of its container.
        loaded = [pods[name] for name, _ in loads if name in pods]
        is_phase_outdated = any(pod.status.is_phase_outdated(pod.spec) for pod in loaded)
        return not unfinished and not is_phase_outdated, f"unfinished: {', '.join(unfinished)}"

    try:
        poll(ctx, "the loads to take their memory", probe, deadline, interval_s=1.0)
    except WaitTimeout:
        if deadline.remaining_s():
            raise
    return unfinished


def _list_unfinished(ctx: StageContext, loads: Loads, pods: Mapping[str, ListedPod]) -> list[str]:
    """Ask the node about the containers that run for the first time. Any other has not started, or has ended."""
    names = {}
    request = []
    for (pod, container), load in loads.items():
        status = pods[pod].status.containers.get(container) if pod in pods else None
        if status and status.is_running and not status.terminations:
            names[status.id] = f"{pod}/{container}"
            request.append({"uid": pods[pod].uid, "id": status.id, "busy": load.busy})
    if not request:
        return []
    output = ctx.script(SCRIPT, json.dumps(request), repeatable=True).stdout
    records = filter_by_kind(parse_records(output, "pod-loads"), "load")
    return [names[record["id"]] for record in records if not record["over"]]
