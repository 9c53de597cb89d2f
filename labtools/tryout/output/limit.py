"""`lab try --real-images --find-limit`: print the rounds of the search, and the limits that were tested."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import replace
from itertools import groupby

import yaml

from lab.core.formatting import count, format_size
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, JSON, Raw, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload, list_containers
from lab.preparation.real_images import UNREPRESENTATIVE
from lab.results.reading import Reading
from lab.rules.expected import REGULAR_CONTAINER
from lab.stages.common.admissions.records import read_admissions
from lab.terminal import console
from lab.workload_stages.pod_history.jvm_kills import LIST_CONTROLLERS
from lab.workload_stages.watch.expectations import Expectations, read_expectations
from lab.workload_stages.watch.outcome import decide
from labtools.tryout.limits.answers import (
    describe_found,
    describe_idle,
    explain_no_limit,
    explain_unfinished,
    find_idle,
    find_unfinished,
)
from labtools.tryout.limits.bounds import find_violation
from labtools.tryout.limits.choice import TrialOutcome
from labtools.tryout.limits.narration import describe_trial, format_limit
from labtools.tryout.limits.resources import list_changes, merge_memory
from labtools.tryout.limits.search import Search, is_cut_short
from labtools.tryout.limits.state import LimitSearch, SearchStatus
from labtools.tryout.limits.trials import Target
from labtools.tryout.output import advice, conditions, events, logs, quotas
from labtools.tryout.rounds import POD_LEVEL, split_raw
from labtools.why.terminal import show_caveats

OWN_LOAD = (
    "This covers only the load that the pods generate themselves, not your traffic. "
    "VPA or KRR can size a limit from days of production metrics."
)


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print the rounds of every pod, the limits of the answer, and the answer. Return an exit code."""
    reading = readings["watch"][0]
    search = Search.replay(reading.raw())
    admissions = read_admissions(reading.raw())
    for workload in workloads:
        name = make_pod_name(workload)
        console.show(f"\n{printable(titles[name])}", "bold")
        show_caveats(workload)
        last = max(len(item.trials) for item in _select_searches(search, name).values()) - 1
        pod = search.rounds[last].pods[name]
        remarks = events.list_remarks(pod) if console.is_verbose() or not decide(pod).is_plain else []
        remarks += conditions.list_remarks(workload, admissions.get(name))
        for watch in search.rounds:
            remarks += watch.pods[name].jvm_kills
        remarks += pod.node_sized_variables
        for remark in dict.fromkeys(remarks):
            console.show(printable(remark), "yellow")
        _show_rounds(search, name, reading.raw())
    quotas.show(workloads, [reading])
    jobs = {make_pod_name(workload) for workload in workloads if _read_expectations(workload).must_complete}
    _show_notes(search, titles, reading, jobs)
    for sentence in describe_partial_loads(workloads):
        console.show(printable(sentence), "yellow")
    codes = []
    for workload in workloads:
        name = make_pod_name(workload)
        console.show("")
        codes.append(_show_answer(search, name, printable(titles[name]), workload, jobs))
    return combine_exit_codes(codes)


def _read_expectations(workload: Workload) -> Expectations:
    """A search asks only what a container survives, so a pod that is never restarted may be its server."""
    return replace(read_expectations(workload), is_one_off=False)


def describe_partial_loads(workloads: Sequence[Workload]) -> list[str]:
    """Name the Jobs of which only one of several pods ran, if there is another workload that they may load."""
    sentences = []
    for workload in workloads:
        expected = read_expectations(workload)
        pods = expected.pods * expected.turns
        if expected.is_job and pods > 1 and len(workloads) > 1:
            sentences.append(
                f"Only one pod of {workload.title} ran: the limits below cover only its share of the load."
            )
    return sentences


def _show_notes(search: Search, titles: Mapping[str, str], reading: Reading, jobs: Set[str]) -> None:
    conditions.show_changes(titles, [reading])
    conditions.show_node([reading], max(watch.watched_s for watch in search.rounds))
    outcomes = {trial.outcome for item in search.targets.values() for trial in item.trials}
    if conditions.get_watched(reading).is_user_mode and TrialOutcome.FAILED in outcomes:
        console.show(UNREPRESENTATIVE, "dim")
    found = search.select(SearchStatus.FOUND)
    if any(not (find_idle(search, target) or find_unfinished(search, target, jobs)) for target in found):
        console.show(f"\n{OWN_LOAD}", "yellow")


def show_unfinished(titles: Mapping[str, str], reading: Reading, *, is_kept: bool) -> None:
    """Print the rounds of a search that was interrupted or has failed, if it has finished any."""
    raw = reading.raw()
    if not split_raw(raw):
        return
    search = Search.replay(raw)
    for name, title in titles.items():
        console.show(f"\n{printable(title)}", "bold")
        _show_rounds(search, name, raw)
    console.show(
        f"\nThe search stopped after {count(len(search.rounds), 'round')}: no limit is recommended.", "bold red"
    )
    if is_kept:
        console.show(printable(f"The raw output of these rounds is in {reading.path}."))
    else:
        console.show("To keep the raw output of a search, add --results FOLDER.")


def _select_searches(search: Search, pod: str) -> dict[str, LimitSearch]:
    return {target.container: item for target, item in search.targets.items() if target.pod == pod}


def _name_target(container: str) -> str:
    return "the pod" if container == POD_LEVEL else f"container {container}"


def _show_rounds(search: Search, pod: str, raw: Raw) -> None:
    if pod not in search.rounds[0].stored:
        return
    for container, item in _select_searches(search, pod).items():
        console.show_table([_name_target(container), "limit", "peak without cache", "outcome"], _list_rows(item))
        failures = [number for number, trial in enumerate(item.trials) if trial.outcome is TrialOutcome.FAILED]
        if failures:
            _show_logs(search, Target(pod, container), failures[-1], raw)


def _list_rows(item: LimitSearch) -> list[list[str]]:
    """Return a row for each round. Those with the same limit and outcome share one, with their highest peak."""
    numbered = [(number, trial) for number, trial in enumerate(item.trials, start=1) if not is_cut_short(trial)]
    rows = []
    for (limit_mib, outcome), group in groupby(numbered, lambda pair: (pair[1].limit_mib, describe_trial(pair[1]))):
        numbers, trials = zip(*group, strict=True)
        rounds = f"round {numbers[0]}" if len(numbers) == 1 else f"rounds {numbers[0]}-{numbers[-1]}"
        highest = max(trials, key=lambda trial: trial.peak_mib or 0)
        peak = "not measured" if highest.peak_mib is None else format_size(highest.peak_mib)
        rows.append([f"  {rounds}", format_limit(limit_mib), peak, outcome])
    return rows


def _show_logs(search: Search, target: Target, index: int, raw: Raw) -> None:
    """Print the log of a failure that the kernel does not explain."""
    for name, watched in search.rounds[index].pods[target.pod].containers.items():
        has_trouble = watched.has_failed or not (watched.ready or watched.exit_code == 0)
        if has_trouble and watched.was_created and target.container in (name, POD_LEVEL):
            logs.show({f"in container {name}, round {index + 1}": logs.select(watched, split_raw(raw)[index])})


def _show_answer(search: Search, pod: str, title: str, workload: Workload, jobs: Set[str]) -> int:
    """Print a sentence for each limit of a pod, and the YAML of those that change. Return an exit code."""
    searches = _select_searches(search, pod)
    if pod not in search.rounds[0].stored:
        console.show(printable(f"{title}: no limit was tested: {search.rounds[0].pods[pod].problem}"), "bold red")
        return EXIT_UNKNOWN
    reasons = {name: _explain_missing_limit(search, Target(pod, name), jobs) for name in searches}
    tested = [name for name, reason in reasons.items() if reason is None]
    idle = [name for name in tested if find_idle(search, Target(pod, name))]
    found = [name for name in tested if name not in idle]
    for name in idle:
        console.show(printable(f"{title}: {_name_target(name)} {describe_idle(search, Target(pod, name))}"), "yellow")
    for name in found:
        text, caveats = describe_found(search, Target(pod, name), _read_expectations(workload))
        line = " ".join([f"{title}: {_name_target(name)} {text}", *caveats])
        console.show(printable(line), "yellow" if caveats else "green")
    for sentence in advice.list_low_requests(search.rounds[-1], pod):
        console.show(printable(sentence), "yellow")
    changes = list_changes(search.rounds[0], search.limits, pod)
    unfound = changes.keys() & (searches.keys() - set(found))
    pasted = search.limits | {Target(pod, name): searches[name].trials[0].limit_mib for name in unfound}
    is_entangled = POD_LEVEL in changes or find_violation(search.bounds, search.rounds[0], pasted, pod)
    if unfound and is_entangled and changes.keys() & set(found):
        console.show("That depends on another raised limit of this pod, so there is no change to paste.", "yellow")
    elif changes.keys() & set(found):
        _show_yaml(search, pod, {name: change for name, change in changes.items() if name not in unfound}, workload)
    for name, reason in reasons.items():
        if reason is not None:
            console.show(printable(f"{title}: no limit is recommended for {_name_target(name)}: {reason}"), "bold red")
    if any(watch.pods[pod].jvm_kills for watch in search.rounds):
        flag = f"compare with --kernel-parameter {LIST_CONTROLLERS}"
        console.show(f"The JVM may need less on a node with another kernel: {flag}.", "yellow")
    return EXIT_OK if len(tested) == len(searches) else EXIT_UNKNOWN


def _explain_missing_limit(search: Search, target: Target, jobs: Set[str]) -> str | None:
    if search.targets[target].status is not SearchStatus.FOUND:
        return explain_no_limit(search, target)
    unfinished = find_unfinished(search, target, jobs)
    return explain_unfinished(search, target, unfinished) if unfinished else None


def _show_yaml(search: Search, pod: str, changes: Mapping[str, Mapping[str, str]], workload: Workload) -> None:
    """Print the whole ``resources`` of what changes, so that pasting them loses no other value."""
    containers = search.rounds[0].pods[pod].containers
    written = {POD_LEVEL: workload.spec}
    written |= {container["name"]: container for container in list_containers(workload.spec)}
    spec: JSON = {}
    for name, change in changes.items():
        resources = merge_memory(written[name].get("resources"), change)
        if name == POD_LEVEL:
            spec["resources"] = resources
        else:
            key = "containers" if containers[name].kind == REGULAR_CONTAINER else "initContainers"
            spec.setdefault(key, []).append({"name": name, "resources": resources})
    old_class = search.rounds[0].pods[pod].qos
    new_class = search.rounds[-1].pods[pod].qos
    if new_class and new_class != old_class:
        console.show(f"With the tested limits, the QoS class is {new_class} instead of {old_class}.", "yellow")
    if workload.get_context("ResourceQuota"):
        console.show("The quota has judged only the limits as written: run `lab try` again after the change.", "yellow")
    console.show(f"In the pod spec of {printable(workload.origin)}, write:")
    for line in yaml.safe_dump(spec, sort_keys=False, default_flow_style=None, width=1000).splitlines():
        console.show_line(f"  {line}")
