"""Collect what containers see from inside: Downward API variables, memory volumes and the outcome of file writes.

node-scripts/pod_inside.py reads these values. It runs only if a pod has such values, and only then is its hash stored
with the result.
"""

import json
from collections.abc import Iterable, Sequence

from lab.core.model import JSON, UsageError
from lab.experiment.loads import find_write_error
from lab.experiment.model import Experiment
from lab.nodes.host import Deadline
from lab.parsers import inside
from lab.parsers.pods import ListedPod, parse_pod_list
from lab.stages.common.collecting.context import StageContext, poll

SCRIPT = "pod_inside.py"


def select_scripts(experiment: Experiment, pods: Iterable[str]) -> tuple[str, ...]:
    """Return ``("pod_inside.py",)`` if the lab must look inside a container of these pods, or else ``()``.

    It must do so to read Downward API variables, memory-backed emptyDir volumes or the outcome of file writes.
    """
    for name in pods:
        if inside.has_values(experiment.render_spec(name)):
            return (SCRIPT,)
    return ()


def validate_writes(experiment: Experiment) -> None:
    """Raise UsageError if ``write_mib`` in cases.toml tells a container to write to a path that it cannot write to."""
    for name in experiment.pods:
        case = experiment.cases[name]
        for container in case.containers:
            load = case.get_load(container)
            if not load.write_mib:
                continue
            path = load.write_path
            spec = experiment.render_spec(name)
            if error := find_write_error(path, container, case.spec or spec, spec):
                raise UsageError(f"cases.{name}: write_mib: container {container} cannot write to {path}: {error}")


def save(ctx: StageContext, pod_list: str, prefix: str = "") -> None:
    """Read and save what containers see from inside, such as Downward API variables. ``pod_list`` is a JSON PodList."""
    pods = [pod for pod in parse_pod_list(pod_list) if pod.is_measured and inside.has_values(pod.spec)]
    if pods:
        ctx.save(prefix + inside.INSIDE_FILE, _read(ctx, pods))


def wait_for_writes(ctx: StageContext, deadline_s: float) -> None:
    """Wait until every container with ``write_mib`` in cases.toml has written its file, or is not running."""

    def probe() -> tuple[bool, str]:
        listed = parse_pod_list(ctx.kubectl.get_text("pods", "-A"))
        pods = [pod for pod in listed if inside.list_writers(pod.spec)]
        records = inside.parse_inside(_read(ctx, pods))
        pending = []
        for pod in pods:
            for container in pod.containers:
                result = inside.read_write(pod, container, records)
                if result and container.status.is_running and result.value != "done":
                    pending.append(f"{pod.name}/{container.name}")
        pending += [pod.name for pod in pods if _has_stale_phase(pod)]
        return not pending, f"still writing: {', '.join(pending)}"

    if any(load.write_mib for load in ctx.experiment.list_loads()):
        poll(ctx, "the containers to finish writing", probe, Deadline.after(deadline_s), interval_s=1.0)


def _has_stale_phase(pod: ListedPod) -> bool:
    """Return whether a pod that never restarts is still in phase Running although all its containers have exited.

    The phase changes only once the sandbox has stopped.
    """
    statuses = [container.status for container in pod.containers]
    has_ended = all(status.last_termination.reason and not status.is_running for status in statuses)
    return has_ended and pod.status.phase == "Running" and pod.spec.get("restartPolicy") == "Never"


def _read(ctx: StageContext, pods: Sequence[ListedPod]) -> str:
    request = [_build_request(pod) for pod in pods]
    return ctx.script(SCRIPT, json.dumps(request), repeatable=True).stdout


def _build_request(pod: ListedPod) -> JSON:
    """Return the request that tells pod_inside.py which environment variables and memory volumes to read in a pod."""
    containers = []
    for container in pod.containers:
        if container.status.is_running and container.status.id:
            variables = inside.list_variables(pod.spec)[container.name]
            containers.append({"name": container.name, "id": container.status.id, "variables": variables})
    return {
        "name": pod.name,
        "uid": pod.uid,
        "volumes": inside.list_memory_volumes(pod.spec),
        "containers": containers,
    }
