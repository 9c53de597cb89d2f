"""The lines of `lab try --real-images` about one workload: its outcome, and what to do about it.

Advice needs evidence for its cause. An indication without any gets none, and the log of the failed instance follows it.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.core.formatting import MIB, format_size, group_pairs
from lab.experiment.substitution.real_rows import VOLUME_STATS
from lab.manifest.workloads import list_mappings
from lab.rules.expected import INIT
from lab.rules.quantities import parse_memory_bytes
from lab.terminal import console
from lab.workload_stages.pod_history.jvm_kills import LIST_CONTROLLERS
from lab.workload_stages.pod_history.timeline import Kind, Limit
from lab.workload_stages.watch.expectations import Expectations
from lab.workload_stages.watch.observation import WatchedContainer, WatchedPod
from lab.workload_stages.watch.outcome import Assessment, Cause, Indication, Outcome, decide
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout.extension import LIMIT_S
from labtools.tryout.memory import estimate_peak
from labtools.tryout.output import logs, shutdown
from labtools.tryout.rounds import Round
from labtools.tryout.stand_ins import StandIn
from labtools.why.live import HEAVY_THROTTLING, MIN_PERIODS

DURATION_STEP_S = 10
LEAST_VOLUME_SHARE = 0.1
"""A volume that held less of its pod's peak has not filled it."""
MOSTLY_CACHE = 0.5
"""A peak was mostly cache if less than this share of it remains without caches."""
FAR_BELOW = 0.5
LEAST_SHORTFALL_MIB = 16
"""A memory request is far below the usage if it is less than this share of it, and short by this much."""
KEEP_RUNNING = "It is restarted whenever it ends; a program that ends belongs in a Job or an init container."
_REMEDIES = {
    Cause.KEPT_RUNNING: "The kubelet stops only sidecars: init containers with `restartPolicy: Always`.",
    Cause.UNFINISHED: "Use a longer --duration.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class PodAnswer:
    """The outcome of a workload's pod on one version. ``caveats`` are clauses about its memory and CPU.

    ``assessment`` is what was seen. If ``stand_ins`` can have decided that, the lab cannot tell the outcome.
    """

    watch: Round
    name: str
    assessment: Assessment
    caveats: Sequence[str]
    stand_ins: Sequence[StandIn] = ()

    @classmethod
    def from_round(cls, watch: Round, name: str, expected: Expectations) -> PodAnswer:
        assessment = decide(watch.pods[name], expected)
        caveats = [*_iter_memory_caveats(watch, name, assessment), *_iter_throttling_caveats(watch.pods[name])]
        return cls(watch=watch, name=name, assessment=assessment, caveats=caveats)

    @property
    def pod(self) -> WatchedPod:
        """What was seen of the pod."""
        return self.watch.pods[self.name]

    @property
    def conclusion(self) -> Assessment:
        """What holds for a cluster."""
        return Assessment() if self.stand_ins else self.assessment

    @property
    def is_qualified(self) -> bool:
        """Whether there is more to say than its outcome."""
        remarks = (self.assessment.reservations, self.caveats, shutdown.list_problems(self.pod), self.pod.starvation)
        return any(remarks) or bool(list_low_requests(self.watch, self.name))


def choose_style(answers: Sequence[PodAnswer]) -> str:
    """Return the colour of a workload's line, given its answer on each version."""
    if any(answer.conclusion.outcome < Outcome.UNKNOWN for answer in answers):
        return "bold red"
    is_clear = all(answer.conclusion.is_good and not answer.is_qualified for answer in answers)
    return "green" if is_clear else "yellow"


def rank(answers: Sequence[PodAnswer]) -> tuple[Outcome, bool]:
    """Return a sort key that puts bad news first, and otherwise keeps the order of the input."""
    outcome = min(Outcome.READY, *(answer.conclusion.outcome for answer in answers))
    return outcome, not any(answer.is_qualified for answer in answers)


def describe(title: str, answers: Mapping[str, PodAnswer]) -> str:
    """Return the paragraph about a workload. ``answers`` are by version."""
    # Versions that differ only in how long they were watched share the sentence of the newest.
    timeless = {version: describe_answer(_drop_times(answer)) for version, answer in answers.items()}
    shared = {timeless[version]: describe_answer(answer) for version, answer in answers.items()}
    outcomes = {version: shared[text] for version, text in timeless.items()}
    sentences = [f"{title}: {_join_versions(outcomes)}."]
    for answer in answers.values():
        sentences += _iter_advice(answer)
    is_brief = not console.is_verbose()
    problems = {
        version: shutdown.describe_problems(answer.pod, is_brief=is_brief) for version, answer in answers.items()
    }
    if sentence := _join_versions(problems):
        sentences.append(f"{sentence[0].upper()}{sentence[1:]}.")
    for answer in answers.values():
        sentences += [advice for _, advice in shutdown.list_problems(answer.pod, is_brief=is_brief) if advice]
    # The figures differ a little, so each container has the sentence of its newest version.
    caches = {name: text for answer in answers.values() for name, text in _describe_caches(answer)}
    sentences += caches.values()
    *_, newest = answers.values()
    sentences += list_low_requests(newest.watch, newest.name)
    return " ".join(dict.fromkeys(sentences))


def _drop_times(answer: PodAnswer) -> PodAnswer:
    indications = tuple(replace(indication, elapsed_s=0) for indication in answer.assessment.indications)
    return replace(answer, assessment=replace(answer.assessment, indications=indications, ready_s=0))


def _join_versions(texts: Mapping[str, str]) -> str:
    """Join the text of each version, and name the versions if they differ."""
    versions = group_pairs((text, version) for version, text in texts.items())
    if len(versions) == 1:
        return next(iter(versions))
    return "; ".join(f"on {' and '.join(names)}, {text}" for text, names in versions.items() if text)


def describe_answer(answer: PodAnswer) -> str:
    assessment = answer.assessment
    text = describe_outcome(answer.pod, assessment).rstrip(". ")
    if assessment.expectations.is_hook and answer.pod.has_trouble and _has_started_early(answer.pod, answer.watch):
        text += ", but it started before all other pods were ready"
    if answer.caveats:
        joint = "but" if assessment.is_plain else "and"
        text += f", {joint} {'; '.join(answer.caveats)}"
    if answer.stand_ins:
        return f"cannot tell, because {', and '.join(item.cause for item in answer.stand_ins)}. Seen: {text}"
    return text


def _iter_memory_caveats(watch: Round, pod: str, assessment: Assessment) -> Iterator[str]:
    for name in _list_thrashing(watch, pod):
        thrashing = watch.find_thrashing(pod, name)
        assert thrashing is not None
        yield f"container {name} is short of memory: it {thrashing.describe()}"
    rising = watch.find_growth(pod)
    for name, growth in rising.items():
        yield f"the memory of container {name} is still rising: {growth.describe()}"
    if assessment.outcome is Outcome.READY and watch.extended_s and not rising:
        # Ctrl-C can end the wait for this.
        if trend := watch.find_exhausting(pod, LIMIT_S - watch.watched_s):
            yield f"its memory is rising towards its limit: {trend.describe()}"
    if assessment.outcome is Outcome.READY and watch.list_undersampled(pod):
        yield "the watch was too short to tell whether its memory is still rising"


def _iter_throttling_caveats(pod: WatchedPod) -> Iterator[str]:
    """The clause has no figures, so that versions which differ only in them share a sentence."""
    for name, container in pod.containers.items():
        periods = container.usage.periods or 0
        throttled = container.usage.throttled_periods or 0
        if periods >= MIN_PERIODS and throttled >= HEAVY_THROTTLING * periods:
            yield f"container {name} was throttled in many of its CPU periods (--verbose counts them)"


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


def _iter_advice(answer: PodAnswer) -> Iterator[str]:
    yield from (stand_in.remedy for stand_in in answer.stand_ins)
    indications = (*answer.assessment.indications, *answer.assessment.reservations)
    for indication in indications:
        if indication.starvation:
            # One note has the figures and the advice for all workloads.
            continue
        if indication.cause is Cause.OOM_KILL:
            yield from _iter_oom_advice(answer, indication)
        elif indication.cause is Cause.ENDED_BY_KUBELET:
            admission = answer.pod.admission
            has_volume = any("emptyDir" in volume for volume in list_mappings(answer.pod.spec, "volumes"))
            if answer.pod.eviction and has_volume and admission and VOLUME_STATS.id in admission.effects:
                yield f"If a volume caused that: {VOLUME_STATS.reason}."
            # The exit codes of its containers only follow from that.
            return
        elif indication.cause in (Cause.ERROR_EXIT, Cause.RESTART, Cause.COMING_RESTART):
            yield from _iter_exit_advice(answer.pod, answer.pod.containers[indication.container])
        elif indication.cause in _REMEDIES:
            yield _REMEDIES[indication.cause]
    if needed := [indication.needed_s or 0 for indication in answer.assessment.awaited]:
        watch = answer.watch
        steps = math.floor(max(*needed, watch.duration_s + watch.extended_s, watch.limit_s) / DURATION_STEP_S) + 1
        yield f"--duration {steps * DURATION_STEP_S} watches long enough to tell."
    if _list_thrashing(answer.watch, answer.name):
        yield "Add --find-limit to test higher limits."
    elif answer.watch.find_growth(answer.name):
        yield "Add --find-limit to test whether it levels off."


def _iter_oom_advice(answer: PodAnswer, kill: Indication) -> Iterator[str]:
    yield from _describe_volumes(answer, kill)
    if answer.pod.jvm_kills:
        yield f"That can depend on the node's kernel: compare with --kernel-parameter {LIST_CONTROLLERS}."
    if kill.limit is Limit.NODE:
        yield "Give the node more with --node-memory."
    elif answer.pod.containers[kill.container].usage.limit_mib or answer.pod.usage.limit_mib:
        yield "Add --find-limit to test higher limits."


def _describe_volumes(answer: PodAnswer, kill: Indication) -> list[str]:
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
    return sentences


def _iter_exit_advice(pod: WatchedPod, container: WatchedContainer) -> Iterator[str]:
    """A runtime can exit with an error when it gets no more memory, but only a full cgroup suggests that."""
    if container.exit_code or logs.find_failed_exit(container):
        if container.usage.is_full or pod.usage.is_full:
            yield "Its peak was close to the memory limit: add --find-limit to test whether that is the cause."
    elif container.exit_code == 0 and container.kind != INIT and container.restart_policy == "Always":
        yield KEEP_RUNNING


def _describe_caches(answer: PodAnswer) -> Iterator[tuple[str, str]]:
    """Yield each container whose peak is near its limit mostly because of caches, with a sentence that says so.

    The samples miss the last allocation before an OOM kill, which also displaces the caches.
    """
    for name, container in answer.pod.containers.items():
        usage = answer.watch.read_usage(answer.name, name)
        if not usage.is_full or usage.oom_kills or container.find(Kind.OOM_KILL):
            continue
        used_mib = estimate_peak(usage.peak_mib, answer.watch.list_samples(answer.name, name))
        if used_mib is not None and used_mib < MOSTLY_CACHE * (usage.peak_mib or 0):
            size = format_size(used_mib)
            yield name, f"The peak of container {name} was mostly reclaimable cache: without caches, it was {size}."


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
