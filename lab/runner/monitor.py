"""Monitor a running stage from a background thread: record CPU load, and detect a frozen machine or a hung program."""

import itertools
import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager

from lab.claims.judge import PAUSES
from lab.core.model import NodeFault, TransportError
from lab.core.signals import repeat_in_thread
from lab.experiment.model import Experiment
from lab.kubernetes.contract import PROJECT_FOLDER
from lab.nodes.remote.host import RemoteHost
from lab.nodes.ssh import SshHost
from lab.nodes.streams import Stream
from lab.parsers.starvation import LOAD_FILE
from lab.runner.confinement import Confinement
from lab.runner.pauses import PauseDetector, explain_pauses, format_pauses
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Stage

logger = logging.getLogger(__name__)

TICK_S = 0.25
TICKS_PER_SAMPLE = 4
"""The number of ticks (wake-ups of the monitor thread) between two checks for CPU load and hung programs.

The check for pauses of the lab or the node runs at every tick.
"""
NODE_SAMPLER = ("python3", "-S", f"{PROJECT_FOLDER}/node-scripts/cpu_waits.py")
Check = Callable[[], None]


def asks_for_contention(stage: Stage, experiment: Experiment) -> bool:
    """Return whether the pods of a stage are meant to compete for CPU, so that waiting for CPU is expected.

    The answer is True in any of these cases:

    * The stage sets ``quiet``. Stages such as ``cpu`` do that to measure the pods' competition without interference.
    * The experiment sets ``contention``.
    * A container runs a busy loop.
    """
    if stage.quiet or experiment.node.contention:
        return True
    for name in stage.pods(experiment):
        if any(load.busy for load in experiment.cases[name].list_loads()):
            return True
    return False


def allows_confinement(stage: Stage, experiment: Experiment) -> bool:
    """Return whether one core of the host is enough for the stage's pods, so that the node may be pinned to one."""
    return stage.fits_one_core and not asks_for_contention(stage, experiment)


@contextmanager
def watch(stage: Stage, context: StageContext, confinement: Confinement) -> Iterator[Check]:
    """Watch for CPU load, pauses of the lab or node, and hung programs while the ``with`` block runs a stage.

    The load samples and any pauses are saved with the stage's output. Raise NodeFault after the block if a program on
    the node hung. The block gets a function that makes the checks of its end at once, as after a step.
    """
    at_end: list[Check] = []
    every_tick: list[Check] = []
    every_sample: list[Check] = []
    with ExitStack() as stack:
        every_sample.append(stack.enter_context(_record_load(stage, context)))
        every_sample.append(lambda: confinement.release_if_short(context.load))
        if stage.measures_time:
            detector = stack.enter_context(_record_pauses(stage, context))
            every_tick.append(detector.sample)
            at_end.append(detector.end_step)
        if explain_hang := _choose_hang_check(context):
            sample_hangs, check_hangs = stack.enter_context(_detect_hangs(explain_hang))
            every_sample.append(sample_hangs)
            at_end.append(check_hangs)
        stack.enter_context(_repeat(every_tick, every_sample, context))

        def check_now() -> None:
            for check in at_end:
                check()

        yield check_now


@contextmanager
def _repeat(every_tick: Sequence[Check], every_sample: Sequence[Check], context: StageContext) -> Iterator[None]:
    """Call the checks periodically in a background thread during the ``with`` block.

    If a check raises an exception, the thread continues, because one of the other checks needs regular calls to detect
    a frozen machine. The first such exception is added to ``context.problems`` after the block.
    """
    ticks = itertools.count(1)
    errors: list[Exception] = []

    def run_checks(checks: Sequence[Check]) -> None:
        for check in checks:
            try:
                check()
            except Exception as error:
                if not errors:
                    logger.info("a check of the monitor failed", exc_info=True)
                    errors.append(error)

    def tick() -> None:
        run_checks(every_tick)
        if next(ticks) % TICKS_PER_SAMPLE == 0:
            run_checks(every_sample)

    try:
        with repeat_in_thread(tick, TICK_S, "monitor"):
            yield
    finally:
        for error in errors:
            problem = f"the lab's monitor failed ({type(error).__name__}: {error}): measure again"
            context.problems.append(problem)
            context.progress(problem)


@contextmanager
def _record_load(stage: Stage, context: StageContext) -> Iterator[Check]:
    """Yield a function that samples the CPU load, and save the samples as ``load.jsonl`` after the block.

    If the node is reached over SSH, a script on the node takes samples too. A stage that needs an idle machine,
    such as ``cpu``, runs without the script, which would disturb the measurement.
    """
    log = context.load
    with ExitStack() as stack:
        if isinstance(context.host, SshHost):
            log.expect_samples()
            if not stage.quiet:
                stream = stack.enter_context(closing(Stream(context.host, NODE_SAMPLER)))
                log.read_node_lines = stream.read_lines
        log.sample()
        try:
            yield log.sample
        finally:
            log.sample()
            context.save(LOAD_FILE, log.format())


@contextmanager
def _record_pauses(stage: Stage, context: StageContext) -> Iterator[PauseDetector]:
    """Yield a detector of the pauses of the lab and the node, and save any pauses after the block.

    A pause is put first in ``context.problems``, because it may have caused the other failures.
    """
    host = context.host
    outages_s = host.outages_s if stage.needs_connection and isinstance(host, RemoteHost) else []
    detector = PauseDetector(context.cluster, outages_s)
    try:
        try:
            yield detector
        except TransportError:
            detector.ignore_outages_of_current_step()
            raise
        finally:
            detector.finish()
        detector.compare_node_clock()
    finally:
        if detector.pauses:
            context.save(PAUSES, format_pauses(detector.pauses))
            problem = explain_pauses(detector.pauses)
            context.problems.insert(0, problem)
            context.progress(problem)


def _choose_hang_check(context: StageContext) -> Callable[[], str] | None:
    """Return a function that detects a hung program on the node, or None if no check is needed.

    On some User-Mode Linux kernels, a program can hang if it touches many memory pages out of order. The lab's own
    programs never do that, so only experiments with real images or ``exec`` steps are checked.
    """
    experiment = context.experiment
    runs_own_programs = experiment.node.real_images or any(step.exec for step in experiment.steps)
    return context.cluster.node.explain_hang if runs_own_programs else None


@contextmanager
def _detect_hangs(explain_hang: Callable[[], str]) -> Iterator[tuple[Check, Check]]:
    """Yield a function that looks for a hung program, and one that also raises NodeFault if one was ever seen.

    The second function runs after the block. A single look at the end of the stage could miss a hang. By then, the hung
    container may have been killed, for example because its liveness probe failed.
    """
    causes: list[str] = []

    def sample() -> None:
        if not causes and (cause := explain_hang()):
            causes.append(cause)

    def check() -> None:
        sample()
        if causes:
            raise NodeFault(causes[0])

    yield sample, check
    check()
