"""The lines of `lab try --real-images` about one workload: its outcome, and what to do about it."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from lab.core.formatting import MIB, format_size, group_pairs
from lab.manifest.expectations import Expectations
from lab.manifest.workloads import list_mappings
from lab.observe.engine import LIST_CONTROLLERS
from lab.observe.timeline import Kind, Limit
from lab.rules.quantities import parse_memory_bytes
from lab.stages.watch.observation import WatchedContainer, WatchedPod
from lab.stages.watch.outcome import Cause, Finding, Outcome, Verdict, decide
from lab.stages.watch.wording import describe_outcome
from lab.tryout.output import shutdown
from lab.tryout.rounds import Round

DURATION_STEP_S = 10
LEAST_VOLUME_SHARE = 0.1
"""A volume that held less of its pod's peak has not filled it."""
FAR_BELOW = 0.5
LEAST_SHORTFALL_MIB = 16
"""A memory request is far below the usage if it is less than this share of it, and short by this much."""
KEEP_RUNNING = "Its program has to keep running; one that ends belongs in a Job or an init container."
_REMEDIES = {
    Cause.PROBE_KILL: "Check the probe, or give it more time.",
    Cause.HOOK_KILL: "Check the hook's command.",
    Cause.START_ERROR: "Check its command.",
    Cause.COMING_RESTART: KEEP_RUNNING,
    Cause.BEING_KILLED: "A longer --duration shows how it ends.",
    Cause.DEADLINE: "Raise the deadline.",
    Cause.STILL_INITIALIZING: "If it is only slow, use a longer --duration.",
    Cause.NEVER_READY: "Check its probes; if it is only slow, use a longer --duration.",
    Cause.NO_LONGER_READY: "Check its readiness probe.",
    Cause.KEPT_RUNNING: (
        "If it only serves the others, make it a sidecar: an init container with `restartPolicy: Always`. "
        "If it ends by itself, use a longer --duration."
    ),
    Cause.UNFINISHED: "Use a longer --duration.",
    Cause.UNCLEAR_STATE: "Use a longer --duration.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The outcome of a workload's pod on one version. ``doubts`` are clauses about its memory."""

    watch: Round
    name: str
    outcome: Outcome
    doubts: Sequence[str]

    @classmethod
    def from_round(cls, watch: Round, name: str, expected: Expectations) -> Answer:
        """Judge a pod."""
        outcome = decide(watch.pods[name], expected)
        return cls(watch=watch, name=name, outcome=outcome, doubts=list(_iter_memory_doubts(watch, name, outcome)))

    @property
    def pod(self) -> WatchedPod:
        """What was seen of the pod."""
        return self.watch.pods[self.name]

    @property
    def is_qualified(self) -> bool:
        """Whether there is more to say than its verdict."""
        remarks = (self.outcome.reservations, self.doubts, shutdown.list_problems(self.pod), self.pod.starvation)
        return any(remarks) or bool(list_low_requests(self.watch, self.name))


def choose_style(answers: Sequence[Answer]) -> str:
    """Return the colour of a workload's line, given its answer on each version."""
    if any(answer.outcome.verdict < Verdict.UNKNOWN for answer in answers):
        return "bold red"
    is_clear = all(answer.outcome.is_good and not answer.is_qualified for answer in answers)
    return "green" if is_clear else "yellow"


def rank(answers: Sequence[Answer]) -> tuple[Verdict, bool]:
    """Return a sort key that puts bad news first, and otherwise keeps the order of the input."""
    verdict = min(Verdict.READY, *(answer.outcome.verdict for answer in answers))
    return verdict, not any(answer.is_qualified for answer in answers)


def describe(title: str, answers: Mapping[str, Answer]) -> str:
    """Return the paragraph about a workload. ``answers`` are by version."""
    outcomes = {version: _describe_answer(answer) for version, answer in answers.items()}
    sentences = [f"{title}: {_join_versions(outcomes)}."]
    for answer in answers.values():
        sentences += _iter_advice(answer)
    problems = {version: shutdown.describe_problems(answer.pod) for version, answer in answers.items()}
    if sentence := _join_versions(problems):
        sentences.append(f"{_capitalize(sentence)}.")
    for answer in answers.values():
        sentences += [advice for _, advice in shutdown.list_problems(answer.pod) if advice]
    *_, newest = answers.values()
    sentences += list_low_requests(newest.watch, newest.name)
    return " ".join(dict.fromkeys(sentences))


def _capitalize(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}"


def _join_versions(texts: Mapping[str, str]) -> str:
    """Join the text of each version, and name the versions if they differ."""
    versions = group_pairs((text, version) for version, text in texts.items())
    if len(versions) == 1:
        return next(iter(versions))
    return "; ".join(f"on {' and '.join(names)}, {text}" for text, names in versions.items() if text)


def _describe_answer(answer: Answer) -> str:
    outcome = answer.outcome
    text = describe_outcome(answer.pod, outcome).rstrip(". ")
    if outcome.expectations.is_hook and answer.pod.has_trouble and _has_started_early(answer.pod, answer.watch):
        text += ", but it started before all other pods were ready"
    if not answer.doubts:
        return text
    joint = "but" if outcome.is_plain else "and"
    return f"{text}, {joint} {'; '.join(answer.doubts)}"


def _iter_memory_doubts(watch: Round, pod: str, outcome: Outcome) -> Iterator[str]:
    for name in _list_thrashing(watch, pod):
        thrashing = watch.find_thrashing(pod, name)
        assert thrashing is not None
        yield f"container {name} is short of memory: it {thrashing.describe()}"
    for name, growth in watch.find_growth(pod).items():
        yield f"the memory of container {name} is still rising: {growth.describe()}"
    if outcome.verdict is Verdict.READY and watch.list_undersampled(pod):
        yield "the watch was too short to tell whether its memory is still rising"


def _list_thrashing(watch: Round, pod: str) -> list[str]:
    containers = watch.pods[pod].containers.items()
    return [name for name, container in containers if not container.has_failed and watch.find_thrashing(pod, name)]


def _has_started_early(hook: WatchedPod, watch: Round) -> bool:
    """Return whether a pod that started before the hook was neither ready nor completed at the hook's start."""
    started_s = hook.started_s or math.inf
    for pod in watch.pods.values():
        has_completed = pod.status is not None and pod.status.phase == "Succeeded"
        completed_s = pod.find_first_s(Kind.TERMINATED) if has_completed else None
        done_s = min(pod.find_first_s(Kind.READY) or math.inf, completed_s or math.inf)
        if (pod.started_s or math.inf) < started_s < done_s:
            return True
    return False


def _iter_advice(answer: Answer) -> Iterator[str]:
    findings = (*answer.outcome.findings, *answer.outcome.reservations)
    for finding in findings:
        if finding.starvation and answer.pod.starvation:
            # A note above the table has the figures of the whole watch.
            yield "Measure again."
        elif finding.starvation:
            yield f"{_capitalize(finding.starvation.describe_figures())}; {finding.starvation.advise()}."
        elif finding.cause is Cause.OOM_KILL:
            yield from _iter_oom_advice(answer, finding)
        elif finding.cause is Cause.ENDED_BY_KUBELET:
            yield from _advise_on_end(answer.pod)
            # The exit codes of its containers only follow from that.
            return
        elif finding.cause is Cause.ERROR_EXIT:
            yield _advise_on_exit(answer.pod, answer.pod.containers[finding.container])
        elif finding.cause is Cause.RESTART:
            container = answer.pod.containers[finding.container]
            yield KEEP_RUNNING if container.restart_policy == "Always" else "An earlier instance had failed."
        elif finding.cause in _REMEDIES:
            yield _REMEDIES[finding.cause]
    if needed_s := max((finding.needed_s or 0 for finding in findings if not finding.starvation), default=0):
        steps = math.floor(max(needed_s, answer.watch.duration_s) / DURATION_STEP_S) + 1
        yield f"--duration {steps * DURATION_STEP_S} decides that."
    if _list_thrashing(answer.watch, answer.name):
        yield "Add --find-limit to test higher limits."
    elif answer.watch.find_growth(answer.name):
        yield "Use a longer --duration, or --find-limit."


def _iter_oom_advice(answer: Answer, kill: Finding) -> Iterator[str]:
    yield from _describe_volumes(answer, kill)
    if answer.pod.jvm_kills:
        yield f"That can depend on the node's kernel: compare with --kernel-parameter {LIST_CONTROLLERS}."
    if kill.limit is Limit.NODE:
        yield "Give the node more with --node-memory."
    else:
        yield "Add --find-limit to test higher limits."


def _describe_volumes(answer: Answer, kill: Finding) -> list[str]:
    """Say what the memory-backed volumes held that can count against a limit. The samples miss their last second."""
    volumes = answer.watch.measure_volumes(answer.name)
    usage = answer.pod.usage
    if kill.limit not in (Limit.POD, Limit.NODE):
        usage = answer.pod.containers[kill.container].usage
        (container,) = [item for item in answer.watch.stored[answer.name].containers if item.name == kill.container]
        writable = [
            mount["name"] for mount in list_mappings(container.spec, "volumeMounts") if not mount.get("readOnly")
        ]
        volumes = {name: held_mib for name, held_mib in volumes.items() if name in writable}
    sentences = []
    for name, held_mib in volumes.items():
        if held_mib and held_mib >= LEAST_VOLUME_SHARE * (usage.peak_mib or 0):
            size = format_size(held_mib)
            sentences.append(f"Memory-backed volume {name} held {size}, which counts for its writer and the pod.")
        else:
            sentences.append(f"What it writes to memory-backed volume {name} counts as memory too.")
    return sentences


def _advise_on_end(pod: WatchedPod) -> Iterator[str]:
    if pod.was_evicted:
        yield "Raise the limit or the request that this names, or use less."
    elif pod.status and pod.status.reason == "DeadlineExceeded":
        yield _REMEDIES[Cause.DEADLINE]


def _advise_on_exit(pod: WatchedPod, container: WatchedContainer) -> str:
    """A runtime exits with an error when its heap is full."""
    has_limit = container.usage.limit_mib or pod.usage.limit_mib
    if has_limit and container.run_s:
        return "Add --find-limit to test whether its memory limit is the cause."
    if container.tail is None:
        return "Its log is not available."
    return "Its log is above." if container.tail else "It logged nothing."


def list_low_requests(watch: Round, pod: str) -> list[str]:
    """Return a sentence for each running container whose memory request is far below its usage."""
    sentences = []
    for name, samples in watch.list_running(pod).items():
        request = watch.get_resources(pod, name).get("requests", {}).get("memory")
        if not (request and samples):
            continue
        used_mib = samples[-1].used_mib
        request_mib = parse_memory_bytes(request) / MIB
        if request_mib < FAR_BELOW * used_mib and used_mib - request_mib >= LEAST_SHORTFALL_MIB:
            sentences.append(
                f"Container {name} uses {format_size(used_mib)} but requests {request}: "
                "under memory pressure, the kubelet first evicts pods that exceed their requests."
            )
    return sentences
