"""Predict the stand-ins of a stage before a node boots, assuming that every pod that fits on the node runs."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from lab.claims.stand_ins.doubts import StandIns
from lab.claims.stand_ins.written import describe_written
from lab.core.formatting import MIB
from lab.core.model import JSON, ParseError
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.experiment.substitution.edited import EditedPod
from lab.experiment.substitution.pod_state import PodState
from lab.kubernetes.contract import ARTICLE_THRESHOLD, DEFAULT_THRESHOLD, PRESSURE_TRANSITION_S
from lab.manifest.workloads import get_limits, get_mapping, list_containers
from lab.rules.quantities import parse_quantity
from lab.rules.usage import compute_node_usage
from lab.stages import WORKLOAD_STAGES
from lab.stages.common.admissions import placement
from lab.stages.common.cluster_state import ClusterState, States
from lab.stages.common.contract import Stage


def plan_stand_ins(stage: Stage, experiment: Experiment, *, has_article_threshold: bool) -> StandIns:
    """Return the stand-ins that today's files give."""
    threshold = ARTICLE_THRESHOLD if has_article_threshold else DEFAULT_THRESHOLD
    return StandIns(
        pods=_edit_pods(stage, experiment),
        written=describe_written(stage, experiment, has_article_threshold=has_article_threshold),
        steps=experiment.step_tables if stage.name == "steps" else (),
        stage_additions=stage.use.plan_additions(experiment),
        read_states=lambda: _plan_states(stage, experiment, threshold),
    )


def _edit_pods(stage: Stage, experiment: Experiment) -> dict[str, EditedPod]:
    placed = placement.place(stage, experiment)
    substituted = {name: placed.substitute(name) for name in stage.pods(experiment)}
    return {name: pod.to_edited() for name, pod in substituted.items() if pod}


def _plan_states(stage: Stage, experiment: Experiment, threshold: str) -> States:
    if stage.name not in (*WORKLOAD_STAGES, "class", "kernel", "quota"):
        return {}
    memory = experiment.node.memory_mib * MIB - parse_quantity(threshold)
    allocatable = {} if stage.name == "quota" else {"cpu": experiment.node.cpus, "memory": int(memory)}
    pods = {}
    for name in stage.pods(experiment):
        # The API server will name a malformed field.
        with suppress(ParseError):
            pods[name] = _plan_pod(name, experiment, allocatable)
    state = ClusterState(
        pods=pods, allocatable=allocatable if stage.name in WORKLOAD_STAGES else {}, cpus=experiment.node.cpus
    )
    return dict(_follow_steps(experiment.step_tables, state)) if stage.name == "steps" else {"": state}


def _plan_pod(name: str, experiment: Experiment, allocatable: Mapping[str, int]) -> PodState:
    case = experiment.cases[name]
    spec = experiment.render_spec(name)
    usage = compute_node_usage(spec)
    fits = bool(allocatable) and all(usage.get(resource, 0) <= size for resource, size in allocatable.items())
    killed = set()
    for container in list_containers(spec):
        limit = get_limits(container).get("memory")
        if limit and case.get_load(container["name"]).memory_mib * MIB > parse_quantity(str(limit)):
            killed.add(container["name"])
    return PodState(
        spec=spec,
        labels=get_mapping(experiment.render_metadata(name), "labels"),
        is_on_node=fits and case.is_placed,
        exited=frozenset(killed),
        killed=frozenset(killed),
    )


def _follow_steps(steps: Sequence[JSON], everything: ClusterState) -> Iterator[tuple[str, ClusterState]]:
    pods: dict[str, PodState] = {}
    seen: set[str] = set()
    has_pressure = False
    time_s = pressed_s = 0.0
    for step in steps:
        pods = {name: replace(pod, exited_earlier=pod.exited) for name, pod in pods.items()}
        for name in everything.pods.keys() & set(to_tuple(step.get("apply"))):
            pods[name] = replace(everything.pods[name], is_recreated=name in seen)
            seen.add(name)
        is_awaited = step.get("until_gone", True)
        deleted = pods.keys() & set(to_tuple(step.get("delete")))
        for name in deleted:
            pods[name] = replace(pods[name], is_stopping=True, may_linger=not is_awaited, has_ended=is_awaited)
        has_pressure = "press" in step or (has_pressure and "release" not in step)
        time_s += _estimate_wait_s(step.get("after")) + _estimate_wait_s(step.get("wait") or step.get("until"))
        pressed_s = time_s if has_pressure else pressed_s
        is_reported = has_pressure or (bool(pressed_s) and time_s - pressed_s < PRESSURE_TRANSITION_S)
        seen_s = {"MemoryPressure": time_s} if is_reported else {}
        state = replace(everything, pods=dict(pods), has_pressure=has_pressure, time_s=time_s)
        yield str(step["name"]), replace(state, conditions=frozenset(seen_s), pressure_seen_s=seen_s)
        for name in deleted:
            del pods[name]


def _estimate_wait_s(condition: str | None) -> float:
    """A step that waits for an event is taken to outlast the transition period."""
    match (condition or "settled").split():
        case [seconds, "s"] if seconds.isdecimal():
            return float(seconds)
        case ["settled"]:
            return 1.0
    return PRESSURE_TRANSITION_S
