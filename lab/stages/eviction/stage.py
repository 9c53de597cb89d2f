"""The eviction stage: record the order in which the kubelet evicts pods under memory pressure.

The *hog*, a process outside all pods, allocates memory until the node is below the eviction threshold. The order and
the times of the evictions come from the kubelet's log. The order is compared with *ranking models*: candidate rules
such as "by QoS class" or "by usage minus request".
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import JSON, NodeError, NodeFault, Raw, UsageError
from lab.experiment.model import Experiment
from lab.experiment.schema import NAMESPACE, to_tuple
from lab.kubernetes.contract import ARTICLE_THRESHOLD, KUBELET_VERBOSITY, PRESSURE_TRANSITION_S
from lab.manifest.workloads import get_mapping
from lab.nodes import page_cache
from lab.parsers.pods import find_critical_pods, parse_lab_pods
from lab.rules.quantities import parse_memory_bytes
from lab.stages import by_name
from lab.stages.common.collecting import displacement
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.collecting.shelter import shelter
from lab.stages.common.contract import Options, Setup, Stage
from lab.stages.common.pod_use import Addition, PodUse
from lab.stages.eviction import headroom, hog, planned, working_sets
from lab.stages.eviction.headroom import Headroom
from lab.stages.eviction.observation import Evictions, explain_missing, parse
from lab.stages.eviction.planned import CRITICAL_CLASSES, compute_usage_mib
from lab.stages.eviction.repetition import LEAST_DISTANCE_MIB, shorten_names
from lab.stages.eviction.report import notes, remarks, tables
from lab.stages.eviction.threshold import (
    EVICTION_STAGES,
    SIGNAL,
    Threshold,
    build_kubelet_settings,
    compute_reserved_mib,
    select_threshold,
)
from lab.stages.eviction.values import RECORD

FAST_STATISTICS = ("--housekeeping-interval=3s",)
"""The kubelet flags that make cAdvisor sample the pods' working sets more often than every 10 to 20 seconds.

This saves time, because the stage waits for two samples of each pod. The flags do not affect the eviction manager,
which has its own interval and reads the node's memory on demand.
"""
SYSTEM_USAGE_MIB = 300
"""The memory that a local node needs without pods: 230 MiB as measured, plus the kernel's reserves."""
LARGEST_NODE_MIB = 1 << 20
"""The memory size (1 TiB) that the lab assumes for a remote node that does not exist yet.

The lab needs a size to convert an eviction threshold such as ``5%`` to MiB, and refuses a threshold that is too low. A
huge size avoids a false refusal. The threshold is checked again once the real size is known.
"""
HELPER_PODS = ("critical", "probe")


def validate(stage: str, setup: Setup) -> None:
    """Raise UsageError if the eviction stage cannot run with these pods, this node or this eviction threshold.

    Also raise it if CLAIM.md tests how the kubelet ranks pods, but chance would decide their order. For example, two
    pods might both use 50 MiB more than they request.
    """
    experiment = setup.experiment
    names = select_pods(stage, experiment)
    if not names:
        raise UsageError(f"the {stage} stage has no pods: list them as `pods` under [stages.{stage}] in cases.toml")
    specs = {name: experiment.render_spec(name) for name in names}
    usage_mib = {name: compute_usage_mib(experiment, name) for name in names}
    for name, spec in specs.items():
        _check_limits(experiment, name, spec)
    threshold = _find_threshold(experiment, setup.node.memory_mib if setup.node else LARGEST_NODE_MIB)
    if reason := threshold.explain_unreachable():
        raise UsageError(reason)
    if setup.node:
        _check_node_size(experiment, setup.node.memory_mib, threshold, sum(usage_mib.values()))
    _check_ranks(stage, setup, names)


def _check_limits(experiment: Experiment, name: str, spec: JSON) -> None:
    """Raise UsageError if the memory that a pod or one of its containers will allocate reaches its memory limit."""
    case = experiment.cases[name]
    first, *others = spec["containers"]
    allocations = [(spec, compute_usage_mib(experiment, name)), (first, case.memory_mib)]
    sidecars = [
        container for container in spec.get("initContainers", ()) if container["name"] in case.running_containers
    ]
    for container in (*others, *sidecars):
        load = case.get_load(container["name"])
        allocations.append((container, load.memory_mib))
    for owner, allocated_mib in allocations:
        limit = owner.get("resources", {}).get("limits", {}).get("memory")
        if not allocated_mib or limit is None:
            continue
        if parse_memory_bytes(str(limit)) <= allocated_mib * MIB:
            raise UsageError(f"pod {name} cannot allocate {allocated_mib} MiB of memory: its limit is {limit}")


def _find_threshold(experiment: Experiment, capacity_mib: int) -> Threshold:
    return select_threshold(build_kubelet_settings(experiment, EVICTION_STAGES), capacity_mib)


def describe_unmet(stage: str, experiment: Experiment) -> list[str]:
    """Return warnings about settings in cases.toml that may not work as intended in an eviction stage.

    A short ``lives_s`` (a container's lifetime) can end the container before its eviction. ``evictionSoft`` has no
    effect if the stage also pushes the available memory below ``evictionHard``.
    """
    lines = []
    for name in select_pods(stage, experiment):
        if 0 < experiment.cases[name].lives_s < estimate(stage, experiment):
            lines.append(f"cases.{name}.lives_s can end the container before the {stage} stage evicts it")
    if SIGNAL not in get_mapping(experiment.kubelet, "evictionSoft"):
        return lines
    capacity_mib = experiment.node.memory_mib
    settings = build_kubelet_settings(experiment, EVICTION_STAGES)
    hard = select_threshold(settings | {"evictionSoft": {}}, capacity_mib)
    if hard.mib > min(params(Options())["target_mib"], _find_threshold(experiment, capacity_mib).target_mib):
        lines.append(f"kubelet.evictionSoft does not decide the {stage} stage, which also crosses evictionHard")
    return lines


def _check_node_size(experiment: Experiment, node_mib: int, threshold: Threshold, pods_mib: int) -> None:
    system_mib = max(SYSTEM_USAGE_MIB, compute_reserved_mib(experiment.kubelet))
    needed_mib = threshold.mib + pods_mib + system_mib
    if node_mib < needed_mib:
        raise UsageError(
            f"the pods use {pods_mib} MiB, the system uses or reserves {system_mib} MiB, and the kubelet evicts below "
            f"{threshold.mib} MiB available: the node needs at least {needed_mib} MiB "
            f"(`[node] memory_mib` in cases.toml), or a lower {threshold.setting}"
        )


def _check_ranks(stage: str, setup: Setup, names: Sequence[str]) -> None:
    """Raise UsageError if CLAIM.md tests how the kubelet ranks pods, but there are too few, or some of them tie."""
    if not planned.reads_models(setup.expressions):
        return
    specs = planned.render_evictable(setup.experiment, names)
    if len(specs) < 2:
        raise UsageError("a claim reads `models`, which needs two or more pods without a system priority class")
    # Only the API server can confirm a priority, which decides between pods that would otherwise tie.
    if any(spec.get("priorityClassName") for spec in specs.values()):
        return
    for cell in setup.cells:
        if pods := planned.list_pods(setup.experiment, names, cell):
            planned.check_ties(stage, setup.experiment, pods)


def select_pods(stage: str, experiment: Experiment) -> tuple[str, ...]:
    """Return the names of the pods that an eviction stage evicts, from the stage's ``pods`` key in cases.toml.

    Without that key, ``eviction`` takes the pods that allocate memory, or all pods if none does. For
    ``eviction-priority``, the result is then empty.
    """
    default: tuple[str, ...] = ()
    if stage == "eviction":
        allocating = tuple(name for name in experiment.pods if experiment.cases[name].allocated_mib)
        default = allocating or experiment.pods
    return to_tuple(experiment.get_settings(stage).pods, default)


def manifests(stage: str, experiment: Experiment) -> dict[str, str]:
    """Return the YAML of the stage's pods and objects, the lab's helper pods and the namespace, by name."""
    return experiment.render_stage(stage, *select_pods(stage, experiment), *HELPER_PODS, "namespace")


def collect(stage: str, ctx: StageContext) -> None:
    """Fill the node's memory until the kubelet has evicted all pods that are not critical, and save its logs.

    This is done once per repetition.
    """
    with shelter(ctx, stage) as sheltered:
        _run_repetitions(stage, sheltered)


def _run_repetitions(stage: str, ctx: StageContext) -> None:
    probe_namespace = ctx.experiment.cases["probe"].namespace
    cases = select_pods(stage, ctx.experiment)
    count = int(ctx.params["repetitions"])
    plan = {"repetitions": count, "cases": cases, "params": dict(ctx.params)}
    ctx.save("plan.json", json.dumps(plan) + "\n")
    ctx.apply_objects(by_name[stage])
    room = None
    for number in range(1, count + 1):
        _report(ctx, number, "resetting the node", 0.0)
        with displacement.prevent(ctx.cluster, ctx.experiment):
            _reset_node(ctx)
            if number == 1:
                # This comes first, because a node that is too small may never leave memory pressure.
                pods_mib = sum(compute_usage_mib(ctx.experiment, name) for name in cases)
                room = headroom.check(ctx, pods_mib)
            threshold = _require_threshold(ctx, room)
            ctx.wait_healthy()
            ctx.save(f"{number}-node-recovered.json", ctx.get_node_json())
            ctx.ensure_critical()
            _report(ctx, number, "starting pods", 0.1)
            with _explain_evictions(ctx, number, room):
                # The probe is BestEffort, so it starts only if the kubelet no longer reports memory pressure.
                started = ctx.ensure_pods(["probe", *cases])
            ctx.save(f"{number}-probe.json", ctx.kubectl.get_text("pod", "probe", "-n", probe_namespace))
            probe = started.pop("probe")
            ctx.kill_pods([probe.name], probe_namespace)
            with _explain_evictions(ctx, number, room):
                sizes_mib = {name: compute_usage_mib(ctx.experiment, name) for name in started}
                working_sets.wait(ctx, started, sizes_mib, number)
            ctx.wait_deleted(["probe"], probe_namespace)
            pod_list = _save_state_before(ctx, number, room)
        _report(ctx, number, "memory pressure", 0.35)
        hog.press(ctx, started, find_critical_pods(pod_list), threshold, number)


def _require_threshold(ctx: StageContext, room: Headroom | None) -> Threshold:
    """Return the node's eviction threshold. Raise NodeError if it is so low that the OOM killer could act first."""
    capacity_mib = room.capacity_mib if room else int(ctx.cluster.node.facts["memory_mib"])
    threshold = _find_threshold(ctx.experiment, capacity_mib)
    if reason := threshold.explain_unreachable():
        hog.give_up(ctx, reason)
    return threshold


def _report(ctx: StageContext, number: int, activity: str, done: float) -> None:
    count = int(ctx.params["repetitions"])
    ctx.status(f"repetition {number} of {count}, {activity}", (number - 1 + done) / count)


def _reset_node(ctx: StageContext) -> None:
    """Delete the pods, drop the page cache and restart the kubelet, so that the memory pressure ends at once.

    Without the restart, the kubelet would report MemoryPressure until ``evictionPressureTransitionPeriod`` has passed.
    """
    ctx.delete_pods(list(ctx.list_pods()))
    if error := page_cache.drop(ctx.host):
        ctx.progress(f"cannot drop the page cache: {error}")
    ctx.cluster.restart_kubelet(FAST_STATISTICS)


@contextmanager
def _explain_evictions(ctx: StageContext, number: int, room: Headroom | None) -> Iterator[None]:
    """Wrap the start of the pods, so that a failure caused by an unintended eviction is reported as such.

    If the ``with`` block raises NodeError and the kubelet has already evicted a pod, raise an error about that eviction
    instead.
    """
    try:
        yield
    except NodeFault:
        raise
    except NodeError:
        _save_state_before(ctx, number, room)
        raise


def _save_state_before(ctx: StageContext, number: int, room: Headroom | None) -> str:
    """Save the Pod and Node objects before the memory pressure begins, and return the JSON of the PodList.

    Raise NodeError if a pod has already been evicted.
    """
    text = ctx.kubectl.get_text("pods", "-A")
    ctx.save(f"{number}-pods-before.json", text)
    ctx.save(f"{number}-node-before.json", ctx.get_node_json())
    headroom.check_not_evicted(parse_lab_pods(text), ctx.cluster.node, room)
    return text


def params(options: Options) -> dict[str, Any]:
    """Return the stage's parameters, such as the number of repetitions and the memory to leave available.

    The key ``threshold`` always has the article's eviction threshold, even if the user overrides it. An override is
    stored separately, with the kubelet settings.
    """
    return {
        "threshold": ARTICLE_THRESHOLD,
        "pressure_transition_s": PRESSURE_TRANSITION_S,
        "kubelet_verbosity": KUBELET_VERBOSITY,
        "repetitions": 1 if options.quick else options.reps,
        "target_mib": 1000,
        "floor_mib": 500,
        "tolerance_mib": 6,
        "least_distance_mib": LEAST_DISTANCE_MIB,
        "working_set_deadline_s": 180,
        "deadline_s": 240,
        "hold_s": 12,
    }


def estimate(stage: str, experiment: Experiment) -> float:
    threshold = _find_threshold(experiment, experiment.node.memory_mib)
    return 50.0 + threshold.grace_s + (9.0 + threshold.pod_grace_s) * len(select_pods(stage, experiment))


def _plan_hog(stage: str, experiment: Experiment) -> list[Addition]:
    names = select_pods(stage, experiment)
    short_names = shorten_names(names)
    specs = {short_names[f"{NAMESPACE}/{name}"]: experiment.render_spec(name) for name in names}
    evictable = [name for name, spec in specs.items() if spec.get("priorityClassName") not in CRITICAL_CLASSES]
    return [Addition(decision=hog.DECISION, pods=evictable, evictions=len(evictable))]


def _read_hog(raw: Raw, evictions: Evictions) -> list[Addition]:
    """The hog has taken nothing back before the first eviction."""
    return [Addition(decision=hog.DECISION, pods=order[1:], evictions=len(order)) for order in evictions.orders or ()]


def _declare(stage: str, title: str, choose_params: Callable[[Options], dict[str, Any]]) -> Stage[Evictions]:
    return Stage(
        name=stage,
        fits_one_core=True,
        title=title,
        version=3,
        scripts=("labnode.py", "working_set.py", "hog.py", "oci_image.py", "pause.py", "node_facts.sh"),
        pods=partial(select_pods, stage),
        use=PodUse(
            settings=("pods", "objects"),
            needs_running_pods=True,
            describe_unmet=partial(describe_unmet, stage),
            companions=lambda experiment: HELPER_PODS,
            name_pods=lambda experiment: shorten_names(select_pods(stage, experiment)).values(),
            read_pods=lambda raw, view: shorten_names(json.loads(raw["plan.json"])["cases"]).values(),
            plan_additions=partial(_plan_hog, stage),
            read_additions=_read_hog,
        ),
        manifests=partial(manifests, stage),
        params=choose_params,
        seconds=lambda experiment, options: estimate(stage, experiment) * choose_params(options)["repetitions"],
        validate=partial(validate, stage),
        collect=partial(collect, stage),
        parse=parse,
        record=RECORD,
        tables=tables,
        notes=notes,
        remarks=remarks,
        explain_missing=explain_missing,
        is_final=lambda evictions: evictions.is_valid and not any(entry.problems for entry in evictions.repetitions),
    )


STAGE = _declare("eviction", "Eviction order under memory pressure", params)
PRIORITY_STAGE = _declare(
    "eviction-priority",
    "Eviction order with one pod of lower priority",
    lambda options: {**params(options), "repetitions": 1},
)
