"""Watch the conditions of an attempt in one thread: the load, pauses, and programs that the engine makes hang."""

from __future__ import annotations

import itertools
import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager

from lab.claims.judge import PAUSES
from lab.core.model import NodeFault
from lab.core.signals import repeat_in_thread
from lab.experiment.model import Experiment
from lab.kubernetes.contract import PROJECT_FOLDER
from lab.nodes.remote.host import RemoteHost
from lab.nodes.ssh import SshHost
from lab.nodes.streams import Stream
from lab.observe.starvation import LOAD_FILE
from lab.runner.confinement import Confinement
from lab.runner.pauses import PauseDetector, explain_pauses, format_pauses
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Stage

logger = logging.getLogger(__name__)

TICK_S = 0.25
TICKS_PER_SAMPLE = 4
"""Only the clocks are read at every tick."""
NODE_SAMPLER = ("python3", "-S", f"{PROJECT_FOLDER}/node-scripts/cpu_waits.py")
Check = Callable[[], None]


def asks_for_contention(stage: Stage, experiment: Experiment) -> bool:
    """Return whether pods are meant to wait for a CPU: the experiment says so, or runs a busy neighbour or load."""
    if stage.quiet or experiment.node.contention:
        return True
    for name in stage.pods(experiment):
        if any(load.busy for load in experiment.cases[name].list_loads()):
            return True
    return False


def allows_confinement(stage: Stage, experiment: Experiment) -> bool:
    """Return whether one core is enough for the pods of a stage."""
    return stage.fits_one_core and not asks_for_contention(stage, experiment)


@contextmanager
def watch(stage: Stage, context: StageContext, confinement: Confinement) -> Iterator[None]:
    """Monitor the block, and save what was seen. Raise NodeFault after it if a program hung."""
    every_tick: list[Check] = []
    every_sample: list[Check] = []
    with ExitStack() as stack:
        every_sample.append(stack.enter_context(_record_load(stage, context)))
        every_sample.append(lambda: confinement.release_if_short(context.load))
        if stage.measures_time:
            every_tick.append(stack.enter_context(_record_pauses(stage, context)))
        if explain_hang := _choose_hang_check(context):
            every_sample.append(stack.enter_context(_detect_hangs(explain_hang)))
        stack.enter_context(_repeat(every_tick, every_sample, context))
        yield


@contextmanager
def _repeat(every_tick: Sequence[Check], every_sample: Sequence[Check], context: StageContext) -> Iterator[None]:
    """The first error of a check becomes a problem of the attempt. The thread goes on, or it would look paused."""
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
    """A stage that needs a quiet machine measures the CPU of its pods, so nothing is added to its node."""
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
def _record_pauses(stage: Stage, context: StageContext) -> Iterator[Check]:
    """Make a pause during the block the attempt's first problem, because it may have caused the other failures."""
    host = context.host
    outages_s = host.outages_s if stage.needs_connection and isinstance(host, RemoteHost) else []
    detector = PauseDetector(context.cluster, outages_s)
    try:
        try:
            yield detector.sample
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
    """The lab's own loads touch their memory in order, so only the user's programs are watched."""
    experiment = context.experiment
    runs_own_programs = experiment.node.real_images or any(step.exec for step in experiment.steps)
    return context.cluster.node.explain_hang if runs_own_programs else None


@contextmanager
def _detect_hangs(explain_hang: Callable[[], str]) -> Iterator[Check]:
    """A pod that hangs looks ready, with constant memory. A probe or a step may have ended it since."""
    causes: list[str] = []

    def check() -> None:
        if not causes and (cause := explain_hang()):
            causes.append(cause)

    yield check
    check()
    if causes:
        raise NodeFault(causes[0])
