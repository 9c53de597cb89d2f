"""Decide what became of a pod, as Kubernetes would. Wording, colour, order and exit codes derive from the result.

Bad news and good news both need evidence, and "cannot tell" is what remains. For example, this pod is *not* ready,
although each of its containers is fine, because its Ready condition is False::

    migrate: exited with code 0     proxy: running and ready     ->  NOT_READY, with KEPT_RUNNING for proxy
"""

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN
from lab.parsers.events import Probe
from lab.parsers.starvation import Bottleneck, Starvation
from lab.rules.expected import INIT, REGULAR_CONTAINER, SIDECAR
from lab.rules.statuses import REMOVED, START_ERROR
from lab.workload_stages.pod_history.starved_containers import has_definite_failure
from lab.workload_stages.pod_history.timeline import Kind, Limit
from lab.workload_stages.watch.expectations import Expectations, Peers
from lab.workload_stages.watch.observation import ContainerPhase, WatchedContainer, WatchedPod
from lab.workload_stages.watch.probes import LAG_S, OpenProbe, ProbeState, Schedule, read_schedule
from lab.workload_stages.watch.shutdown import DEFAULT_GRACE_S

BARE_POD = Expectations()
ROUNDING_S = 1
"""The API server rounds times down to seconds."""
CONTROLLER_LAG_S = 2
"""A controller learns of a pod's end so much later, and its deadline runs on."""


class Outcome(enum.IntEnum):
    """The answer about a pod, the worst first."""

    FAILED = enum.auto()
    NOT_READY = enum.auto()
    UNKNOWN = enum.auto()
    READY = enum.auto()
    COMPLETED = enum.auto()


class Cause(enum.Enum):
    """What an indication says."""

    # These decide FAILED.
    ENDED_BY_KUBELET = enum.auto()
    OOM_KILL = enum.auto()
    PROBE_KILL = enum.auto()
    HOOK_KILL = enum.auto()
    START_ERROR = enum.auto()
    ERROR_EXIT = enum.auto()
    RESTART_OF_ALL = enum.auto()
    RESTART = enum.auto()
    INIT_RETRY = enum.auto()
    COMING_RESTART = enum.auto()
    BEING_KILLED = enum.auto()
    DEADLINE = enum.auto()
    # These say what came of such a failure.
    AFTER_RETRY = enum.auto()
    POD_COMPLETES = enum.auto()
    JOB_FAILS = enum.auto()
    JOB_RETRIES = enum.auto()
    JOB_COMPLETES = enum.auto()
    # These decide NOT_READY.
    OBSTACLE = enum.auto()
    NOT_CREATED = enum.auto()
    STILL_INITIALIZING = enum.auto()
    NEVER_READY = enum.auto()
    NO_LONGER_READY = enum.auto()
    FAILING_PROBE = enum.auto()
    KEPT_RUNNING = enum.auto()
    BROKEN_PROBE = enum.auto()
    OVER_QUOTA = enum.auto()
    # These say why the lab cannot tell.
    STARVED = enum.auto()
    UNCLEAR_STATE = enum.auto()
    UNCLEAR_PROBE = enum.auto()
    READINESS_GATE = enum.auto()
    STILL_STARTING = enum.auto()
    UNFINISHED = enum.auto()
    NEAR_DEADLINE = enum.auto()
    NO_PROBE_RESULT = enum.auto()
    YOUNG_KUBELET = enum.auto()
    # This decides COMPLETED before the pod's phase does.
    COMING_PHASE = enum.auto()
    # These only qualify an outcome.
    MAY_NEED_PEERS = enum.auto()
    PROBE_ERROR = enum.auto()
    PROBE_NOT_SEEN = enum.auto()
    PROBE_UNREPORTED = enum.auto()
    STORAGE_UNCHECKED = enum.auto()
    NOT_YET_AVAILABLE = enum.auto()
    COMING_DEADLINE = enum.auto()
    UNAPPLIED_FIELDS = enum.auto()
    IGNORED_SUB_PATH = enum.auto()
    DISTINCT_PODS = enum.auto()
    STUCK_ROLLOUT = enum.auto()
    PARTIAL_MANIFEST = enum.auto()


FAULTS = (
    Cause.OOM_KILL,
    Cause.PROBE_KILL,
    Cause.HOOK_KILL,
    Cause.START_ERROR,
    Cause.ERROR_EXIT,
    Cause.RESTART_OF_ALL,
    Cause.RESTART,
    Cause.INIT_RETRY,
    Cause.COMING_RESTART,
    Cause.BEING_KILLED,
)
"""What can happen to a container."""
_OWN_EXITS = (Cause.ERROR_EXIT, Cause.RESTART, Cause.COMING_RESTART)
_UP_TO_THE_PROGRAM = (
    *_OWN_EXITS,
    Cause.PROBE_KILL,
    Cause.HOOK_KILL,
    Cause.BEING_KILLED,
    Cause.DEADLINE,
    Cause.POD_COMPLETES,
    Cause.JOB_FAILS,
    Cause.JOB_RETRIES,
    Cause.STILL_INITIALIZING,
    Cause.NEVER_READY,
    Cause.NO_LONGER_READY,
    Cause.FAILING_PROBE,
    Cause.KEPT_RUNNING,
    Cause.STILL_STARTING,
    Cause.UNFINISHED,
)
"""What can follow when a program does not find what it needs. An OOM kill or a missing command cannot."""


@dataclass(frozen=True, slots=True)
class Indication:
    """A piece of evidence about a pod, or about its ``container``."""

    cause: Cause
    container: str = ""
    probe: Probe | None = None
    limit: Limit | None = None
    elapsed_s: float | None = None
    needed_s: float | None = None
    """How long a watch has to last to decide it."""
    soonest_s: float | None = None
    """How long it has to last for the next result of a probe, which can decide it before ``needed_s``."""
    starvation: Starvation | None = None
    schedule: Schedule | None = None


@dataclass(frozen=True, slots=True)
class Assessment:
    """An outcome, the indications that decide it, and the ``reservations`` that qualify it."""

    outcome: Outcome = Outcome.UNKNOWN
    indications: tuple[Indication, ...] = ()
    reservations: tuple[Indication, ...] = ()
    expectations: Expectations = BARE_POD
    ready_s: float | None = None
    """For how long a ready pod was seen to be ready."""

    @property
    def is_good(self) -> bool:
        """Whether the pod is ready or has completed."""
        return self.outcome in (Outcome.READY, Outcome.COMPLETED)

    @property
    def is_plain(self) -> bool:
        """Whether it is good without any reservation."""
        return self.is_good and not self.reservations

    @property
    def awaits_phase(self) -> bool:
        """Whether the pod has completed, but its phase, which Helm, Jobs and quotas read, does not say so yet."""
        return Indication(Cause.COMING_PHASE) in self.indications

    @property
    def is_final(self) -> bool:
        """Whether no later event can improve it. Nothing in the lab sets a readiness gate."""
        if self.awaits_phase:
            return False
        is_gated = Indication(Cause.READINESS_GATE) in self.indications
        return is_gated or self.outcome in (Outcome.FAILED, Outcome.COMPLETED)

    @property
    def awaited(self) -> list[Indication]:
        """What a longer watch decides. The lab waits for it, or else advises that duration."""
        return [item for item in (*self.indications, *self.reservations) if item.needed_s and not item.starvation]

    @property
    def exit_code(self) -> int:
        """That of `lab try --real-images` for this pod alone."""
        if self.outcome is Outcome.FAILED:
            return EXIT_FALSIFIED
        return EXIT_OK if self.is_good else EXIT_UNKNOWN


def decide(pod: WatchedPod, expected: Expectations = BARE_POD) -> Assessment:
    """Return the outcome of a pod at the end of its watch.

    For example, a pod runs but keeps failing its readiness probe. For a Deployment, that is ``NOT_READY``. For a
    member of a parallel StatefulSet, it is ``UNKNOWN``, because the pod may be waiting for replicas that the lab did
    not start. If its container is OOM-killed, the outcome is ``FAILED`` for both.
    """
    assessment = replace(_find_outcome(pod, expected), expectations=expected)
    if _may_need_peers(pod, assessment):
        # A program that waits may be waiting for its peers. One that exits has failed, whatever it missed.
        has_exited = any(indication.cause in _OWN_EXITS for indication in assessment.indications)
        outcome = assessment.outcome if has_exited else Outcome.UNKNOWN
        assessment = Assessment(outcome, assessment.indications, (Indication(Cause.MAY_NEED_PEERS),))
    admission = pod.admission
    # The pods of a Job take turns.
    if admission and admission.admitted_pods is not None and not expected.is_job:
        outcome = min(assessment.outcome, Outcome.NOT_READY)
        indications = assessment.indications if assessment.outcome is outcome else ()
        assessment = Assessment(outcome, (*indications, Indication(Cause.OVER_QUOTA)))
    if assessment.is_good and admission and admission.owner_rejection:
        assessment = _cannot_tell(Indication(Cause.PARTIAL_MANIFEST))
    reservations = list(assessment.reservations)
    if assessment.is_good and expected.peers in (Peers.NAMED, Peers.ORDERED):
        reservations.append(Indication(Cause.DISTINCT_PODS))
    if assessment.is_good and admission and admission.is_rollout_stuck:
        reservations.append(Indication(Cause.STUCK_ROLLOUT))
    if expected.unapplied:
        reservations.append(Indication(Cause.UNAPPLIED_FIELDS))
    if pod.ignored_sub_paths:
        reservations.append(Indication(Cause.IGNORED_SUB_PATH))
    return replace(assessment, reservations=tuple(reservations), expectations=expected)


def _may_need_peers(pod: WatchedPod, assessment: Assessment) -> bool:
    """Return whether the missing replicas can explain all that is wrong with a pod.

    They can if a member of a parallel StatefulSet fails its readiness probe, but not if it is OOM-killed. Nor can they
    if the first pod of an ``OrderedReady`` StatefulSet never becomes ready, because that is alone in a cluster too.
    """
    peers = assessment.expectations.peers
    is_alone_in_a_cluster = peers is Peers.ORDERED and pod.find_first_s(Kind.READY) is None
    return peers is not Peers.NONE and not is_alone_in_a_cluster and is_up_to_the_program(pod, assessment)


def is_up_to_the_program(pod: WatchedPod, assessment: Assessment) -> bool:
    """Return whether a program that does not find something, such as a peer or its data, explains all that is wrong."""
    names = [indication.container for indication in assessment.indications if indication.container]
    if not assessment.indications or any(has_definite_failure(pod.containers[name].events) for name in names):
        return False
    return all(indication.cause in _UP_TO_THE_PROGRAM for indication in assessment.indications)


def _find_outcome(pod: WatchedPod, expected: Expectations) -> Assessment:
    if failures := tuple(_iter_failures(pod)):
        return Assessment(Outcome.FAILED, (*failures, *_iter_sequel(pod, expected, failures)))
    if broken := tuple(_iter_broken_probes(pod, expected)):
        return Assessment(Outcome.NOT_READY, broken)
    if starved := _find_starved(pod, expected):
        return _cannot_tell(starved)
    if pod.problem:
        return Assessment(Outcome.NOT_READY if pod.is_problem_own else Outcome.UNKNOWN, (Indication(Cause.OBSTACLE),))
    if killing := _check_signals(pod):
        return killing
    assessment = Assessment(Outcome.COMPLETED)
    if not _has_completed(pod):
        assessment = _check_containers(pod, expected) or _check_probes(pod, expected) or _check_readiness(pod, expected)
    overrun = _check_deadline(pod, expected)
    return overrun if overrun and overrun.outcome <= assessment.outcome else assessment


def _iter_broken_probes(pod: WatchedPod, expected: Expectations) -> Iterator[Indication]:
    """The kubelet discards the result of a probe that cannot run, so the container keeps waiting for one."""
    for name, container in pod.containers.items():
        probe = Probe.STARTUP if _find_startup_allowance(pod, name, expected) else Probe.READINESS
        is_waiting = container.is_running and not container.ready
        if not is_waiting or (expected.must_complete and probe is Probe.READINESS):
            continue
        results = [event for event in container.events if event.probe is probe]
        if results and all(event.kind is Kind.PROBE_ERROR and event.is_definite for event in results):
            yield Indication(Cause.BROKEN_PROBE, name, probe=probe)


def _find_starved(pod: WatchedPod, expected: Expectations) -> Indication | None:
    """Return the first container whose state a starved node may have decided.

    One that is still at work on its start explains why the pod is not ready, and why the later ones do not exist.
    """
    for name, container in pod.containers.items():
        is_working = container.is_running and not (container.has_failed or container.was_signalled)
        if is_working and (container.kind == INIT or _find_startup_allowance(pod, name, expected)):
            return None
        if container.starvation and not (expected.must_complete and is_working):
            return Indication(Cause.STARVED, name, starvation=container.starvation)
    return None


def _assess_initialization(pod: WatchedPod, name: str) -> Assessment:
    """A slow kubelet or runtime does not keep a running program from ending."""
    starvation = pod.containers[name].starvation
    if starvation and starvation.cause is Bottleneck.SERVICES:
        starvation = None
    running = Indication(Cause.STILL_INITIALIZING, name, elapsed_s=_compute_running_s(pod, name), starvation=starvation)
    return Assessment(Outcome.UNKNOWN if starvation else Outcome.NOT_READY, (running,))


def _find_startup_allowance(pod: WatchedPod, name: str, expected: Expectations) -> Indication | None:
    """The failures of a startup probe are expected until the kubelet kills the container for them."""
    container = pod.containers[name]
    schedule = read_schedule(pod.get_container_spec(name), Probe.STARTUP)
    if schedule is None or container.ready or container.status is None or container.status.started:
        return None
    if expected.must_complete and container.kind == REGULAR_CONTAINER:
        return None
    needed_s = schedule.delay_s + schedule.compute_time_s(schedule.threshold)
    elapsed_s = _compute_running_s(pod, name)
    return Indication(Cause.STILL_STARTING, name, elapsed_s=elapsed_s, needed_s=needed_s, schedule=schedule)


def _compute_running_s(pod: WatchedPod, name: str) -> float:
    start = pod.containers[name].find(Kind.STARTED)
    return pod.end_s - (start.time_s or pod.end_s) if start else 0


def _cannot_tell(indication: Indication) -> Assessment:
    return Assessment(Outcome.UNKNOWN, (indication,))


def _select(pod: WatchedPod, kind: str) -> dict[str, WatchedContainer]:
    return {name: container for name, container in pod.containers.items() if container.kind == kind}


def _iter_failures(pod: WatchedPod) -> Iterator[Indication]:
    has_run = any(container.was_created for container in pod.containers.values())
    if pod.was_evicted or (has_run and (pod.eviction or (pod.status and pod.status.reason))):
        yield Indication(Cause.ENDED_BY_KUBELET)
    for name, container in pod.containers.items():
        if container.is_at_fault:
            yield from _iter_faults(pod, name, container)
        elif _will_restart(pod, container):
            yield Indication(Cause.COMING_RESTART, name)


def _iter_faults(pod: WatchedPod, name: str, container: WatchedContainer) -> Iterator[Indication]:
    kills = []
    if oom_kill := container.find(Kind.OOM_KILL):
        # A pod's limit is by default the sum of its containers' limits, and the kernel may reach it first.
        is_derived = pod.usage.limit_mib in (None, container.usage.limit_mib)
        is_own = oom_kill.limit is Limit.POD and is_derived and container.usage.is_full
        kills.append(Indication(Cause.OOM_KILL, name, limit=Limit.CONTAINER if is_own else oom_kill.limit))
    probe_kill = container.find(Kind.PROBE_KILL)
    if probe_kill and not container.starvation:
        kills.append(Indication(Cause.PROBE_KILL, name, probe=probe_kill.probe))
    if container.has_failed_hook:
        kills.append(Indication(Cause.HOOK_KILL, name))
    if kills:
        yield from kills
    elif container.reason == START_ERROR:
        yield Indication(Cause.START_ERROR, name)
    elif container.exit_code and not (probe_kill and container.starvation):
        yield Indication(Cause.ERROR_EXIT, name)
    elif container.kind == INIT and container.has_succeeded and list_error_codes(container):
        yield Indication(Cause.INIT_RETRY, name)
    else:
        yield Indication(Cause.RESTART_OF_ALL if container.reason == REMOVED else Cause.RESTART, name)


def list_error_codes(container: WatchedContainer) -> list[int]:
    codes = [event.exit_code for event in container.events if event.kind is Kind.TERMINATED and event.exit_code]
    return list(dict.fromkeys(codes))


def _iter_sequel(pod: WatchedPod, expected: Expectations, failures: Sequence[Indication]) -> Iterator[Indication]:
    """Say what came of a failure. A completion does not undo it: a killed task can exit with code 0 unfinished."""
    if expected.is_job:
        yield from _iter_job_reaction(pod, expected)
    elif pod.status and pod.status.reports_completion and Indication(Cause.ENDED_BY_KUBELET) not in failures:
        yield Indication(Cause.POD_COMPLETES)
    elif all(failure.cause is Cause.INIT_RETRY for failure in failures):
        yield Indication(Cause.AFTER_RETRY)


def _will_restart(pod: WatchedPod, container: WatchedContainer) -> bool:
    """A sidecar is stopped for good once the other containers have ended."""
    has_ended = container.exit_code is not None and container.phase in (
        ContainerPhase.TERMINATED,
        ContainerPhase.WAITING,
    )
    if not has_ended or container.starvation or pod.status is None or pod.status.is_finished:
        return False
    if container.kind == SIDECAR:
        return any(other.exit_code is None for other in _select(pod, REGULAR_CONTAINER).values())
    return container.kind == REGULAR_CONTAINER and container.restart_policy == "Always"


def _iter_job_reaction(pod: WatchedPod, expected: Expectations) -> Iterator[Indication]:
    """See ``pastBackoffLimitOnFailure`` and ``exceedsBackoffLimit`` in pkg/controller/job/job_controller.go."""
    if overrun := _check_deadline(pod, expected):
        if overrun.outcome is Outcome.FAILED:
            yield from overrun.indications
        return
    limit = expected.backoff_limit
    if limit is None or pod.status is None:
        return
    counts_restarts = pod.spec.get("restartPolicy") == "OnFailure"
    if counts_restarts and pod.status.restarts >= max(1, limit):
        # The controller only sees the restarts of a pod that still runs.
        if not pod.status.is_finished:
            yield Indication(Cause.JOB_FAILS)
    elif pod.status.reports_completion or _has_completed(pod):
        yield Indication(Cause.JOB_COMPLETES)
    elif pod.status.phase == "Failed":
        yield Indication(Cause.JOB_RETRIES if limit else Cause.JOB_FAILS)


def _has_completed(pod: WatchedPod) -> bool:
    """The phase changes only after the sidecars have stopped, but how they stop does not matter."""
    if pod.status is None or pod.status.phase == "Failed":
        return False
    if pod.status.phase == "Succeeded":
        return True
    regular = _select(pod, REGULAR_CONTAINER).values()
    return bool(_select(pod, SIDECAR)) and all(container.has_succeeded for container in regular)


def _check_signals(pod: WatchedPod) -> Assessment | None:
    """The kubelet also stops the sidecars of a pod that has completed."""
    names = [name for name, container in pod.containers.items() if container.was_signalled]
    if not names or _has_completed(pod):
        return None
    is_own = any(pod.has_wrong_port(name) or has_definite_failure(pod.containers[name].events) for name in names)
    if pod.starvation and not is_own:
        return _cannot_tell(Indication(Cause.STARVED, names[0], starvation=pod.starvation))
    return Assessment(Outcome.FAILED, tuple(Indication(Cause.BEING_KILLED, name) for name in names))


def _check_deadline(pod: WatchedPod, expected: Expectations) -> Assessment | None:
    """A cluster may create a pod faster than the lab's node, so only the time since its first start can blame it.

    With ``activeDeadlineSeconds: 20``, a Job that runs for 25 s has failed. For one that runs for 15 s after a start
    of 10 s, or that needs two such pods in turn, the lab cannot tell.
    """
    if expected.deadline_s is None or pod.started_s is None:
        return None
    end_s = pod.find_end_s() if expected.is_job else pod.find_first_s(Kind.READY)
    if end_s is None:
        return None
    own_s = end_s - pod.started_s
    if own_s - _find_probe_slack_s(pod, expected) > expected.deadline_s + ROUNDING_S:
        if starvation := _find_timing_starvation(pod):
            return _cannot_tell(Indication(Cause.NEAR_DEADLINE, elapsed_s=own_s, starvation=starvation))
        return Assessment(Outcome.FAILED, (Indication(Cause.DEADLINE, elapsed_s=own_s),))
    if _has_completed(pod) and pod.status and not pod.status.is_finished:
        # A sidecar may take the whole grace period to stop.
        end_s += pod.spec.get("terminationGracePeriodSeconds", DEFAULT_GRACE_S)
    total_s = expected.turns * (end_s - (pod.created_s or pod.started_s) + CONTROLLER_LAG_S)
    if total_s > expected.deadline_s:
        return _cannot_tell(Indication(Cause.NEAR_DEADLINE, elapsed_s=total_s))
    return None


def _find_probe_slack_s(pod: WatchedPod, expected: Expectations) -> int:
    """Return by how much a young kubelet may have delayed the pod's readiness, if no probe has failed."""
    if expected.is_job or any(event.kind is Kind.PROBE_FAILED for event in pod.events):
        return 0
    periods = []
    for name in pod.containers:
        schedules = [read_schedule(pod.get_container_spec(name), probe) for probe in (Probe.STARTUP, Probe.READINESS)]
        periods += [schedule.period_s for schedule in schedules if schedule]
    return max(periods, default=0)


def _find_timing_starvation(pod: WatchedPod) -> Starvation | None:
    timings = [container.timing_starvation for container in pod.containers.values()]
    return next(filter(None, [pod.starvation, pod.slow_start, *timings]), None)


def _check_containers(pod: WatchedPod, expected: Expectations) -> Assessment | None:
    """Name the first container that keeps the pod from being ready. A Job need not be ready."""
    for name, container in pod.containers.items():
        if container.ready or container.has_succeeded:
            continue
        if container.ready is None:
            return _cannot_tell(Indication(Cause.UNCLEAR_STATE, name))
        if not container.was_created:
            return Assessment(Outcome.NOT_READY, (Indication(Cause.NOT_CREATED, name),))
        if not container.is_running:
            return _cannot_tell(Indication(Cause.UNCLEAR_STATE, name))
        if container.kind == INIT:
            return _assess_initialization(pod, name)
        if starting := _find_startup_allowance(pod, name, expected):
            return _cannot_tell(starting)
        if not expected.must_complete and not _list_completed(pod):
            if silent := _find_silent_probe(pod, name):
                return _cannot_tell(silent)
            cause = Cause.NO_LONGER_READY if pod.find_first_s(Kind.UNREADY) else Cause.NEVER_READY
            return Assessment(Outcome.NOT_READY, (Indication(cause, name), *_list_threats(pod)))
    return None


def _find_silent_probe(pod: WatchedPod, name: str) -> Indication | None:
    """Return the readiness probe that a running container waits for, unless it has failed.

    A kubelet runs a plain readiness probe as soon as the container runs. Only one that is younger than the period
    first sleeps for a random part of it: see ``run`` in pkg/kubelet/prober/worker.go.
    """
    container = pod.containers[name]
    spec = pod.get_container_spec(name)
    startup = read_schedule(spec, Probe.STARTUP)
    probe = Probe.READINESS
    schedule = read_schedule(spec, probe)
    kinds = (Kind.PROBE_FAILED, Kind.PROBE_ERROR)
    failed = {
        event.container for event in (*pod.events, *container.events) if event.kind in kinds and event.probe is probe
    }
    if schedule is None or name in failed or pod.find_first_s(Kind.UNREADY):
        return None
    if "" in failed:
        return Indication(Cause.UNCLEAR_PROBE, name, probe=probe)
    running_s = _compute_running_s(pod, name)
    is_plain = not startup and not schedule.delay_s and schedule.successes == 1
    cause = Cause.YOUNG_KUBELET if is_plain and LAG_S < running_s < schedule.period_s else Cause.NO_PROBE_RESULT
    needed_s = schedule.delay_s + schedule.compute_time_s(schedule.successes)
    if startup and running_s > startup.allowance_s + needed_s:
        # The failures of a startup probe can use up the kubelet's events, but a pass would be in the status by now.
        return None
    return Indication(cause, name, probe=probe, needed_s=needed_s, schedule=schedule)


def _list_completed(pod: WatchedPod) -> list[str]:
    return [name for name, container in _select(pod, REGULAR_CONTAINER).items() if container.has_succeeded]


def _check_probes(pod: WatchedPod, expected: Expectations) -> Assessment | None:
    """A Job may complete before a failing probe has any effect."""
    if expected.must_complete:
        return None
    failing = _list_open_probes(pod, ProbeState.FAILING, Cause.FAILING_PROBE)
    if unstarved := tuple(indication for indication in failing if not indication.starvation):
        return Assessment(Outcome.NOT_READY, unstarved)
    undecided = [*failing, *_list_open_probes(pod, ProbeState.UNCLEAR, Cause.UNCLEAR_PROBE)]
    if not undecided:
        return None
    first = undecided[0]
    return _cannot_tell(replace(first, cause=Cause.STARVED) if first.starvation else first)


def _list_open_probes(pod: WatchedPod, state: ProbeState, cause: Cause) -> list[Indication]:
    def build(name: str, item: OpenProbe) -> Indication:
        started_s = pod.started_s or item.decided_s
        needed_s = item.decided_s - started_s
        soonest_s = item.next_result_s and item.next_result_s - started_s
        return Indication(cause, name, item.probe, needed_s=needed_s, soonest_s=soonest_s, starvation=item.starvation)

    indications = []
    for name, container in pod.containers.items():
        indications += [build(name, item) for item in container.open_probes if item.state is state]
    return indications


def _list_threats(pod: WatchedPod) -> list[Indication]:
    """Return the failing liveness probes, which are about to kill their containers."""
    failing = _list_open_probes(pod, ProbeState.FAILING, Cause.FAILING_PROBE)
    return [indication for indication in failing if indication.probe is Probe.LIVENESS and not indication.starvation]


def _check_readiness(pod: WatchedPod, expected: Expectations) -> Assessment:
    """No container has failed, and each one runs or has completed."""
    running = [name for name, container in _select(pod, REGULAR_CONTAINER).items() if container.is_running]
    if running and _list_completed(pod):
        return Assessment(Outcome.NOT_READY, tuple(Indication(Cause.KEPT_RUNNING, name) for name in running))
    if running and expected.must_complete:
        unfinished = Indication(Cause.UNFINISHED, elapsed_s=pod.end_s - (pod.started_s or pod.end_s))
        return Assessment(Outcome.UNKNOWN, (unfinished, *_list_threats(pod)))
    if running and pod.status and pod.status.is_ready:
        reservations = tuple(_list_reservations(pod, expected))
        return Assessment(Outcome.READY, reservations=reservations, ready_s=pod.end_s - _find_last_ready_s(pod))
    if running and pod.spec.get("readinessGates"):
        return _cannot_tell(Indication(Cause.READINESS_GATE))
    if pod.status and pod.status.reports_completion:
        return Assessment(Outcome.COMPLETED, (Indication(Cause.COMING_PHASE),))
    return Assessment()


def _find_last_ready_s(pod: WatchedPod) -> float:
    times = [event.time_s for event in pod.events if event.kind is Kind.READY and event.time_s]
    return max(times, default=pod.end_s)


def _has_ignored_error(pod: WatchedPod, container: WatchedContainer) -> bool:
    """When the pod became ready, its startup and readiness probes had run, whatever their earlier errors."""
    ready_s = _find_last_ready_s(pod)
    errors = [event for event in container.events if event.kind is Kind.PROBE_ERROR]
    return any(event.probe is Probe.LIVENESS or (event.time_s or ready_s) >= ready_s for event in errors)


def _list_reservations(pod: WatchedPod, expected: Expectations) -> Sequence[Indication]:
    # The next attempt may run, but no duration is sure to decide that.
    retries_s = {
        item.container: item.soonest_s for item in _list_open_probes(pod, ProbeState.ERRORED, Cause.PROBE_ERROR)
    }
    errored = [name for name, container in pod.containers.items() if _has_ignored_error(pod, container)]
    indications = [Indication(Cause.PROBE_ERROR, name, soonest_s=retries_s.get(name)) for name in errored]
    indications += _list_open_probes(pod, ProbeState.NOT_SEEN, Cause.PROBE_NOT_SEEN)
    indications += _list_open_probes(pod, ProbeState.UNREPORTED, Cause.PROBE_UNREPORTED)
    if pod.storage_due_s and pod.started_s:
        indications.append(Indication(Cause.STORAGE_UNCHECKED, needed_s=pod.storage_due_s - pod.started_s))
    available_s = _find_last_ready_s(pod) + expected.min_ready_s
    if expected.min_ready_s and available_s > pod.end_s:
        indications.append(Indication(Cause.NOT_YET_AVAILABLE, needed_s=available_s - (pod.started_s or pod.end_s)))
    if pod.spec.get("activeDeadlineSeconds"):
        indications.append(Indication(Cause.COMING_DEADLINE))
    return indications
