"""Say what the search for one limit has found, and why."""

from collections.abc import Sequence, Set

from lab.core.formatting import format_size
from lab.rules.expected import REGULAR_CONTAINER
from lab.workload_stages.watch.expectations import Expectations
from lab.workload_stages.watch.outcome import Cause, decide
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout.limits import choice
from labtools.tryout.limits.bounds import FULL_NODE
from labtools.tryout.limits.choice import LEAST_MIB, MARGIN, NO_LIMIT, WASTE, Basis, Need, Trial, TrialOutcome
from labtools.tryout.limits.narration import describe_limit, format_limit
from labtools.tryout.limits.search import EXTENSION, Search
from labtools.tryout.limits.state import LimitSearch, SearchStatus
from labtools.tryout.limits.trials import Target, is_meant_to_complete, read_mib
from labtools.tryout.memory import has_pressure_counters
from labtools.tryout.rounds import POD_LEVEL, Round
from labtools.tryout.traffic import Traffic

LOAD_EXAMPLE = "examples/server-under-load.yaml"
_NOT_ABOUT_MEMORY = (Cause.DEADLINE, Cause.NEAR_DEADLINE, Cause.KEPT_RUNNING, Cause.UNCLEAR_PROBE, Cause.STARVED)
_BASES = {
    Basis.PEAK: "its peak of {size}",
    Basis.SHARED_MEMORY: "the {size} that it will use when its shared memory is full",
    Basis.CACHED_PEAK: "its peak of {size} with the page cache",
    Basis.LIMIT: "{limit}, the lowest limit that it survived",
}


def describe_found(search: Search, target: Target, expected: Expectations) -> tuple[str, list[str]]:
    """Return what a container has survived and why it gets that limit, and the sentences that qualify this."""
    item = search.targets[target]
    last = choice.list_survivors(item.trials)[-1]
    outcome = "completed" if last.has_completed else f"survived {last.duration_s:g} s"
    text = f"{outcome} with a memory limit of {format_limit(last.limit_mib)}"
    caveats = _list_caveats(search, target) + _describe_reservations(search, target, expected)
    if item.limit_mib < last.limit_mib:
        margin = _describe_margin(last.limit_mib, choice.find_need(item.trials))
        return f"{text}. {margin} That limit grew by as much as those of its containers.", caveats
    if item.limit_mib == item.trials[0].limit_mib:
        return _describe_as_written(search, target, f"{text}, as written.", caveats)
    need = choice.find_need(item.trials)
    sentences = [f"{text}.", _describe_margin(last.limit_mib, need)]
    floor = choice.find_floor(item.trials)
    if floor and need.basis is not Basis.PEAK:
        sentences.append(f"It {_describe_failure(floor)}.")
    if last.limit_mib >= WASTE * need.size_mib:
        sentences += _explain_minimum(search, target, last.limit_mib)
    if item.obstacle and last.limit_mib < need.size_mib * (1 + MARGIN):
        caveats.insert(
            0, f"The margin is below {MARGIN * 100:g} % because {item.obstacle.reason}: {item.obstacle.remedy}."
        )
    return " ".join(sentences), caveats


def _describe_reservations(search: Search, target: Target, expected: Expectations) -> list[str]:
    """A container can survive its limit in a pod whose controller is not satisfied."""
    pod = _find_last_survived(search, target).pods[target.pod]
    assessment = decide(pod, expected)
    if assessment.reservations or any(item.cause in _NOT_ABOUT_MEMORY for item in assessment.indications):
        return [f"The outcome of its pod: {describe_outcome(pod, assessment)}."]
    return []


def find_idle(search: Search, target: Target) -> dict[str, Traffic]:
    """Return the servers under a limit that were idle in the round that confirmed it."""
    idle = _find_last_survived(search, target).list_idle(target.pod)
    return {name: traffic for name, traffic in idle.items() if target.container in (name, POD_LEVEL)}


def _find_last_survived(search: Search, target: Target) -> Round:
    trials = search.targets[target].trials
    return search.rounds[max(index for index, trial in enumerate(trials) if trial.outcome.is_survival)]


def find_unfinished(search: Search, target: Target, jobs: Set[str]) -> list[Target]:
    """Return the containers that should complete, have not, and can make work for a target, including itself.

    This concerns the round that confirmed its limit. Before such a load ends, its peak is only a lower bound.
    ``jobs`` are the pods that their controller expects to complete. Another pod that is never restarted may be a
    server, so a container of it that listens is no load. Pods find each other only through Services.

    For example, a bare pod with ``restartPolicy: Never`` has a server on port 80 and a client that still runs. The
    client is an unfinished load, so neither container gets a limit. The server alone would not hold anything up.
    """
    if choice.list_survivors(search.targets[target].trials)[-1].has_completed:
        return []
    watch = _find_last_survived(search, target)
    reachable = watch.pods if watch.pods[target.pod].has_services else [target.pod]
    unfinished = []
    for pod in reachable:
        if pod not in jobs and not is_meant_to_complete(watch, pod):
            continue
        servers = () if pod in jobs else watch.list_listening(pod)
        for name, container in watch.pods[pod].containers.items():
            if container.kind == REGULAR_CONTAINER and not container.has_succeeded and name not in servers:
                unfinished.append(Target(pod, name))
    return unfinished


def explain_unfinished(search: Search, target: Target, unfinished: Sequence[Target]) -> str:
    """Say why a container gets no limit although it has survived one."""
    watch = _find_last_survived(search, target)
    last = choice.list_survivors(search.targets[target].trials)[-1]
    names = ", ".join("it" if load == target else load.title for load in unfinished)
    sentences = [f"{names} had not completed after {last.duration_s:g} s."]
    if last.peak_mib is not None:
        sentences.append(f"Its peak of {format_size(last.peak_mib)} is a lower bound.")
    containers = [watch.pods[load.pod].containers[load.container] for load in unfinished]
    if all(container.is_running and not container.has_failed for container in containers):
        sentences.append(f"Try --duration {last.duration_s * EXTENSION:g}.")
    return " ".join(sentences)


def describe_idle(search: Search, target: Target) -> str:
    """Say why a server gets no limit although it has survived one, and what is known."""
    trials = search.targets[target].trials
    idle = find_idle(search, target).values()
    ports = ", ".join(map(str, sorted({port for traffic in idle for port in traffic.ports})))
    sentences = [f"was idle: it listens on port {ports}, but served nothing except probes."]
    if not all(traffic.is_counted for traffic in idle):
        sentences = [f"may have been idle: it listens on port {ports}, and the lab cannot count its traffic."]
    if floor := choice.find_floor(trials):
        sentences.append(f"Even so, it {_describe_failure(floor)}.")
    last = choice.list_survivors(trials)[-1]
    usage = "Its usage was not measured" if last.peak_mib is None else f"Its peak was {format_size(last.peak_mib)}"
    bound = "" if last.peak_mib is None else ": take that as a lower bound"
    sentences.append(f"{usage} {describe_limit(last.limit_mib)}{bound}.")
    sentences.append(f"To get a limit, add a load, as in {LOAD_EXAMPLE}.")
    return " ".join(sentences)


def _describe_as_written(search: Search, target: Target, text: str, caveats: list[str]) -> tuple[str, list[str]]:
    item = search.targets[target]
    survivors = [trial for trial in choice.list_survivors(item.trials) if trial.limit_mib == item.limit_mib]
    peak_mib = max(trial.peak_mib or 0 for trial in survivors)
    final_mib = max(trial.final_mib or 0 for trial in survivors)
    if not peak_mib:
        return text, ["Its peak was not measured, so the lab cannot tell the margin.", *caveats]
    need = Need(final_mib, Basis.SHARED_MEMORY) if final_mib > peak_mib else Need(peak_mib, Basis.PEAK)
    if item.limit_mib < need.size_mib * (1 + MARGIN):
        advice = f"The lab keeps a limit that works: for {MARGIN * 100:g} %, write a higher one and search again."
        caveats = [advice, *caveats]
    elif lower_mib := choice.suggest_lower(item.limit_mib, need):
        request_mib = read_mib(search.rounds[0], target, "requests") or 0
        fields = "request and limit" if request_mib > lower_mib else "limit"
        advice = f"To test a lower one, set its memory {fields} to {format_limit(lower_mib)} and search again."
        caveats = [f"That limit is far above what it used. {advice}", *caveats]
    return f"{text} {_describe_margin(item.limit_mib, need)}", caveats


def _describe_margin(limit_mib: float, need: Need) -> str:
    margin = f"{int((limit_mib / need.size_mib - 1) * 100)} %"
    if limit_mib > 3 * need.size_mib:
        margin = f"{limit_mib - need.size_mib:.0f} MiB"
    basis = _BASES[need.basis].format(size=format_size(need.size_mib), limit=format_limit(need.size_mib))
    return f"The margin is {margin} above {basis}."


def _explain_minimum(search: Search, target: Target, limit_mib: float) -> list[str]:
    least_mib = search.compute_least(target)
    if least_mib > LEAST_MIB and limit_mib <= choice.round_up(least_mib):
        request = format_limit(read_mib(search.rounds[0], target, "requests") or 0)
        return [f"It is that large because the limit has to exceed the request of {request}."]
    if limit_mib == LEAST_MIB:
        return [f"{format_limit(LEAST_MIB)} is the lowest limit that the lab recommends."]
    return []


def _list_caveats(search: Search, target: Target) -> list[str]:
    trials = search.targets[target].trials
    caveats = []
    failures = choice.list_failures(trials)
    for number, trial in enumerate(trials, start=1):
        if trial.outcome is TrialOutcome.FAILED and trial not in failures:
            caveats.append(f"It failed in round {number}, but not again {describe_limit(trial.limit_mib)}.")
    floor = choice.find_floor(trials)
    if floor and floor.failed_with:
        caveats.append(f"That failure may have been caused by {', '.join(floor.failed_with)}, so less may be enough.")
    last = choice.list_survivors(trials)[-1]
    cached_mib = last.cached_peak_mib or 0
    has_large_cache = cached_mib > (last.peak_mib or 0) * (1 + MARGIN) and cached_mib * (1 + MARGIN) > last.limit_mib
    if has_large_cache and choice.find_need(trials).basis is not Basis.CACHED_PEAK:
        caveats.append(
            f"With the page cache it used {format_size(cached_mib)}, so it may have less room for its files."
        )
    broken = search.select(SearchStatus.AT_BOUND, SearchStatus.OTHER_PROBLEM)
    if names := [other.title for other in search.list_related(target) if other in broken]:
        caveats.append(f"It may need more once {', '.join(names)} works.")
    listening = _find_last_survived(search, target).list_listening(target.pod)
    if len(listening) > 1 and target.container in listening:
        caveats.append(f"The lab cannot tell which of {', '.join(listening)} served the pod's traffic.")
    if last.peak_mib is None and search.targets[target].limit_mib != trials[0].limit_mib:
        caveats.append("Its peak was not measured.")
    samples = [sample for watch in search.rounds for sample in watch.list_samples(*target)]
    if samples and not has_pressure_counters(samples):
        caveats.append("The kernel has no pressure counters, so the lab cannot tell whether it stalls on memory.")
    return caveats


def explain_no_limit(search: Search, target: Target) -> str:
    """Return why a container gets no limit, and what to do about it."""
    item = search.targets[target]
    if item.status is SearchStatus.OPEN:
        return f"the search has not ended after {len(item.trials)} rounds. Try it with fewer pods."
    if item.status is SearchStatus.LOWER_BOUND:
        return _describe_lower_bound(item)
    last = item.trials[-1]
    floor = choice.find_floor(item.trials)
    has_own_reason = last.outcome in (TrialOutcome.BLOCKED, TrialOutcome.STARVED)
    if has_own_reason or target.pod not in search.rounds[len(item.trials) - 1].stored:
        return f"{last.detail.rstrip('. ')}."
    if floor and floor.outcome is TrialOutcome.FAILED and not choice.list_survivors(item.trials):
        return _explain_failure(item, floor)
    assert item.obstacle is not None
    if floor is None or choice.list_survivors(item.trials):
        survived = describe_limit(choice.find_lowest_survived(item.trials) or NO_LIMIT)
        return f"it survived {survived}, but beside the other limits {item.obstacle.reason}: {item.obstacle.remedy}."
    text = f"it {_describe_failure(floor)}, and {item.obstacle.reason}: {item.obstacle.remedy}."
    if floor.outcome is TrialOutcome.THRASHED:
        return f"{text} {_describe_lowest_thrashing(item)}"
    return text


def _describe_lower_bound(item: LimitSearch) -> str:
    last = item.trials[-1]
    lowest_mib = choice.find_lowest_survived(item.trials) or last.limit_mib
    longest_s = max(trial.duration_s for trial in item.trials if trial.limit_mib == lowest_mib)
    floor = choice.find_floor(item.trials)
    least_mib = max(floor.limit_mib if floor else 0, last.peak_mib or 0)
    bound = f"It survived {longest_s:g} s {describe_limit(lowest_mib)}"
    if lowest_mib > 2 * least_mib > 0:
        bound += f", and needs more than {format_size(least_mib)}"
    bound += ": take that as a lower bound."
    advice = f"To tell a leak from growth towards a fixed size, try --duration {last.duration_s * EXTENSION:g}."
    return f"{last.detail}. {bound} {advice}"


def _explain_failure(item: LimitSearch, floor: Trial) -> str:
    """Explain a failure that no limit has cured, and that the kernel does not blame on memory."""
    failures = [trial for trial in choice.list_failures(item.trials) if trial.outcome is TrialOutcome.FAILED]
    lowest = min(failures, key=lambda trial: trial.limit_mib)
    limits = dict.fromkeys(describe_limit(trial.limit_mib) for trial in (lowest, floor))
    sentences = [f"{floor.detail.rstrip('. ')}."]
    if item.status is SearchStatus.OTHER_PROBLEM or floor.limit_mib == NO_LIMIT:
        extent = "no limit" if floor.limit_mib == NO_LIMIT else "no limit up to that"
        sentences.append(f"It failed {' and '.join(limits)}, so {extent} helps.")
        if item.obstacle and item.obstacle != FULL_NODE:
            sentences.append(f"{item.obstacle.reason}: to try more, {item.obstacle.remedy}.")
    elif item.obstacle:
        sentences.append(f"It failed {' and '.join(limits)}, and {item.obstacle.reason}.")
        sentences.append(f"To tell whether memory is the cause, {item.obstacle.remedy}.")
    if floor.failed_with:
        sentences.append(f"It may depend on {', '.join(floor.failed_with)}, which failed too.")
    if floor.is_slow:
        sentences.append(f"To tell whether it is only slow, try --duration {floor.duration_s * EXTENSION:g}.")
    return " ".join(sentences)


def _describe_lowest_thrashing(item: LimitSearch) -> str:
    failures = choice.list_failures(item.trials)
    fatal = [trial.limit_mib for trial in failures if trial.outcome is not TrialOutcome.THRASHED]
    fatal_mib = max(fatal, default=0)
    lowest_mib = min((trial.limit_mib for trial in failures if trial.limit_mib > fatal_mib), default=fatal_mib)
    return f"If it may read from disk that much, the lowest limit that it ran with is {format_limit(lowest_mib)}."


def _describe_failure(trial: Trial) -> str:
    limit = describe_limit(trial.limit_mib)
    if trial.outcome is TrialOutcome.KILLED:
        return f"was OOM-killed {limit}"
    if trial.outcome is TrialOutcome.THRASHED:
        return f"{trial.detail} {limit}"
    if trial.outcome is TrialOutcome.OUTGROWING:
        return f"{trial.detail}, which does not fit into {format_limit(trial.limit_mib)}"
    return f"failed {limit}"
