"""Execute a plan: create nodes, install Kubernetes, run the stages and delete the nodes.

A failed stage becomes an attempt with UNKNOWN verdicts, and the next stage runs. A faulty node ends its cell.
"""

from __future__ import annotations

import os
import time
import traceback
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from multiprocessing import connection

from lab.claims.judge import PAUSES, PROBLEM
from lab.core.children import Child
from lab.core.files import explain_os_error
from lab.core.model import (
    EXIT_BUG,
    EXIT_OK,
    JSON,
    Cell,
    CleanupError,
    Interrupted,
    LabError,
    NodeError,
    NodeFault,
    ProviderRefusal,
    combine_exit_codes,
)
from lab.core.progress import Display
from lab.core.signals import ignore_signals, interrupt_on_signal
from lab.images.node import import_images, list_files
from lab.kubernetes.contract import Cluster
from lab.nodes import hugepages
from lab.nodes.contract import Node
from lab.nodes.local import kernel
from lab.results import revisions
from lab.results.reading import Reading, read
from lab.runner import cores, keeping
from lab.runner.bug_report import BugReport
from lab.runner.pauses import PauseDetector, explain_pauses, format_pauses
from lab.runner.plan import prepare_images
from lab.runner.prebuild import build_missing
from lab.runner.records import Lab, Plan, new_run_id
from lab.runner.schedule import (
    describe_conditions,
    estimate_duration,
    estimate_phases,
    select_pending,
    split_into_batches,
)
from lab.stages.common.context import StageContext
from lab.stages.common.contract import Stage
from lab.stages.steps import stage as steps
from lab.stages.steps import upgrade

__all__ = ["Lab", "Plan", "new_run_id", "run"]

SPARE_S = 3600.0
"""The grace period before `lab gc` considers a node leaked."""
KEPT_S = 8 * 3600.0
HAND_OVER_S = 15.0


def measure(cell: Cell, plan: Plan, lab: Lab) -> None:
    """Measure a cell on a temporary node."""
    stages = select_pending(cell, plan, lab)
    if not stages:
        lab.log(f"{cell.label}: nothing is missing")
        return
    phases = estimate_phases(cell, plan, lab)
    progress = CellRun(cell, plan, lab.display, phases, BugReport(cell, [stage.name for stage in stages], plan, lab))
    progress.report("install", "starting the node")
    has_steps = any(stage.name == steps.STAGE.name for stage in stages)
    cells = [cell, *(upgrade.list_targets(lab.experiment, cell) if has_steps else ())]
    files = {path: file for target in cells for path, file in lab.kubernetes.prepare(target, lab.provider.name).items()}
    if lab.experiment.program:
        files |= lab.kubernetes.prepare_program(lab.experiment.program)
    files |= list_files(lab.fetch_all_images(plan))
    if lab.should_fetch_addons(plan):
        files |= lab.kubernetes.prepare_addons(cell).files
    expected_s = max(sum(phases.values()), sum(stage.seconds(lab.experiment, plan.options) for stage in stages))
    expires_s = time.time() + max(SPARE_S + 3 * expected_s, 0 if plan.keep == "never" else expected_s + KEPT_S)
    try:
        with lab.provider.node(cell.version, expires_s=expires_s, files=files, keep=lambda: progress.is_kept) as node:
            _use_node(node, stages, progress, lab)
        progress.end("removal")
    finally:
        # The record only feeds estimates, so a failure to write it must not replace the outcome.
        with suppress(OSError):
            record = {"conditions": describe_conditions(plan, lab)}
            lab.store.write_record(plan.run_id, f"{cell.name}.{stages[0].name}", record | progress.to_json())


def _use_node(node: Node, stages: Sequence[Stage], progress: CellRun, lab: Lab) -> None:
    """Measure on a node. However that ends, decide whether to keep the node, and save its logs after a failure."""
    try:
        _install(node, progress, lab)
        _run_stages(stages, progress, lab)
    except OSError:
        # This machine failed, so the node's logs explain nothing.
        raise
    except LabError as error:
        progress.has_aborted = True
        if isinstance(error, NodeError) and (cause := node.explain_exit()):
            progress.failures.errors.append(cause)
            raise NodeFault(cause) from error
        progress.failures.errors.append(str(error))
        raise
    except Exception:
        progress.failures.errors.append(traceback.format_exc())
        raise
    finally:
        _release_node(node, progress, lab)


def _install(node: Node, progress: CellRun, lab: Lab) -> None:
    node.set_up()
    progress.end("boot")
    hugepages.reserve(node.host, lab.experiment.node.hugepages)
    progress.cluster = lab.kubernetes.install(
        node,
        progress.cell,
        lab.experiment.kubelet,
        user_access=progress.plan.keep != "never" or lab.experiment.runs_in_containers,
        isolated=lab.experiment.node.real_images,
    )
    if lab.experiment.uses_services:
        _start_services(progress, lab)
    if own_images := lab.fetch_all_images(progress.plan):
        progress.report("install", "importing images")
        import_images(node.host, own_images)
    if lab.experiment.program:
        lab.kubernetes.start_program(lab.experiment.program, progress.cluster)
    progress.cluster.check_node(lab.experiment, is_fresh=True)
    progress.end("install")
    lab.log(f"{progress.cell.label}: Kubernetes is ready on {node.id}")


def _start_services(progress: CellRun, lab: Lab) -> None:
    """Start Services and DNS for the pods of the experiment. Without them, the results say so for every pod."""
    cluster = progress.cluster
    assert cluster is not None
    assert cluster.extend is not None
    assert cluster.read_again is not None
    if reason := _explain_missing_services(cluster.node, progress, lab):
        lab.log(f"{progress.cell.label}: warning: the pods have no Services or DNS: {reason}")
        return
    progress.report("install", "starting kube-proxy and CoreDNS")
    cluster.extend(with_services=True, disk_thresholds=False)
    progress.cluster = cluster.read_again()


def _explain_missing_services(node: Node, progress: CellRun, lab: Lab) -> str:
    """Return why a node cannot run kube-proxy and CoreDNS, or an empty string."""
    if kernel.KUBE_PROXY in node.kernel_lacks:
        return f"the exported kernel lacks {kernel.KUBE_PROXY}"
    return lab.kubernetes.prepare_addons(progress.cell).problem


def _run_stages(stages: Sequence[Stage], progress: CellRun, lab: Lab) -> None:
    assert progress.cluster is not None
    for stage in stages:
        reading = collect(stage, progress.cluster, progress, lab)
        progress.end(stage.name)
        if reading.problem:
            progress.failures.errors.append(f"{stage.name}: {reading.problem}")
            progress.failures.raw_folders[stage.name] = reading.path / "raw"


def _release_node(node: Node, progress: CellRun, lab: Lab) -> None:
    """Save the logs of a failure, and announce the node if it is to be kept. Only an announced node is kept."""
    try:
        if progress.failures.errors:
            with suppress(OSError):
                progress.failures.save(node, progress.cluster)
    finally:
        ignore_signals()
        if progress.should_keep_node():
            _keep_node(node, progress, lab)


def _keep_node(node: Node, progress: CellRun, lab: Lab) -> None:
    # The closing lines are lost if the main process is killed.
    lab.log(f"{progress.cell.label}: the node is kept until `lab down {node.id}`")
    progress.is_kept = True
    limits = keeping.describe_failed_hand_over(lab)
    try:
        if progress.cluster is not None:
            limits = _hand_over(progress.cluster, progress, lab)
    except LabError as error:
        if not progress.has_aborted:
            raise
        # The error that ended the cell must not be replaced.
        lab.display.report_error(f"{progress.cell.label}: {lab.mask(str(error))}")
    finally:
        lab.kept.append(keeping.describe_kept_node(progress.cell, node, progress.cluster, lab, limits))


def _hand_over(cluster: Cluster, progress: CellRun, lab: Lab) -> str:
    lab.display.update(progress.cell.label, "preparing the cluster for your work", HAND_OVER_S)
    is_for_work = progress.plan.keep == "always" and not progress.has_aborted
    missing_services = ""
    if is_for_work and lab.needs_addons(progress.plan):
        missing_services = _explain_missing_services(cluster.node, progress, lab)
    return keeping.hand_over(cluster, lab, is_for_work=is_for_work, missing_services=missing_services)


def collect(stage: Stage, cluster: Cluster, progress: CellRun, lab: Lab) -> Reading:
    """Run one attempt of a stage; store its raw output if the node check passes afterwards, then judge it."""
    cell, plan = cluster.cell, progress.plan
    progress.report(stage.name, stage.name)
    attempt = lab.store.begin(
        cell=cell,
        stage=stage.name,
        stamp=lab.compute_stamp(stage, cell, plan.options),
        environment=cluster.environment,
        run_id=plan.run_id,
        quick=plan.options.quick,
        claim_digests=lab.claims.select_digests(stage.name, cell),
        uncountable=lab.claims.uncountable_reasons,
        scratch=lab.logs,
        extra={
            revisions.SOURCES: lab.experiment.source_digest,
            revisions.REVISION: revisions.CURRENT,
            "seed": plan.seed,
            "node": cluster.node.id,
            "side_by_side": min(plan.parallel, len(plan.cells)),
        },
    )
    context = StageContext(
        cluster=cluster,
        experiment=lab.experiment,
        save=attempt.save,
        params=stage.params(plan.options),
        seed=plan.seed,
        applied=progress.applied,
        take_turn=lab.turns.take,
        progress=lambda text: lab.log(f"{cell.label}: {text}"),
        status=lambda text, done: progress.report(stage.name, f"{stage.name}: {text}", done),
    )
    with attempt:
        for name, text in cluster.texts.items():
            attempt.save(name, text)
        try:
            with _record_pauses(context) if stage.measures_time else nullcontext():
                _collect_and_check(stage, context, lab)
        except NodeFault:
            lab.log(f"{cell.label}: {stage.name} was not stored; its raw output is in {attempt.path}")
            progress.failures.raw_folders[stage.name] = attempt.path / "raw"
            raise
        if context.problems:
            attempt.save(PROBLEM, "; ".join(context.problems) + "\n")
        return read(attempt.seal(), lab.claims)


@contextmanager
def _record_pauses(context: StageContext) -> Iterator[None]:
    """Make a pause during the block the attempt's first problem, because it may have caused the other failures."""
    detector = PauseDetector(context.cluster)
    try:
        with detector.watch():
            yield
        detector.compare_node_clock()
    finally:
        if detector.pauses:
            context.save(PAUSES, format_pauses(detector.pauses))
            context.problems.insert(0, explain_pauses(detector.pauses))
            context.progress(context.problems[0])


def _collect_and_check(stage: Stage, context: StageContext, lab: Lab) -> None:
    """Record a failure as a problem of the attempt, unless the node check finds its cause in the node."""
    try:
        stage.collect(context)
    except NodeFault:
        raise
    except LabError as error:
        context.cluster.check_node(lab.experiment)
        context.problems.append(lab.mask(str(error)))
        context.progress(f"{stage.name} failed: {context.problems[-1]}")
    else:
        context.cluster.check_node(lab.experiment)


@dataclass(frozen=True, slots=True)
class CellExit:
    """How a cell ended. ``refusal`` is the message of an error that stops the run; the parent reports it."""

    code: int
    refusal: str = ""
    kept: tuple[str, ...] = ()


def run(plan: Plan, lab: Lab) -> int:
    """Measure all cells and return the most severe exit code. Raise ProviderRefusal if every node was refused."""
    prepare_images(plan, lab)
    with lab.display.live(fork=lab.provider.is_local):
        with_addons = lab.should_fetch_addons(plan)
        build_missing(plan.cells, lab.kubernetes, lab.provider, lab.log, lab.display, with_addons=with_addons)
        if lab.experiment.program:
            # Built here, so that a compile error is reported once and not by every cell.
            lab.kubernetes.prepare_program(lab.experiment.program)
        batches, exits = split_into_batches(plan, lab), []
        for index, batch in enumerate(batches):
            remaining = sum(estimate_duration(later, lab) for later in batches[index:])
            lab.display.update("run", ", ".join(stage.name for stage in batch.stages), remaining)
            exits += run_in_parallel(batch, lab)
            if any(result.refusal for result in exits):
                break
    code = combine_exit_codes(result.code for result in exits)
    if refusals := [result.refusal for result in exits if result.refusal]:
        if len(refusals) == len(exits):
            error = ProviderRefusal(refusals[0])
            error.exit_code = code
            raise error
        lab.display.report_error(f"the remaining cells were not measured: {refusals[0]}")
    return code


def run_in_parallel(plan: Plan, lab: Lab) -> list[CellExit]:
    """Run every cell in its own process. On a signal, terminate the processes and wait for their cleanup."""
    waiting, exits = list(plan.cells), []
    running: dict[Child[CellExit], Cell] = {}
    free, pinned = list(plan.cpu_sets), dict[Cell, frozenset[int]]()
    if lab.provider.is_local:
        lab = replace(lab, turns=cores.share(lab.experiment.node.cpus, plan.parallel))
    for cell in waiting:
        lab.display.pause(cell.label, "waiting")
    try:
        while waiting or running:
            while waiting and len(running) < plan.parallel:
                if free:
                    pinned[waiting[0]] = free.pop(0)
                function = partial(_measure_in_child, waiting[0], plan, lab, pinned.get(waiting[0]))
                child = Child(function, fork=lab.provider.is_local)
                running[child] = waiting.pop(0)
                child.start()
            ended = connection.wait([child.process.sentinel for child in running])
            for child in [child for child in running if child.process.sentinel in ended]:
                if (result := child.join()) is None:
                    problem = "its process ended unexpectedly; run `lab gc` to delete its node"
                    _report_leak(running[child], problem, lab)
                    result = CellExit(NodeError.exit_code if (child.process.exitcode or 0) < 0 else EXIT_BUG)
                exits.append(result)
                if cpus := pinned.get(running.pop(child)):
                    free.append(cpus)
                if result.refusal:
                    waiting.clear()
    except BaseException:
        for child in running:
            child.stop()
        exits += filter(None, [child.join() for child in running])
        # A leaked node may cost money, so this error takes precedence over the interruption.
        if any(result.code == CleanupError.exit_code and not result.refusal for result in exits):
            raise CleanupError("some resources were left behind (see above); run `lab gc` to delete them") from None
        raise
    finally:
        lab.kept.extend(text for result in exits for text in result.kept)
    return exits


def _measure_in_child(cell: Cell, plan: Plan, lab: Lab, cpus: frozenset[int] | None) -> CellExit:
    own = replace(lab, kept=[])
    return replace(_measure_and_catch(cell, plan, own, cpus), kept=tuple(own.kept))


def _measure_and_catch(cell: Cell, plan: Plan, lab: Lab, cpus: frozenset[int] | None) -> CellExit:
    """Run :func:`measure`, converting errors to exit codes."""
    status = "stopped"
    try:
        if cpus:
            # The node and its control plane inherit this.
            os.sched_setaffinity(0, cpus)
        # The heartbeat's thread has to start while signals are still blocked.
        with lab.display.heartbeat(), interrupt_on_signal():
            measure(cell, plan, lab)
        status = "done"
        return CellExit(EXIT_OK)
    except ProviderRefusal as error:
        return CellExit(error.exit_code, str(error))
    except OSError as error:
        # A full or read-only disk would fail every further cell.
        return CellExit(NodeError.exit_code, explain_os_error(error))
    except CleanupError as error:
        _report_leak(cell, lab.mask(str(error)), lab)
        return CellExit(error.exit_code)
    except LabError as error:
        lab.display.report_error(f"{cell.label}: {lab.mask(str(error))}")
        return CellExit(error.exit_code)
    except Interrupted as error:
        lab.log(f"{cell.label}: {error}")
        return CellExit(error.exit_code)
    except Exception:
        lab.display.report_error(f"{cell.label}: {traceback.format_exc()}")
        return CellExit(EXIT_BUG)
    finally:
        lab.display.pause(cell.label, status)


def _report_leak(cell: Cell, problem: str, lab: Lab) -> None:
    """Report a node that may have outlived its run."""
    lab.display.report_error(f"{cell.label}: {problem}. {keeping.describe_price(lab)}".strip())


class CellRun:
    """The progress, cluster, failures, applied objects and phase timings of a cell."""

    def __init__(
        self, cell: Cell, plan: Plan, display: Display, expected: Mapping[str, float], failures: BugReport
    ) -> None:
        self.cell = cell
        self.plan = plan
        self.failures = failures
        self.cluster: Cluster | None = None
        self.is_kept = False
        self.has_aborted = False
        """Whether an error ended the cell, so that its cluster may not work."""
        self.applied: dict[str, set[str]] = {}
        self._display = display
        self._expected = expected
        self._seconds: dict[str, float] = {}
        self._since = time.monotonic()

    def should_keep_node(self) -> bool:
        """Return whether ``--keep`` applies. A node that was interrupted before it was ready is of no use."""
        if self.failures.errors:
            return self.plan.keep != "never"
        return self.plan.keep == "always" and "install" in self._seconds

    def report(self, phase: str, status: str, done: float = 0.0) -> None:
        """Show the current activity; ``done`` is the completed fraction of the phase."""
        remaining = sum(seconds for name, seconds in self._expected.items() if name not in self._seconds)
        self._display.update(self.cell.label, status, remaining - done * self._expected[phase])

    def end(self, phase: str) -> None:
        """Record the duration of the phase that just ended."""
        now = time.monotonic()
        self._seconds[phase] = round(now - self._since, 1)
        self._since = now

    def to_json(self) -> JSON:
        """Return the run record to store."""
        options = asdict(self.plan.options)
        return {"cell": self.cell.as_json(), "run": self.plan.run_id, "options": options, "seconds": self._seconds}
