"""The watch stage: run pods with their own images, and report how their containers fare."""

from dataclasses import replace
from typing import NamedTuple

from lab.core.model import JSON, Raw, canonical_json
from lab.core.texts import printable
from lab.experiment.model import Experiment
from lab.kubernetes.node_facts import parse_node_facts
from lab.parsers.events import Probe
from lab.parsers.host_names import API_SERVER, FAILED_LOOKUP
from lab.parsers.starvation import Starvation
from lab.preparation.real_images import UNREPRESENTATIVE
from lab.rules.statuses import OOM_KILLED
from lab.stages.common.cluster_state import States, read_state
from lab.stages.common.contract import Options, Stage
from lab.stages.common.other_work.contention import summarize_load
from lab.stages.common.pod_use import PodUse
from lab.stages.common.values.notes import Note
from lab.stages.common.values.tables import UNKNOWN, Entry, Labels, Shown, Table, Tone
from lab.workload_stages.pod_history.starved_containers import find_failed_probes
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.collect import SCRIPT, collect, select_pods, select_watched, validate
from lab.workload_stages.watch.observation import Watched, WatchedContainer, WatchedPod
from lab.workload_stages.watch.parser import parse
from lab.workload_stages.watch.values import POD, POD_TITLE, RECORD
from lab.workload_stages.watch.wording import describe_outcome, format_memory

WINDOW_OVERHEAD_S = 10.0
ONLY_OWN_NAMES = "only the Services of the input resolve, and a headless one only once its pod is ready"
ONLY_LOOPBACK = "which is open on 127.0.0.1 or ::1 only, while the kubelet connects to the pod's IP address"
SLOW_START = "if it is only slow to start, add a startupProbe"


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the inputs for the stamp."""
    settings = experiment.get_settings("watch")
    pods = select_pods(experiment)
    texts = experiment.render_stage("watch", *pods)
    inputs = [pods, settings.neighbour, float(settings.duration_s), settings.sequential]
    return texts | {"[stages.watch]": canonical_json(inputs)}


def params(options: Options) -> JSON:
    return {"repetitions": 1 if options.quick else options.reps, "order": options.order}


def _configure(experiment: Experiment) -> Stage:
    """Return the stage, which needs a quiet machine if there is a busy neighbour."""
    return replace(STAGE, quiet=bool(experiment.get_settings("watch").neighbour))


def estimate(experiment: Experiment, options: Options) -> float:
    settings = experiment.get_settings("watch")
    windows = len(select_watched(experiment)) if settings.sequential else 1
    repetition_s = windows * (settings.duration_s + WINDOW_OVERHEAD_S)
    return float(repetition_s * params(options)["repetitions"])


def list_exit_causes(container: WatchedContainer) -> list[str]:
    """Return why each instance of a container ended, as far as the timeline has them."""
    causes = []
    probe_kills = [event for event in container.events if event.kind is Kind.PROBE_KILL]
    for end in container.events:
        if end.kind is not Kind.TERMINATED:
            continue
        kinds = {event.kind for event in container.events if event.container_id == end.container_id}
        # With singleProcessOOMKill, a container outlives the kill of one of its processes.
        if Kind.OOM_KILL in kinds and end.exit_code != 0:
            causes.append("OOM kill")
        elif Kind.SIGNALLED in kinds and probe_kills:
            probes = {f"{event.probe} probe" for event in probe_kills}
            cause = " or ".join(sorted(probes))
            causes.append(f"{cause} on {container.starvation.describe_node()}" if container.starvation else cause)
        elif Kind.SIGNALLED in kinds and container.has_failed_hook:
            causes.append("postStart hook")
        else:
            causes.append("unknown" if end.exit_code is None else f"code {end.exit_code}")
    return causes


def list_remarks(pod: WatchedPod) -> list[str]:
    remarks = [pod.problem] if pod.problem else []
    if pod.container_starvation:
        remarks.insert(0, pod.container_starvation.explain())
    for name, container in pod.containers.items():
        if container.exit_code != 0 and container.message not in pod.problem:
            remarks.append(f"{name}: {container.message.strip()}")
        if container.hook_output not in container.message:
            remarks.append(f"{name}: {container.hook_output.strip()}")
        for event in container.events:
            if event.kind in (Kind.PROBE_ERROR, Kind.PROBE_FAILED):
                starvation = container.starvation or _find_passing_starvation(pod, container)
                place = f", on {starvation.describe_node()}" if starvation else ""
                remarks.append(f"{name}{place}: {event.message}")
        if container.usage.oom_kills and container.reason != OOM_KILLED:
            remarks.append(f"{name}: the kernel counted an OOM kill that the status does not show")
        if unreachable := pod.list_unreachable_ports(name):
            remarks += [f"{name} is probed on port {port}, {ONLY_LOOPBACK}" for port in unreachable]
        elif closed := pod.list_closed_ports(name):
            listening = ", ".join(map(str, pod.ports))
            remarks += [f"{name} is probed on port {port}, but the pod listened only on {listening}" for port in closed]
        elif _was_killed_while_starting(pod, container) and not container.starvation:
            remarks.append(f"{name} failed its readiness probe until its liveness probe killed it: {SLOW_START}")
        if any(map(FAILED_LOOKUP.search, container.known_lines)):
            cause = ONLY_OWN_NAMES if pod.has_services else "the node has no Services or DNS"
            remarks.append(f"{name} logged a failed name lookup: {cause}")
        if pod.has_trouble and any(map(API_SERVER.search, container.known_lines)):
            remarks.append(f"{name} logged the address of the API server, which pods with real images cannot reach")
    if pod.has_trouble and not pod.problem:
        remarks += pod.warnings
    remarks += pod.node_causes
    remarks += pod.jvm_kills
    remarks += [f"timings and log values are invalid: {reason}" for reason in pod.invalid]
    return list(map(printable, remarks))


def _find_passing_starvation(pod: WatchedPod, container: WatchedContainer) -> Starvation | None:
    """Return the evidence of a starved watch if a container has recovered from its failed probes."""
    has_recovered = container.ready and not container.has_failed and not container.has_failing_probe
    return (pod.starvation or pod.slow_start) if has_recovered else None


def _was_killed_while_starting(pod: WatchedPod, container: WatchedContainer) -> bool:
    kill = container.find(Kind.PROBE_KILL)
    was_ready = any(event.kind is Kind.READY for event in pod.events)
    failed = {event.probe for event in container.events if event.kind is Kind.PROBE_FAILED}
    was_unready = Probe.READINESS in failed
    return kill is not None and kill.probe is Probe.LIVENESS and was_unready and not was_ready


HEALTHY = {"ready": "true", "restarts": "0", "reason": "Completed", "exit_code": "0", "oom_kills": "0"}
"""The values that can show the failure of a container, and their text if they do not."""


class _Row(NamedTuple):
    pod: str
    owner: str
    label: str
    is_time: bool


def _collect_texts(watched: Watched) -> dict[_Row, list[str]]:
    """Return the text of every repetition. A pod has its own values only with a limit."""
    points: dict[_Row, list[str]] = {}
    for index, run in enumerate(watched.runs):
        for name, pod in run.items():
            for value in POD.list_table_values(pod):
                is_hidden = value.owner == POD_TITLE and not pod.usage.limit_mib
                if value.value is not None and not is_hidden:
                    row = _Row(name, value.owner, value.label, value.is_time)
                    texts = points.setdefault(row, [UNKNOWN] * len(watched.runs))
                    texts[index] = str(value.value)
    return points


def tables(watched: Watched, labels: Labels) -> list[Table]:
    """Return a column per container, with the values of all repetitions where they differ."""
    entries = []
    for (pod, container, name, is_time), texts in _collect_texts(watched).items():
        row = name
        if watched.is_user_mode and name in ("run_s", "throttled_periods"):
            row += " (unrepresentative)"
        text = ", ".join(texts) if len(set(texts)) > 1 else texts[0]
        column = f"{labels.get(pod, pod)}: {container}"
        is_unhealthy = name in HEALTHY and text != HEALTHY[name]
        shows_failure = is_unhealthy and _has_ever_failed(watched, pod, container)
        tone: Tone = "bad" if shows_failure else ""
        entries.append(Entry((row,), text, column, tone, is_time=is_time, shows=Shown(pod, (name,))))
    return [Table(("Value",), entries), Table.from_diagnostics(summarize_load(watched.loads))]


def _has_ever_failed(watched: Watched, pod: str, name: str) -> bool:
    repetitions = [run[pod] for run in watched.runs if pod in run]
    if any(repetition.was_evicted for repetition in repetitions):
        return True
    containers = [repetition.containers.get(name) for repetition in repetitions]
    return any(container.is_at_fault for container in containers if container)


def notes(watched: Watched, labels: Labels) -> list[Note]:
    """List the limits of the measurement and the remarks on every pod."""
    lines = []
    if watched.is_user_mode:
        lines.append(Note("", UNREPRESENTATIVE))
    for number, run in enumerate(watched.runs, start=1):
        for name, pod in run.items():
            label = labels.get(name, name)
            lines.append(Note(label, printable(describe_outcome(pod))))
            remarks = list_remarks(pod) + _list_lower_bounds(pod)
            lines += [Note(f"{label}, repetition {number}", text) for text in remarks]
    return lines


def explain_missing(watched: Watched) -> str:
    """Say why a window was invalid, or else what can leave a container without a value."""
    for run in watched.runs:
        for pod in run.values():
            if pod.invalid:
                return f"its window is invalid, as {' and '.join(pod.invalid)}"
    return "it did not occur during the watch, is only a lower bound, or differs between the repetitions"


def is_undisturbed(watched: Watched) -> bool:
    """Return whether only the pods can have left a value missing, as a container does that never ends."""
    pods = [pod for run in watched.runs for pod in run.values()]
    return not any(pod.invalid or (pod.starvation and not pod.starvation.is_crowded) for pod in pods)


def _list_lower_bounds(pod: WatchedPod) -> list[str]:
    lines = []
    for name, container in pod.containers.items():
        if container.usage.peak_mib is not None and not container.usage.is_exact:
            lines.append(f"the peak of {name} was {format_memory(container.usage)}")
    return lines


def _read_states(raw: Raw, watched: Watched) -> States:
    """Return the pods at the end of each window. The stage stores no Node, so the whole machine counts as free."""
    facts = parse_node_facts(raw["node-facts.txt"])
    allocatable = {"cpu": facts.cpus, "memory": f"{facts.memory_kib}Ki"}
    ends_s = {(name, pod.created_s): pod.end_s for run in watched.runs for name, pod in run.items()}
    containers = [item for run in watched.runs for pod in run.values() for item in pod.containers.values()]
    failed_probes = find_failed_probes([event for container in containers for event in container.events])
    states = {}
    for file in (file for file in raw if file.startswith("pods-")):
        state = read_state(raw[file], failed_probes=failed_probes)
        end_s = max((ends_s.get((name, pod.created_s), 0.0) for name, pod in state.pods.items()), default=0.0)
        states[file] = replace(state, allocatable=allocatable, time_s=end_s)
    return states


STAGE: Stage = Stage(
    name="watch",
    needs_connection=True,
    title="Containers with their own images",
    version=1,
    scripts=("labnode.py", SCRIPT, "oci_image.py", "pause.py", "node_facts.sh"),
    pods=select_pods,
    use=PodUse(name_pods=select_watched, read_states=_read_states),
    manifests=manifests,
    # Its manifests include its settings.
    settings=lambda experiment: {},
    params=params,
    seconds=estimate,
    validate=validate,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
    explain_missing=explain_missing,
    find_starvation=Watched.find_starvation,
    is_final=is_undisturbed,
    configure=_configure,
)
