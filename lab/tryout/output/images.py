"""`lab try --real-images`: print how the containers fared."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from rich.text import Text

from lab.core.formatting import count, format_gib, group_pairs
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN, combine_exit_codes
from lab.core.texts import printable
from lab.kubernetes.node_facts import parse_node_facts
from lab.manifest.helm_hooks import PRE_INSTALL, find_install_hook
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import Workload
from lab.observe.engine import LIST_CONTROLLERS
from lab.observe.timeline import Kind
from lab.results.reading import Reading
from lab.rules.expected import INIT
from lab.stages.common.admission import Admission, read_admissions
from lab.stages.common.context import REJECTED_OBJECTS
from lab.stages.common.real_images import UNREPRESENTATIVE
from lab.stages.watch import stage
from lab.stages.watch.observation import Watched, WatchedContainer, WatchedPod
from lab.terminal import console
from lab.terminal.why_tree import show_caveats
from lab.tryout.output import quotas, shutdown, substitutions
from lab.tryout.rounds import Round, parse_round

LOG_LINES = 8
STORED_LINES = 50
"""``TAIL_LINES`` of node-scripts/pod_watch.py."""
MEASUREMENTS = (
    "ready after", "shutdown", "readiness in shutdown", "run time", "peak memory", "peak of the pod",
    "throttled periods", "pod throttled",
)  # fmt: skip
NOISE = 5
_NUMBER = re.compile(r"\d+(?:\.\d+)?")
_READY = {True: "yes", False: "no", None: ""}


def show(workloads: Sequence[Workload], titles: Mapping[str, str], readings: Mapping[str, Sequence[Reading]]) -> int:
    """Print every pod with a column per version, then the limits of the answer. Return an exit code."""
    runs = readings["watch"]
    rounds = {run.cell.version: parse_round(run.raw()) for run in runs}
    watched_s = max(_get_watched(run).watched_s for run in runs)
    codes: list[int] = []
    for workload in workloads:
        name = make_pod_name(workload)
        pods = {version: watch.pods[name] for version, watch in rounds.items()}
        _show_workload(workload, titles[name], pods, runs)
        codes += map(choose_exit_code, pods.values())
    quotas.show(workloads, runs)
    show_conditions(titles, runs, watched_s)
    _show_starvation(rounds)
    if any(map(_has_running_container, rounds.values())):
        console.show(
            f"Containers that still ran after {_get_watched(runs[0]).duration_s:g} s may fail later. "
            "A busy machine or a slow program needs a longer --duration.",
            "yellow",
        )
    console.show("")
    names = [make_pod_name(workload) for workload in workloads]
    # With many workloads, the last lines are those that stay on the screen.
    names.sort(key=lambda name: _is_rising(name, rounds))
    hooks = {make_pod_name(workload) for workload in workloads if find_install_hook(workload)}
    for name in names:
        _show_outcome(titles[name], name, rounds, is_hook=name in hooks)
    return combine_exit_codes(codes)


def _show_workload(workload: Workload, title: str, pods: Mapping[str, WatchedPod], runs: Sequence[Reading]) -> None:
    """Print the remarks on a workload, then its containers. ``pods`` has its pod on each version."""
    remarks = []
    for run in runs:
        version = run.cell.version
        admission = read_admissions(run.raw()).get(make_pod_name(workload))
        for text in stage.list_remarks(pods[version]) + list_remarks(workload, admission):
            remarks.append((version, text))
        remarks += [(version, text) for text in _list_shutdown_remarks(pods[version])]
    console.show(f"\n{printable(title)}", "bold")
    show_caveats(workload)
    _show_grouped(remarks, len(pods), "yellow")
    admitted = {version: pod for version, pod in pods.items() if pod.qos}
    if any(pod.in_hook or _has_created_container(pod) for pod in admitted.values()):
        _show_containers(admitted, _get_watched(runs[0]).is_user_mode)


def _list_shutdown_remarks(pod: WatchedPod) -> list[str]:
    remarks = [f"when deleted, {clause}. {advice}" for clause, advice in shutdown.list_problems(pod) if advice]
    if pod.shutdown:
        remarks += [f"during the shutdown: {message}" for message in pod.shutdown.probe_errors]
    return remarks


def _show_starvation(rounds: Mapping[str, Round]) -> None:
    """Say on which versions the whole node was starved. That also qualifies the pods that are ready."""
    lines = []
    for version, watch in rounds.items():
        starvation = next((pod.starvation for pod in watch.pods.values() if pod.starvation), None)
        if starvation:
            text = f"During the watch, {starvation.describe()}. A failure that takes time may not have shown yet:"
            lines.append((version, f"{text} {starvation.advise()}."))
    _show_grouped(lines, len(rounds), "yellow")


def _has_running_container(watch: Round) -> bool:
    return any(watch.list_running(name) for name in watch.pods)


def _has_created_container(pod: WatchedPod) -> bool:
    return any(container.was_created for container in pod.containers.values())


def _is_rising(name: str, rounds: Mapping[str, Round]) -> bool:
    return any(watch.find_growth(name) for watch in rounds.values())


def list_remarks(workload: Workload, admission: Admission | None) -> list[str]:
    """Return what the API server said about an accepted pod, and the substitutions that decide its outcome."""
    if admission is None or not admission.qos:
        return []
    deciding = substitutions.list_deciding(workload, admission, substitutions.WATCHED_VALUES)
    return [*_describe_hook(workload), *admission.remarks, *deciding]


def _describe_hook(workload: Workload) -> list[str]:
    hook = find_install_hook(workload)
    if not hook:
        return []
    turn = "before the other pods" if hook == PRE_INSTALL else "once the other pods are ready, or after --duration"
    return [f"a Helm {hook} hook: it starts {turn}, and has to complete; the lab does not retry it"]


def describe_network(has_services: Mapping[str, bool]) -> str:
    """Say whether Services ran, given by version. One version can lack kube-proxy while another has it."""
    without = [version for version, is_running in has_services.items() if not is_running]
    if len(without) == len(has_services):
        return "without Services or DNS"
    if without:
        return f"but without Services or DNS on {', '.join(without)} only, which can explain a difference"
    return "with the Services of the input"


def show_conditions(titles: Mapping[str, str], readings: Sequence[Reading], watched_s: float) -> None:
    """Print the substitutions, the longest watch, the node, and the objects that could not be created."""
    admitted = {}
    rejections = []
    for run in readings:
        for name, admission in read_admissions(run.raw()).items():
            if admission.qos and name in titles:
                admitted[titles[name]] = admission
        for line in run.raw().get(REJECTED_OBJECTS, "").splitlines():
            rejections.append((run.cell.version, line))
    console.show("")
    substitutions.show(admitted)
    first = _get_watched(readings[0])
    facts = parse_node_facts(readings[0].raw()["node-facts.txt"])
    node = f"{count(facts.cpus, 'CPU')}, {format_gib(facts.memory_kib << 10)} and Linux {facts.kernel}"
    has_services = {run.cell.version: _get_watched(run).has_services for run in readings}
    network = describe_network(has_services)
    console.show(f"Watched for up to {watched_s:.0f} s on a node with {node}, {network}.", "dim")
    if first.is_user_mode:
        console.show(f"* {UNREPRESENTATIVE}", "dim")
    _show_grouped(rejections, len(readings), "yellow")


def _get_watched(reading: Reading) -> Watched:
    assert isinstance(reading.observation, Watched)
    return reading.observation


def choose_exit_code(pod: WatchedPod) -> int:
    """Return 1 if a container failed, 0 if all are ready or have completed, and otherwise 3."""
    containers = pod.containers.values()
    if pod.was_evicted or any(container.is_at_fault for container in containers):
        return EXIT_FALSIFIED
    if pod.delay:
        return EXIT_UNKNOWN
    is_healthy = all(container.ready or container.exit_code is not None for container in containers)
    return EXIT_OK if is_healthy and not pod.problem else EXIT_UNKNOWN


def _join_versions(texts: Mapping[str, str]) -> str:
    """Join the text of each version, and name the versions if they differ."""
    versions = group_pairs((text, version) for version, text in texts.items())
    if len(versions) == 1:
        return next(iter(versions))
    return "; ".join(f"on {' and '.join(names)}, {text}" for text, names in versions.items() if text)


def _show_outcome(title: str, name: str, rounds: Mapping[str, Round], *, is_hook: bool) -> None:
    outcomes = {version: _describe_outcome(watch, name, is_hook=is_hook) for version, watch in rounds.items()}
    line = f"{title}: {_join_versions(outcomes)}."
    pods = [watch.pods[name] for watch in rounds.values()]
    is_rising = _is_rising(name, rounds)
    if any(pod.jvm_kills for pod in pods):
        line += f" That can depend on the node's kernel: compare with --kernel-parameter {LIST_CONTROLLERS}."
    is_thrashing = any(_list_thrashing(watch, name) for watch in rounds.values())
    if is_thrashing or any(map(_was_oom_killed, pods)):
        line += " Add --find-limit to test higher limits."
    elif any(map(_has_failed_under_limit, pods)):
        line += " Add --find-limit to test whether its memory limit is the cause."
    elif is_rising:
        line += " Use a longer --duration, or --find-limit."
    shutdowns = {version: shutdown.describe(watch.pods[name]) for version, watch in rounds.items()}
    if sentence := _join_versions(shutdowns):
        line += f" {sentence[0].upper()}{sentence[1:]}."
    is_unfinished = is_hook and any(outcome != "completed" for outcome in outcomes.values())
    is_starved = any(pod.starvation or pod.delay for pod in pods)
    has_doubts = is_rising or is_thrashing or is_unfinished or is_starved or any(map(shutdown.list_problems, pods))
    style = "yellow" if has_doubts else "green"
    if any(map(_is_bad_news, pods)):
        style = "bold red"
    console.show(printable(line), style)


def _is_bad_news(pod: WatchedPod) -> bool:
    code = choose_exit_code(pod)
    return code == EXIT_FALSIFIED or (code == EXIT_UNKNOWN and not pod.delay)


def _describe_outcome(watch: Round, name: str, *, is_hook: bool) -> str:
    pod = watch.pods[name]
    outcome = stage.describe_outcome(pod).rstrip(". ")
    if is_hook and outcome.startswith("ready"):
        return "has not completed, and Helm waits for that"
    if is_hook and pod.has_trouble and _has_started_early(pod, watch):
        outcome += ", but it started before all other pods were ready"
    doubts = _list_thrashing(watch, name)
    for key, growth in watch.find_growth(name).items():
        doubts.append(f"the memory of container {key} is still rising: {growth.describe()}")
    if outcome == "ready" and watch.list_undersampled(name):
        doubts.append("the watch was too short to tell whether its memory is still rising")
    if not doubts:
        return outcome
    joint = "but" if choose_exit_code(pod) == EXIT_OK else "and"
    return f"{outcome}, {joint} {'; '.join(doubts)}"


def _has_started_early(hook: WatchedPod, watch: Round) -> bool:
    """Return whether a pod that started before the hook was neither ready nor completed at the hook's start."""
    started_s = _find_first_s(hook, Kind.STARTED)
    for pod in watch.pods.values():
        is_earlier = _find_first_s(pod, Kind.STARTED) < started_s
        if is_earlier and min(_find_first_s(pod, Kind.READY), _find_completion_s(pod)) > started_s:
            return True
    return False


def _find_first_s(pod: WatchedPod, kind: Kind) -> float:
    return min((event.time_s for event in pod.events if event.kind is kind and event.time_s), default=math.inf)


def _find_completion_s(pod: WatchedPod) -> float:
    has_completed = pod.status is not None and pod.status.phase == "Succeeded"
    return _find_first_s(pod, Kind.TERMINATED) if has_completed else math.inf


def _list_thrashing(watch: Round, pod: str) -> list[str]:
    clauses = []
    for name, container in watch.pods[pod].containers.items():
        if not container.has_failed and (thrashing := watch.find_thrashing(pod, name)):
            clauses.append(f"container {name} is short of memory: it {thrashing.describe()}")
    return clauses


def _was_oom_killed(pod: WatchedPod) -> bool:
    return any(container.find(Kind.OOM_KILL) for container in pod.containers.values())


def _has_failed_under_limit(pod: WatchedPod) -> bool:
    """Return whether a program has exited with an error, as a runtime does when its heap is full."""
    for container in pod.containers.values():
        has_limit = container.usage.limit_mib or pod.usage.limit_mib
        was_stopped = pod.was_evicted or container.find(Kind.PROBE_KILL, Kind.HOOK_FAILED)
        if has_limit and container.has_failed and container.run_s and container.exit_code and not was_stopped:
            return True
    return False


def _show_grouped(lines: Iterable[tuple[str, str]], total: int, style: str) -> None:
    """Print every text once, with its versions unless it applies to all."""
    by_text: dict[str, dict[str, None]] = {}
    for version, text in lines:
        by_text.setdefault(text, {})[version] = None
    for text, versions in by_text.items():
        prefix = "" if len(versions) == total else f"{' and '.join(versions)}: "
        console.show(printable(prefix + text), style)


def _show_containers(pods: Mapping[str, WatchedPod], is_user_mode: bool) -> None:
    """Print a table of the pod, and a table and the log of each container."""
    mark = "*" if is_user_mode else ""
    _show_table("pod", {version: _format_pod(pod, mark) for version, pod in pods.items()})
    first = next(iter(pods.values()))
    for name, container in first.containers.items():
        title = f"init container {name}" if container.kind == INIT else f"{container.kind} {name}"
        _show_table(title, {version: _format_container(pod, name, mark) for version, pod in pods.items()})
        show_logs({f"on {version}": pod.containers[name] for version, pod in pods.items()})


def _show_table(title: str, columns: Mapping[str, Mapping[str, str]]) -> None:
    """Print the rows that have a value on some version, and mark those that differ."""
    rows = []
    for key in next(iter(columns.values())):
        texts = [column[key] for column in columns.values()]
        if any(texts):
            cells = [text or "-" for text in texts]
            rows.append([f"  {key}", *cells, "≠" if differ(key, texts) else ""])
    if rows:
        console.show_table([title, *columns, ""], rows)


def differ(key: str, texts: Sequence[str]) -> bool:
    """Return whether the cells of a row differ. In measurements, a few seconds or MiB, or a fifth, are noise."""
    name = key.removesuffix("*")
    if name not in MEASUREMENTS:
        return len(set(texts)) > 1
    # The runtime does not always keep the times of an instance.
    known = [text for text in texts if text or name != "run time"]
    # In the other rows, the second number is a limit.
    measured = 2 if "throttled" in name else 1
    wordings = {_NUMBER.sub("", text.removeprefix("at least "), count=measured) for text in known}
    if len(wordings) > 1:
        return True
    numbers = [float(match[0]) for match in map(_NUMBER.search, texts) if match]
    return bool(numbers) and max(numbers) - min(numbers) > max(NOISE, max(numbers) / 5)


def _format_pod(pod: WatchedPod, mark: str) -> dict[str, str]:
    is_slow = (pod.ready_s or 0) >= NOISE
    place = ", node starved" if is_slow and pod.slow_start else ""
    ready = "" if pod.ready_s is None else f"{pod.ready_s:.0f} s{place}"
    return {f"ready after{mark}": ready, **shutdown.format_pod_rows(pod, mark)}


def _format_container(pod: WatchedPod, name: str, mark: str) -> dict[str, str]:
    container = pod.containers[name]
    values = {
        "ready": _READY[container.ready],
        "restarts": str(container.restarts),
        "causes": _format_causes(container),
        "last exit": _format_exit(container),
        f"run time{mark}": "" if container.run_s is None else f"{container.run_s:.2f} s",
        "peak memory": stage.format_memory(container.usage),
        "peak of the pod": stage.format_memory(pod.usage) if pod.usage.limit_mib else "",
        f"throttled periods{mark}": stage.format_throttling(container.usage),
        f"pod throttled{mark}": stage.format_throttling(pod.usage) if pod.is_cpu_shared else "",
        "exit in shutdown": shutdown.format_stop(pod, name),
    }
    if not container.was_created:
        values = dict.fromkeys(values, "")
    state = "in its postStart hook" if name == pod.in_hook else container.describe_state()
    return {"state": state or "not started", **values}


def _format_causes(container: WatchedContainer) -> str:
    """Return why a container was restarted, as in ``OOM kill (2 times), code 1``."""
    counts = Counter(stage.list_exit_causes(container)[: container.restarts or 0])
    return ", ".join(cause if number == 1 else f"{cause} ({number} times)" for cause, number in counts.items())


def _format_exit(container: WatchedContainer) -> str:
    is_placeholder = container.status is not None and container.status.last_termination.meaning.is_placeholder
    if container.exit_code is None:
        return "code unknown" if is_placeholder else ""
    code = f"code {container.exit_code}"
    return code if is_placeholder else f"{container.reason}, {code}"


def show_logs(containers: Mapping[str, WatchedContainer]) -> None:
    """Print each distinct log of a container once. The keys say where it ran, such as ``on v1.37.1``."""
    places_by_log: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for place, container in containers.items():
        if not container.was_created:
            continue
        is_previous = container.is_running and container.exit_code is not None
        title = "log before the last exit" if is_previous else "log"
        lines = tuple(_select_log_lines(container))
        places_by_log.setdefault((title, lines), []).append(place)
    for (title, lines), places in places_by_log.items():
        console.show(f"  {title} {' and '.join(places)}:", "dim")
        for line in lines:
            _show_log_line(line)


def _select_log_lines(container: WatchedContainer) -> list[str]:
    if container.tail is None:
        return ["(not available)"]
    lines = list(container.tail)
    if not lines:
        return ["(empty)"]
    if not container.has_failed and len(lines) > LOG_LINES:
        return ["… (earlier lines are cut; --results FOLDER stores them)", *lines[-LOG_LINES:]]
    if len(lines) >= STORED_LINES:
        return [f"… (only the last {STORED_LINES} lines are stored)", *lines]
    return lines


def _show_log_line(line: str) -> None:
    output = console.output()
    text = Text(printable(line.rstrip("\r").expandtabs(4)))
    for part in text.wrap(output, max(output.width - 4, 20)):
        console.show(f"  │ {part.plain}")
