"""The lifecycle: a node, Kubernetes on it, the stages, and nothing left behind.

Start reading at :func:`measure`. Raw texts are stored before anybody reads them; a stage that fails is an attempt whose
verdict is UNKNOWN, and the next one goes on; a lost node ends its cell.
"""

from __future__ import annotations

import secrets
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from multiprocessing import connection, get_context
from multiprocessing.context import ForkProcess
from pathlib import Path
from typing import Any

from lab.claims import history
from lab.claims.judge import PROBLEM
from lab.core.model import (
    EXIT_FAULT,
    EXIT_OK,
    JSON,
    Cell,
    Interrupted,
    LabError,
    LeftBehind,
    NodeError,
    Outcome,
    Stamp,
    TransportError,
    heaviest_code,
)
from lab.core.progress import Display
from lab.core.signals import ignore_signals, interrupt_on_signal
from lab.experiment import Experiment
from lab.kubernetes import Kubernetes, distro
from lab.kubernetes.contract import Cluster
from lab.nodes.contract import Node, Provider
from lab.results.reading import Reading, read
from lab.results.store import Store
from lab.runner.prebuild import build_missing
from lab.stages.context import StageContext
from lab.stages.contract import Stage
from lab.stages.steps import stage as steps
from lab.stages.steps import upgrade

SPARE_S = 3600.0
"""How much longer than expected a node may live before `lab gc` takes it for left behind."""
KEPT_S = 8 * 3600.0
LOCAL_NODE_S, NODE_S = 15.0, 60.0
"""What a node and Kubernetes on it take, roughly."""


def new_run_id() -> str:
    """A name that sorts by time."""
    return f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}-{secrets.token_hex(2)}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What is to be measured. ``options`` (quick, reps, order) decide the stages' sampling parameters."""

    run_id: str
    cells: tuple[Cell, ...]
    stages: tuple[Stage, ...]
    options: Mapping[str, Any]
    seed: int
    keep: str = "never"
    only_missing: bool = False
    parallel: int = 1
    nodes_per_cell: int = 1
    node_number: int = 1

    def row(self, cell: Cell) -> str:
        """Return the name of a cell's progress row."""
        return cell.label if self.node_number == 1 else f"{cell.label}, node {self.node_number}"

    def seconds(self) -> float:
        """Expected time of one cell."""
        return NODE_S + sum(stage.seconds(self.options) for stage in self.stages)


@dataclass(frozen=True, slots=True, kw_only=True)
class Lab:
    """What measuring needs: where nodes and Kubernetes come from, the experiment, and where results go."""

    provider: Provider
    kubernetes: Kubernetes
    experiment: Experiment
    scripts: Mapping[str, str]
    claims: history.ClaimFile
    store: Store
    logs: Path
    say: Callable[[str], None]
    display: Display = field(default_factory=Display)


def measure(cell: Cell, plan: Plan, lab: Lab) -> None:
    """One cell on a node of its own, which is gone afterwards."""
    stages = to_measure(cell, plan, lab)
    if not stages:
        lab.say(f"{plan.row(cell)}: nothing is missing")
        return
    progress = CellRun(cell, plan, lab.display, expected_phases(cell, plan, lab))
    progress.report("install", "starting the node")
    cells = [cell, *(upgrade.upgrade_targets(lab.experiment, cell) if steps.STAGE in stages else ())]
    files = {path: file for each in cells for path, file in lab.kubernetes.prepare(each, lab.provider.name).items()}
    if lab.experiment.program:
        files |= lab.kubernetes.prepare_program(lab.experiment.program)
    expires_s = time.time() + SPARE_S + 3 * plan.seconds() + (0 if plan.keep == "never" else KEPT_S)
    name = f"{cell.name.partition('+')[0]}-{plan.run_id}-{plan.cells.index(cell) + 1}".lower()
    try:
        with lab.provider.node(name, expires_s=expires_s, files=files, keep=progress.keeps_node) as node:
            progress.end("boot")
            _measure_on(node, stages, progress, lab)
        progress.end("removal")
    finally:
        lab.store.write_record(plan.run_id, f"{cell.name}.{stages[0].name}", progress.record())


def _measure_on(node: Node, stages: Sequence[Stage], progress: CellRun, lab: Lab) -> None:
    """Kubernetes on the node, then the stages. What explains a failure is saved before the node goes."""
    cell, plan = progress.cell, progress.plan
    cluster = None
    try:
        cluster = lab.kubernetes.install(node, cell, lab.experiment.kubelet)
        if lab.experiment.program:
            lab.kubernetes.start_program(lab.experiment.program, cluster)
        progress.end("install")
        lab.say(f"{cell.label}: Kubernetes is ready on {node.id}")
        for stage in stages:
            problem = collect(stage, cluster, progress, lab).problem
            progress.end(stage.name)
            progress.has_failed = progress.has_failed or bool(problem)
    except Exception:
        progress.has_failed = True
        raise
    finally:
        if progress.has_failed:
            logs = lab.logs / plan.run_id / f"{cell.name}.{stages[0].name}"
            lab.kubernetes.save_logs(node, cluster, logs)
            lab.say(f"{cell.label}: logs are in {logs}")
        if cluster and progress.keeps_node():
            kubectl = cluster.kubectl
            lab.say(f"{node.id} stays: `lab ssh {node.id}`. For its pods, on {kubectl.host.name}:")
            lab.say(f"{' '.join(kubectl.argv)} --kubeconfig={kubectl.kubeconfig} get pods -A")
        ignore_signals()


def collect(stage: Stage, cluster: Cluster, progress: CellRun, lab: Lab) -> Reading:
    """One attempt: what the node says is stored, then read, then judged."""
    cell, plan = cluster.cell, progress.plan
    progress.report(stage.name, stage.name)
    attempt = lab.store.begin(
        cell=cell,
        stage=stage.name,
        stamp=stamp(stage, cell, plan, lab),
        environment=cluster.environment,
        run_id=plan.run_id,
        quick=bool(plan.options["quick"]),
        claim_digests=lab.claims.select_digests(stage.name, cell),
        uncountable=lab.claims.uncountable_reasons,
        scratch=lab.logs,
        extra={
            "seed": plan.seed,
            "node": cluster.node.id,
            "side_by_side": min(plan.parallel, plan.nodes_per_cell * len(plan.cells)),
        },
    )
    context = StageContext(
        cluster=cluster,
        experiment=lab.experiment,
        save=attempt.save,
        params=stage.params(plan.options),
        seed=plan.seed,
        progress=lambda text: lab.say(f"{cell.label}: {text}"),
        status=lambda text, done: progress.report(stage.name, f"{stage.name}: {text}", done),
    )
    with attempt:
        for name, text in cluster.texts.items():
            attempt.save(name, text)
        try:
            stage.collect(context)
        except TransportError:
            lab.say(f"{cell.label}: the incomplete raw output of {stage.name} is in {attempt.path}")
            raise
        except LabError as error:
            lab.say(f"{cell.label}: {stage.name} failed: {error}")
            attempt.save(PROBLEM, f"{error}\n")
        return read(attempt.seal(), lab.claims)


def stamp(stage: Stage, cell: Cell, plan: Plan, lab: Lab) -> Stamp:
    """Everything that decides what the stage collects in this cell."""
    return stage.stamp(lab.experiment, lab.scripts, plan.options, distro(cell.distro).script_replacements)


def to_measure(cell: Cell, plan: Plan, lab: Lab) -> tuple[Stage, ...]:
    """The stages of the plan, or those of which nothing stored has the answer."""
    return tuple(stage for stage in plan.stages if not (plan.only_missing and is_measured(cell, stage, plan, lab)))


def is_measured(cell: Cell, stage: Stage, plan: Plan, lab: Lab) -> bool:
    """Whether the newest attempt that counts was collected as today, on such a node, and answers every claim."""
    found = [attempt for attempt in lab.store.attempts(cell=cell, stage=stage.name) if attempt.countable]
    if not found:
        return False
    newest = max(found, key=lambda attempt: attempt.started)
    where = newest.environment.must_agree
    is_here = where["provider"] == lab.provider.name and lab.provider.engine() in (None, where["engine"])
    is_today = newest.stamp.digest == stamp(stage, cell, plan, lab).digest
    return is_here and is_today and Outcome.UNKNOWN not in outcomes([read(newest, lab.claims)])


def run(plan: Plan, lab: Lab) -> int:
    """Measure all cells and return the most severe exit code."""
    with lab.display.live():
        build_missing(plan.cells, lab.kubernetes, lab.provider, lab.say, lab.display)
        if lab.experiment.program:
            # Built here, so that a compile error is reported once and not by every cell.
            lab.kubernetes.prepare_program(lab.experiment.program)
        batches, codes = split_into_batches(plan, lab), []
        for index, batch in enumerate(batches):
            remaining = sum(expected_duration(later, lab) for later in batches[index:])
            lab.display.update("run", ", ".join(stage.name for stage in batch.stages), remaining)
            codes.append(side_by_side(batch, lab))
    return heaviest_code(codes)


def split_into_batches(plan: Plan, lab: Lab) -> list[Plan]:
    """Split a plan: first the stages that can run in parallel, then those that need this machine to themselves."""
    if plan.parallel == 1 or len(plan.cells) == 1:
        return [replace(plan, parallel=1)]
    if not lab.provider.is_local:
        return [plan]
    shared = replace(plan, stages=tuple(stage for stage in plan.stages if not stage.quiet))
    exclusive = replace(plan, stages=tuple(stage for stage in plan.stages if stage.quiet), parallel=1)
    return [batch for batch in (shared, exclusive) if batch.stages]


def split_into_jobs(batch: Plan, lab: Lab) -> list[tuple[Cell, Plan]]:
    """Return what each node measures. If two local nodes per cell fit, the longest stage gets its own."""
    longest, *others = sorted(batch.stages, key=lambda stage: -stage.seconds(batch.options))
    has_room = lab.provider.is_local and batch.keep == "never" and batch.parallel >= 2 * len(batch.cells)
    if not has_room or sum(stage.seconds(batch.options) for stage in others) < 4 * LOCAL_NODE_S:
        return [(cell, batch) for cell in batch.cells]
    first = replace(batch, nodes_per_cell=2, stages=(longest,))
    second = replace(first, node_number=2, stages=tuple(stage for stage in batch.stages if stage is not longest))
    return [(cell, part) for cell in batch.cells for part in (first, second)]


def side_by_side(plan: Plan, lab: Lab) -> int:
    """Each cell in a process of its own, as many at once as the plan allows.

    A signal to this process reaches them, and they clean up.
    """
    waiting, codes = split_into_jobs(plan, lab), []
    running: list[ForkProcess] = []
    for cell, part in waiting:
        lab.display.pause(part.row(cell), "waiting")
    try:
        while waiting or running:
            while waiting and len(running) < plan.parallel:
                process = get_context("fork").Process(target=_measure_alone, args=(*waiting.pop(0), lab))
                process.start()
                running.append(process)
            connection.wait([process.sentinel for process in running])
            for process in [process for process in running if not process.is_alive()]:
                running.remove(process)
                killed = process.exitcode is None or process.exitcode < 0
                codes.append(NodeError.exit_code if killed else process.exitcode or EXIT_OK)
    finally:
        for process in running:
            process.terminate()
        for process in running:
            process.join()
        # Said instead of the interruption: it may cost money.
        if any(process.exitcode == LeftBehind.exit_code for process in running):
            raise LeftBehind("something was left behind, see above; `lab gc` tries again")
    return heaviest_code(codes)


def _measure_alone(cell: Cell, plan: Plan, lab: Lab) -> None:
    """:func:`measure` as a process: an error ends it with its exit code."""
    status = "stopped"
    with interrupt_on_signal():
        try:
            measure(cell, plan, lab)
            status = "done"
        except (LabError, Interrupted) as error:
            lab.say(f"{cell.label}: {error}")
            raise SystemExit(error.exit_code) from None
        except Exception:
            lab.say(f"{cell.label}: {traceback.format_exc()}")
            raise SystemExit(EXIT_FAULT) from None
        finally:
            lab.display.pause(plan.row(cell), status)


class CellRun:
    """How the run of one cell goes: whether something failed, and where the time went."""

    def __init__(self, cell: Cell, plan: Plan, display: Display, expected: Mapping[str, float]) -> None:
        self.cell, self.plan = cell, plan
        self._display, self._expected = display, expected
        self.has_failed = False
        self._seconds: dict[str, float] = {}
        self._since = time.monotonic()

    def keeps_node(self) -> bool:
        """Whether the node stays afterwards."""
        return self.plan.keep == "always" or (self.plan.keep == "failed" and self.has_failed)

    def report(self, phase: str, status: str, done: float = 0.0) -> None:
        """Show the current activity; ``done`` is the completed fraction of the phase."""
        remaining = sum(seconds for name, seconds in self._expected.items() if name not in self._seconds)
        self._display.update(self.plan.row(self.cell), status, remaining - done * self._expected[phase])

    def end(self, phase: str) -> None:
        """All time since the last phase was this one's."""
        now = time.monotonic()
        self._seconds[phase] = round(now - self._since, 1)
        self._since = now

    def record(self) -> JSON:
        """Plain form for the record of the run."""
        plan = self.plan
        return {
            "cell": self.cell.as_json(), "run": plan.run_id, "options": dict(plan.options), "seconds": self._seconds
        }  # fmt: skip


def expected_phases(cell: Cell, plan: Plan, lab: Lab) -> dict[str, float]:
    """Estimate the seconds of each phase of a cell: as in the last run with the same options, else a default."""
    stages = to_measure(cell, plan, lab)
    if not stages:
        return {}
    previous: dict[str, float] = {}
    for record in lab.store.records():
        if record["options"] == dict(plan.options) and record["cell"] == cell.as_json():
            previous |= record["seconds"]
    defaults = {"boot": 0.0, "install": LOCAL_NODE_S if lab.provider.is_local else NODE_S}
    defaults |= {stage.name: stage.seconds(plan.options) for stage in stages}
    return {phase: previous.get(phase, seconds) for phase, seconds in defaults.items()}


def expected_seconds(plan: Plan, lab: Lab) -> Mapping[Cell, float]:
    """Estimate how long each cell needs a node."""
    return {cell: sum(expected_phases(cell, plan, lab).values()) for cell in plan.cells}


def expected_duration(plan: Plan, lab: Lab) -> float:
    """Estimate the wall-clock seconds of a plan."""
    total = 0.0
    for batch in split_into_batches(plan, lab):
        lanes = [0.0] * batch.parallel
        for cell, part in split_into_jobs(batch, lab):
            lanes[lanes.index(min(lanes))] += sum(expected_phases(cell, part, lab).values())
        total += max(lanes)
    return total


def outcomes(attempts: Sequence[Reading]) -> list[Outcome]:
    """Outcomes of all claims of some attempts."""
    return [verdict.outcome for attempt in attempts for verdict in attempt.verdicts]
