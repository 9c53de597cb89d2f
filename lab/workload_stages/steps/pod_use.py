"""The pods that the steps create, and those whose survival the hog decides."""

import json
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Any

from lab.core.model import JSON, Raw
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE, to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.parsers.pods import parse_pod_list
from lab.stages.common.pod_use import Addition, PodUse
from lab.stages.eviction import hog
from lab.workload_stages.pod_history.timeline import NO_POD, Kind, strip_namespace
from lab.workload_stages.steps.absences import find_absences
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.states import follow_pods
from lab.workload_stages.steps.waits import SECONDS

EVICTIONS = re.compile(r"evict(?:ed|ing) (\d+)")
SNAPSHOT = re.compile(r"\d+-pods\.json")
PRESS = Decision(
    values=frozenset({"step.len(evicted)"}),
    action=hog.DECISION.action,
    remedy='to see which pods survive a shortage, add once = true to `press`, with until = "60 s"',
)
PRESSED_PODS = replace(PRESS, values=values.SURVIVAL)
EARLY_END = Decision(
    values=PRESS.values | values.SURVIVAL,
    action="ends the `press` step while the kubelet may still be evicting",
    remedy='to see which pods survive the shortage, give the step until = "60 s"',
)


def list_applied(steps: Sequence[JSON]) -> list[str]:
    """Return the cases that steps apply, each once and in order."""
    names: list[str] = []
    for step in steps:
        names += to_tuple(step.get("apply"))
    return list(dict.fromkeys(names))


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    applied = list_applied(experiment.step_tables)
    return tuple(name for name, case in experiment.cases.items() if name in applied and case.is_pod)


def _list_node_words(steps: Sequence[JSON]) -> list[str]:
    """A command on the node can create pods, also static ones, but has to name them."""
    commands = [step["exec"]["command"] for step in steps if get_mapping(step, "exec").get("node")]
    words = re.findall(r"[a-z0-9][-a-z0-9]*", str(commands))
    return [*words, *(f"{word}-{NODE}" for word in words)]


def _index_cases(experiment: Experiment) -> dict[str, str]:
    cases = {}
    for name in list_applied(experiment.step_tables):
        case = experiment.cases.get(name)
        if case and not case.objects:
            pod = f"{case.name}-{NODE}" if case.static else case.name
            cases[pod] = name
    return cases


def _spell_pod(experiment: Experiment, text: str, list_name: str) -> str | None:
    """These lists have the namespace of a pod to which cases.toml gives one, as the kubelet's log does.

    ``evicted`` and ``killed`` also come from that log, but a claim that lacks the namespace is right unless they have
    the pod. Only the record can tell that.
    """
    parts = text.split("/")
    if parts[-1] in _list_node_words(experiment.step_tables) or (text, list_name) == (NO_POD, "killed"):
        return text
    cases = _index_cases(experiment)
    name = next((part for part in reversed(parts) if part in cases), None)
    if name is None:
        return None
    namespace = experiment.render_metadata(cases[name]).get("namespace", "default")
    logged = strip_namespace(f"{namespace}/{name}")
    return logged if list_name == "ranked" or (list_name in ("evicted", "killed") and text != name) else name


def _read_pods(raw: Raw, view: Mapping[str, Any]) -> list[str]:
    """A pod that the API server has rejected is in no snapshot."""
    steps = _read_steps(raw)
    names = [*list_applied(steps), *_list_node_words(steps), NO_POD]
    for step in view["steps"].values():
        names += get_mapping(step, "pods")
        names += [pod.rpartition("/")[2] for pod in step.get("ranked") or ()]
    return names


def _read_containers(raw: Raw) -> list[str]:
    """Return ``POD/CONTAINER`` for every container in a snapshot, with the namespace if it is not measured."""
    entries = [NO_POD]
    for file in filter(SNAPSHOT.fullmatch, raw):
        for pod in parse_pod_list(raw[file]):
            name = pod.name if pod.is_measured else f"{pod.namespace}/{pod.name}"
            containers = [*list_containers(pod.spec), *list_mappings(pod.spec, "ephemeralContainers")]
            entries += [f"{name}/{container['name']}" for container in containers]
    return list(dict.fromkeys(entries))


def _read_steps(raw: Raw) -> list[JSON]:
    return list(json.loads(raw["plan.json"])["steps"])


def _list_hogs(steps: Sequence[JSON], pods: Collection[str]) -> list[Addition]:
    additions = []
    for position, step in enumerate(steps):
        press = get_mapping(step, "press")
        if not press or press.get("once"):
            continue
        running = [name for name in list_applied(steps[:position]) if name in pods]
        awaited = EVICTIONS.fullmatch(step.get("until", ""))
        evictions = int(awaited[1]) if awaited else 0
        later = list(takewhile(lambda other: not other.get("press"), steps[position + 1 :]))
        names = [other["name"] for other in (step, *later)]
        additions.append(Addition(decision=PRESS, pods=pods, steps=names, evictions=evictions))
        if evictions == 1:
            # The hog has taken nothing back when this step ends.
            names = [] if later and later[0].get("release") else names[1:]
        if names:
            additions.append(Addition(decision=PRESSED_PODS, pods=running, steps=names, needs_node=True))
    return additions


def _list_early_ends(steps: Sequence[JSON], pods: Collection[str]) -> list[Addition]:
    """One allocation can cost several pods, which the kubelet evicts seconds apart. Only a time can outlast that."""
    names = []
    for step in steps:
        until = step.get("until", "settled")
        if get_mapping(step, "press").get("once") and not SECONDS.fullmatch(until):
            names.append(step["name"])
    return [Addition(decision=EARLY_END, pods=pods, steps=names, needs_node=True)] if names else []


def _plan_hogs(experiment: Experiment) -> list[Addition]:
    steps = experiment.step_tables
    return _list_hogs(steps, experiment.pods) + _list_early_ends(steps, experiment.pods)


def _read_hogs(raw: Raw, results: StepResults) -> list[Addition]:
    steps = _read_steps(raw)
    snapshots = [step.snapshot for step in results.steps.values() if step.snapshot]
    pods = {name for snapshot in snapshots for name in snapshot.pods}
    evicted = [event.pod for snapshot in snapshots for event in snapshot.select(Kind.EVICTING)]
    # A longer step would not bring back an evicted pod.
    additions = _list_early_ends(steps, pods - set(evicted))
    # The hog has taken nothing back before the first eviction.
    if evicted:
        additions += _list_hogs(steps, pods - {evicted[0]})
    return additions


USE = PodUse(
    pod_list="the `apply` of a step",
    name_pods=_index_cases,
    spell_pod=_spell_pod,
    read_pods=_read_pods,
    read_containers=_read_containers,
    read_absences=lambda raw, results: find_absences(raw, _read_steps(raw), results),
    plan_additions=_plan_hogs,
    read_additions=_read_hogs,
    read_states=lambda raw, results: follow_pods(raw, _read_steps(raw), results),
)
