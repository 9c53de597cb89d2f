"""`lab try --real-images --find-limit`: print the rounds of the search, and the limits that were tested."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import yaml

from lab.cli import console, try_images, try_quotas
from lab.cli.why_tree import show_caveats
from lab.core.model import EXIT_OK, EXIT_UNKNOWN, JSON, combine_exit_codes
from lab.core.texts import printable
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.observe.engine import LIST_CONTROLLERS
from lab.results.reading import Reading
from lab.rules.expected import CONTAINER
from lab.stages.common.admission import read_admissions
from lab.stages.limits.choice import NO_LIMIT, Outcome, Trial, find_need
from lab.stages.limits.resources import list_changes, merge_memory
from lab.stages.limits.rounds import POD_LEVEL
from lab.stages.limits.search import Candidate, Search, State
from lab.stages.watch.stage import list_remarks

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
        remarks = list_remarks(search.rounds[-1].pods[name]) + try_images.list_remarks(workload, admissions.get(name))
        for watch in search.rounds:
            remarks += watch.pods[name].jvm_kills
        for remark in dict.fromkeys(remarks):
            console.show(printable(remark), "yellow")
        _show_rounds(search, name)
    try_quotas.show(workloads, [reading])
    try_images.show_conditions(titles, [reading], search.duration_s)
    console.show(OWN_LOAD, "yellow")
    codes = []
    for workload in workloads:
        name = make_pod_name(workload)
        console.show("")
        codes.append(_show_answer(search, name, printable(titles[name]), workload))
    return combine_exit_codes(codes)


def _select_candidates(search: Search, pod: str) -> dict[str, Candidate]:
    return {target.container: item for target, item in search.candidates.items() if target.pod == pod}


def _name_target(container: str) -> str:
    return "the pod" if container == POD_LEVEL else f"container {container}"


def _show_rounds(search: Search, pod: str) -> None:
    if pod not in search.rounds[0].stored:
        return
    for container, candidate in _select_candidates(search, pod).items():
        rows = []
        for number, (watch, trial) in enumerate(zip(search.rounds, candidate.trials, strict=True), start=1):
            outcome = _describe_trial(trial, watch.duration_s)
            rows.append([f"  round {number}", _format_limit(trial.limit_mib), _format_peak(trial), outcome])
        console.show_table([_name_target(container), "limit", "peak without cache", "outcome"], rows)
    for name, watched in search.rounds[-1].pods[pod].containers.items():
        if watched.has_failed or not (watched.ready or watched.exit_code == 0):
            try_images.show_logs({f"in container {name}, last round": watched})


def _describe_trial(trial: Trial, duration_s: float) -> str:
    if trial.outcome is Outcome.SURVIVED:
        return "survived"
    if trial.outcome is Outcome.UNSETTLED:
        return f"not settled after {duration_s:g} s"
    if trial.outcome.is_out_of_memory and trial.run_s is not None:
        return f"{trial.outcome.value} after {trial.run_s:.0f} s"
    return str(trial.outcome.value)


def _format_limit(limit_mib: float) -> str:
    return "none" if limit_mib == NO_LIMIT else f"{round(limit_mib, 1):g}Mi"


def _format_peak(trial: Trial) -> str:
    if trial.peak_mib is None:
        return "not measured"
    return f"{trial.peak_mib:.0f} MiB" if trial.peak_mib >= 10 else f"{trial.peak_mib:.1f} MiB"


def _show_answer(search: Search, pod: str, title: str, workload: Workload) -> int:
    """Print a sentence for each limit of a pod, and the YAML of those that change. Return an exit code."""
    candidates = _select_candidates(search, pod)
    if pod not in search.rounds[0].stored:
        console.show(printable(f"{title}: no limit was tested: {search.rounds[0].pods[pod].problem}"), "bold red")
        return EXIT_UNKNOWN
    found = [name for name, candidate in candidates.items() if candidate.state is State.FOUND]
    changes = list_changes(search, pod)
    for name in found:
        text = _describe_found(candidates[name], search.duration_s, is_changed=name in changes)
        console.show(printable(f"{title}: {_name_target(name)} {text}"), "green")
    unfound = changes.keys() & (candidates.keys() - set(found))
    recommended = {name: change for name, change in changes.items() if name not in unfound}
    if recommended and POD_LEVEL in unfound:
        console.show("That was under a higher pod-level limit, so there is no change to paste.", "yellow")
    elif recommended.keys() & set(found):
        _show_yaml(search, pod, recommended, workload)
    for name, candidate in candidates.items():
        if name not in found:
            text = _explain_no_limit(candidate)
            console.show(printable(f"{title}: no limit is recommended for {_name_target(name)}: {text}"), "bold red")
    if any(watch.pods[pod].jvm_kills for watch in search.rounds):
        advice = f"compare with --kernel-parameter {LIST_CONTROLLERS}"
        console.show(f"The JVM may need less on a node with another kernel: {advice}.", "yellow")
    return EXIT_OK if len(found) == len(candidates) else EXIT_UNKNOWN


def _describe_found(candidate: Candidate, duration_s: float, *, is_changed: bool) -> str:
    last = candidate.trials[-1]
    limit = _format_limit(last.limit_mib)
    outcome = "completed" if last.has_completed else f"survived {duration_s:g} s"
    survived = f"{outcome} with a memory limit of {limit} and a peak of {_format_peak(last)}"
    need = find_need(candidate.trials)
    is_raised_for_others = is_changed and candidate.limit_mib == candidate.trials[0].limit_mib
    if is_raised_for_others:
        return f"{survived}. That limit grew by as much as those of its containers."
    if not is_changed:
        survived += ", as written"
    if not is_changed or need is None:
        if not last.peak_mib:
            return f"{survived}."
        return f"{survived}. The margin is {_format_margin(last.limit_mib, last.peak_mib)}."
    margin = _format_margin(last.limit_mib, need.size_mib)
    if not need.is_peak:
        return (
            f"{survived}. The margin is {margin} above {_format_limit(need.size_mib)}, the lowest limit that it "
            "survived. Its peak is no guide, as it failed under a higher limit or sizes its heap from the limit."
        )
    if last.peak_mib and last.peak_mib > need.size_mib * 1.05:
        return (
            f"{survived}. The margin is {margin} above the peak of {_format_peak(need.trial)} in an earlier round. "
            "Its peak varies, or grows with the limit."
        )
    return f"{survived}. The margin is {margin}."


def _format_margin(limit_mib: float, need_mib: float) -> str:
    if limit_mib > 3 * need_mib:
        return f"{limit_mib - need_mib:.0f} MiB"
    return f"{(limit_mib / need_mib - 1) * 100:.0f} %"


def _explain_no_limit(candidate: Candidate) -> str:
    trial = candidate.deciding
    if trial is None or candidate.state is State.OPEN:
        return f"the results of {len(candidate.trials)} rounds do not agree."
    if candidate.state is State.UNSETTLED:
        return f"{trial.detail}. If this is a slow start-up and no leak, use a longer --duration."
    if candidate.state is State.BROKEN:
        detail = trial.detail or "it ran out of heap without a limit"
        advice = " A slow start-up needs a longer --duration." if trial.is_slow else ""
        return f"{detail.rstrip('. ')}.{advice}"
    failure = "was OOM-killed" if trial.outcome is Outcome.KILLED else "ran out of memory"
    under = "without a limit" if trial.limit_mib == NO_LIMIT else f"with {_format_limit(trial.limit_mib)}"
    if candidate.state is State.AT_LIMIT_RANGE:
        return f"it {failure} {under}, the maximum of its LimitRange."
    if trial.outcome is Outcome.OUT_OF_HEAP:
        advice = "It may leak, or have a fixed heap size such as -Xmx"
    else:
        advice = "It may leak"
    return f"it {failure} {under}, and the node has no room for more. {advice}; otherwise raise --node-memory."


def _show_yaml(search: Search, pod: str, changes: Mapping[str, Mapping[str, str]], workload: Workload) -> None:
    """Print the whole ``resources`` of what changes, so that pasting them loses no other value."""
    containers = search.rounds[0].pods[pod].containers
    written = {POD_LEVEL: workload.spec}
    for key in ("initContainers", "containers"):
        written |= {container["name"]: container for container in workload.spec.get(key) or ()}
    spec: JSON = {}
    for name, change in changes.items():
        resources = merge_memory(written[name].get("resources"), change)
        if name == POD_LEVEL:
            spec["resources"] = resources
        else:
            key = "containers" if containers[name].kind == CONTAINER else "initContainers"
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
