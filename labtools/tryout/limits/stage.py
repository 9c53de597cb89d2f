"""The variants of the watch stage that `lab try` runs: with memory samples, a shutdown, or a search for limits."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace

from msgspec import structs

from lab.core.formatting import MIB, group_pairs
from lab.core.model import JSON, CommandError
from lab.experiment.model import Experiment
from lab.experiment.substitution.real_rows import VOLUME_STATS
from lab.kubernetes.client.status import NOT_CREATED, Status
from lab.manifest.workloads import Workload, get_mapping
from lab.parsers.host_names import API_SERVER, FAILED_LOOKUP
from lab.parsers.starvation import LOAD_FILE
from lab.preparation.masks.masked_output import mask_output, mask_text
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Options, Stage
from lab.workload_stages.watch import collect as watch
from lab.workload_stages.watch import shutdown
from lab.workload_stages.watch.parser import MATCHES_FILE
from lab.workload_stages.watch.stage import STAGE as WATCH
from lab.workload_stages.watch.stage import WINDOW_OVERHEAD_S
from labtools.tryout import extension, rounds, storage
from labtools.tryout.limits.bounds import Bounds
from labtools.tryout.limits.narration import describe_round
from labtools.tryout.limits.resources import apply_changes, list_changes
from labtools.tryout.limits.search import BOUNDS_FILE, Search
from labtools.tryout.limits.state import SearchStatus
from labtools.tryout.limits.trials import Target
from labtools.tryout.rounds import POD_LEVEL

NODE_OVERHEAD_MIB = 512
"""The memory of the kubelet, containerd and the kernel, which the node does not reserve."""
TYPICAL_ROUNDS = 3
SEARCH_SCRIPT = "pod_log_search.py"


class EarlyEnd:
    """Ends a round once every container whose limit is still open has failed or terminated."""

    def __init__(self, search: Search | None) -> None:
        self._search = search
        self.has_happened = False

    def __call__(self, statuses: Mapping[str, Status]) -> bool:
        """Return whether to end the round now."""
        awaited = [(statuses[pod], container) for pod, container in self._list_open(statuses) if pod in statuses]
        has_failure = any(_has_failed(status, container) for status, container in awaited)
        self.has_happened = has_failure and all(_is_decided(status, container) for status, container in awaited)
        return self.has_happened

    def _list_open(self, statuses: Mapping[str, Status]) -> list[Target]:
        if self._search:
            return self._search.select(SearchStatus.OPEN)
        return [Target(pod, name) for pod, status in statuses.items() for name in status.containers or [POD_LEVEL]]


def _has_failed(status: Status, container: str) -> bool:
    """Return whether a container has failed, or an init container that it waits for, or for a pod any container."""
    is_initialized = status.find("Initialized").status == "True"
    for name, item in status.containers.items():
        is_relevant = container in (name, POD_LEVEL) or not is_initialized
        if is_relevant and item.last_termination.exit_code:
            return True
    return False


def _is_decided(status: Status, container: str) -> bool:
    current = status.containers.get(container, NOT_CREATED)
    return status.is_finished or bool(current.state.terminated) or _has_failed(status, container)


def collect_samples(ctx: StageContext, extend: watch.Extend | None = None) -> None:
    with rounds.sample_memory(ctx):
        watch.collect(ctx, extend=extend)
    ctx.save(storage.FILE, storage.read_log(ctx))
    # A stack trace can push the cause of a failure out of the tail of a log.
    pattern = f"{FAILED_LOOKUP.pattern}|{API_SERVER.pattern}"
    mask_output(ctx).save(MATCHES_FILE, ctx.script(SEARCH_SCRIPT, pattern, repeatable=True).stdout)


def build_extended_stage(workloads: Sequence[Workload]) -> Stage:
    """Return :data:`LIFE_STAGE` with a watch that lasts until it can answer for these workloads."""

    def collect(ctx: StageContext) -> None:
        extend = extension.Extension(workloads)
        collect_samples(ctx, extend)
        limit_s = 0 if extend.interruption else extension.LIMIT_S
        ctx.save(rounds.EXTENSION_FILE, json.dumps({"seconds": extend.seconds, "limit_s": limit_s}) + "\n")
        if extend.interruption:
            raise extend.interruption
        _collect_shutdown(ctx)

    def params(options: Options) -> JSON:
        waiting = {"extends_to_s": extension.LIMIT_S, "until": "settled", "settling_rule": extension.RULE_VERSION}
        return {**LIFE_STAGE.params(options), **waiting}

    return replace(LIFE_STAGE, collect=collect, params=params, checkpoint=rounds.EXTENSION_FILE)


def collect_life(ctx: StageContext) -> None:
    """Watch the pods once, and then delete them."""
    collect_samples(ctx)
    _collect_shutdown(ctx)


def _collect_shutdown(ctx: StageContext) -> None:
    try:
        shutdown.collect(ctx)
    except CommandError as error:
        # The answer of the watch does not depend on it.
        ctx.progress(f"warning: cannot tell how the pods shut down: {mask_text(ctx.experiment, str(error))}")


def collect_search(ctx: StageContext) -> None:
    """Watch the pods as they were written, then with other limits until the search ends."""
    raw = dict(ctx.cluster.texts)
    bounds = _read_bounds(ctx)
    ctx.save(BOUNDS_FILE, json.dumps(asdict(bounds)) + "\n")
    search = Search(bounds, _run_round(ctx, raw, None))
    _report_round(ctx, search)
    while search.needs_round:
        _delete_pods(ctx)
        search.add(_run_round(ctx, raw, search))
        _report_round(ctx, search)


def _report_round(ctx: StageContext, search: Search) -> None:
    for line in describe_round(search):
        ctx.progress(mask_text(ctx.experiment, line))


def _run_round(ctx: StageContext, raw: dict[str, str], search: Search | None) -> rounds.Round:
    """Run the next round of a search, or the first. Add its files to ``raw``, and return it."""
    number = len(search.rounds) + 1 if search else 1

    def save(name: str, text: str) -> None:
        raw[name] = text
        ctx.save(rounds.name_file(number, name), text)

    def show_status(_text: str = "", _done: float = 0) -> None:
        # Nobody knows how many rounds will follow, so the time that is left is that of this one.
        round_s = experiment.get_settings("watch").duration_s + WINDOW_OVERHEAD_S
        expected_s = TYPICAL_ROUNDS * (ctx.experiment.get_settings("watch").duration_s + WINDOW_OVERHEAD_S)
        ctx.status(f"round {number}, and maybe more", 1 - round_s / expected_s)

    experiment = _change_pods(ctx.experiment, search) if search else ctx.experiment
    round_ctx = replace(ctx, experiment=experiment, save=save, status=show_status)
    early_end = EarlyEnd(search)
    with rounds.sample_memory(round_ctx):
        if search is None:
            watch.collect(round_ctx, early_end)
        else:
            show_status()
            watch.run_window(mask_output(round_ctx), 1, experiment.pods, early_end)
    record = {"duration_s": experiment.get_settings("watch").duration_s, "was_cut": early_end.has_happened}
    save(rounds.ROUND_FILE, json.dumps(record) + "\n")
    return rounds.parse_round(raw | {LOAD_FILE: ctx.load.format()})


def _change_pods(experiment: Experiment, search: Search) -> Experiment:
    """Return the experiment of the next round. Quotas have judged the pods as they were written, and do not again."""
    cases = dict(experiment.cases)
    for name in experiment.pods:
        spec = apply_changes(cases[name].spec or {}, list_changes(search.rounds[0], search.limits, name))
        quota_namespace = cases[name].quota_namespace if name not in search.rounds[0].stored else ""
        cases[name] = structs.replace(cases[name], spec=spec, quota_namespace=quota_namespace, replicas=0)
    settings = structs.replace(experiment.get_settings("watch"), duration_s=search.duration_s)
    return replace(experiment, cases=cases, stages={**experiment.stages, "watch": settings})


def _delete_pods(ctx: StageContext) -> None:
    by_namespace = group_pairs((ctx.experiment.cases[name].namespace, name) for name in ctx.experiment.pods)
    for namespace, names in by_namespace.items():
        ctx.kubectl.request_deletion(namespace, names)
    for namespace, names in by_namespace.items():
        ctx.wait_deleted(names, namespace)
    ctx.wait_healthy()


def _read_bounds(ctx: StageContext) -> Bounds:
    allocatable = json.loads(ctx.get_node_json())["status"]["allocatable"]["memory"]
    limit_ranges = {}
    pod_level = []
    for name in ctx.experiment.pods:
        case = ctx.experiment.cases[name]
        resources = get_mapping(case.spec or {}, "resources")
        if "memory" in get_mapping(resources, "limits"):
            pod_level.append(name)
        limit_ranges[name] = _list_limit_ranges(ctx.experiment, case.namespace)
    node_mib = parse_memory_bytes(allocatable) // MIB - NODE_OVERHEAD_MIB
    return Bounds(node_mib=node_mib, limit_ranges=limit_ranges, pod_level=pod_level)


def _list_limit_ranges(experiment: Experiment, namespace: str) -> list[JSON]:
    limit_ranges = []
    for case in experiment.cases.values():
        if case.namespace == namespace:
            limit_ranges += [obj for obj in case.objects if obj["kind"] == "LimitRange"]
    return limit_ranges


SAMPLING_STAGE: Stage = replace(
    WATCH,
    scripts=(*WATCH.scripts, rounds.SCRIPT, SEARCH_SCRIPT),
    collect=collect_samples,
    params=lambda options: {**WATCH.params(options), VOLUME_STATS.id: True},
)
LIFE_STAGE: Stage = replace(
    SAMPLING_STAGE,
    collect=collect_life,
    params=lambda options: {**SAMPLING_STAGE.params(options), "shutdown": True},
)
SEARCH_STAGE: Stage = replace(
    SAMPLING_STAGE,
    collect=collect_search,
    checkpoint=rounds.ROUND_FILE,
    params=lambda options: {**SAMPLING_STAGE.params(options), "find_limit": True},
    seconds=lambda experiment, options: TYPICAL_ROUNDS * WATCH.seconds(experiment, options),
)
