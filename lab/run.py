"""The lifecycle: a node, Kubernetes on it, the stages, and nothing left behind.

Start reading at :func:`measure`. Raw texts are stored before anybody reads them; a stage that fails is an attempt whose
verdict is UNKNOWN, and the next one goes on; a lost node ends its cell.
"""

from __future__ import annotations

import secrets
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from multiprocessing import connection, get_context
from multiprocessing.context import ForkProcess
from pathlib import Path
from typing import Any

from lab.claims import history
from lab.claims.judge import PROBLEM
from lab.kubernetes import Kubernetes, distro
from lab.kubernetes.contract import Cluster
from lab.manifests import Experiment
from lab.model import (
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
from lab.nodes.contract import Node, Provider
from lab.provisions import build_missing
from lab.reading import Reading, read
from lab.signals import ignore_signals, interrupt_on_signal
from lab.stages import steps, upgrade
from lab.stages.context import StageContext
from lab.stages.contract import Stage
from lab.store import Store, json_text

SPARE_S = 3600.0
"""How much longer than expected a node may live before `lab gc` takes it for left behind."""
KEPT_S = 8 * 3600.0
NODE_S = 60.0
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


def measure(cell: Cell, plan: Plan, lab: Lab) -> None:
    """One cell on a node of its own, which is gone afterwards."""
    stages = to_measure(cell, plan, lab)
    if not stages:
        lab.say(f"{cell.label}: nothing is missing")
        return
    progress = CellRun(cell, plan)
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
            problem = collect(stage, cluster, plan, lab).problem
            progress.end(stage.name)
            progress.has_failed = progress.has_failed or bool(problem)
    except Exception:
        progress.has_failed = True
        raise
    finally:
        if progress.has_failed:
            logs = lab.logs / plan.run_id / cell.name
            lab.kubernetes.save_logs(node, cluster, logs)
            lab.say(f"{cell.label}: logs are in {logs}")
        if cluster and progress.keeps_node():
            kubectl = cluster.kubectl
            lab.say(f"{node.id} stays: `lab ssh {node.id}`. For its pods, on {kubectl.host.name}:")
            lab.say(f"{' '.join(kubectl.argv)} --kubeconfig={kubectl.kubeconfig} get pods -A")
        ignore_signals()


def collect(stage: Stage, cluster: Cluster, plan: Plan, lab: Lab) -> Reading:
    """One attempt: what the node says is stored, then read, then judged."""
    cell, quick = cluster.cell, bool(plan.options["quick"])
    lab.say(f"{cell.label}: {stage.title}")
    attempt = lab.store.begin(
        cell=cell,
        stage=stage.name,
        stamp=stamp(stage, cell, plan, lab),
        environment=cluster.environment,
        run_id=plan.run_id,
        quick=quick,
        claim_digests=lab.claims.select_digests(stage.name, cell),
        uncountable=lab.claims.uncountable_reasons,
        scratch=lab.logs,
        extra={"seed": plan.seed, "node": cluster.node.id, "side_by_side": min(plan.parallel, len(plan.cells))},
    )
    context = StageContext(
        cluster=cluster,
        experiment=lab.experiment,
        save=attempt.save,
        params=stage.params(plan.options),
        seed=plan.seed,
        progress=lambda text: lab.say(f"{cell.label}: {text}"),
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
    """All cells; the exit code of the heaviest problem.

    Stages that tolerate neighbours run in parallel first; stages that need this machine to themselves then run one at a
    time.
    """
    build_missing(plan.cells, lab.kubernetes, lab.provider, lab.say)
    if lab.experiment.program:
        # Here, so that a mistake in it is said once, and not by every cell.
        lab.kubernetes.prepare_program(lab.experiment.program)
    quiet = tuple(stage for stage in plan.stages if stage.quiet)
    shared = tuple(stage for stage in plan.stages if not stage.quiet)
    alone = replace(plan, parallel=1)
    if plan.parallel == 1 or len(plan.cells) == 1:
        return side_by_side(alone, lab)
    if not lab.provider.is_local:
        return side_by_side(plan, lab)
    codes = [side_by_side(replace(plan, stages=shared), lab)] if shared else []
    codes += [side_by_side(replace(alone, stages=quiet), lab)] if quiet else []
    return heaviest_code(codes)


def side_by_side(plan: Plan, lab: Lab) -> int:
    """Each cell in a process of its own, as many at once as the plan allows.

    A signal to this process reaches them, and they clean up.
    """
    waiting, codes = list(plan.cells), []
    running: list[ForkProcess] = []
    try:
        while waiting or running:
            while waiting and len(running) < plan.parallel:
                process = get_context("fork").Process(target=_measure_alone, args=(waiting.pop(0), plan, lab))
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
    with interrupt_on_signal():
        try:
            measure(cell, plan, lab)
        except (LabError, Interrupted) as error:
            lab.say(f"{cell.label}: {error}")
            raise SystemExit(error.exit_code) from None
        except Exception:
            lab.say(f"{cell.label}: {traceback.format_exc()}")
            raise SystemExit(EXIT_FAULT) from None


class CellRun:
    """How the run of one cell goes: whether something failed, and where the time went."""

    def __init__(self, cell: Cell, plan: Plan) -> None:
        self.cell, self.plan = cell, plan
        self.has_failed = False
        self._seconds: dict[str, float] = {}
        self._since = time.monotonic()

    def keeps_node(self) -> bool:
        """Whether the node stays afterwards."""
        return self.plan.keep == "always" or (self.plan.keep == "failed" and self.has_failed)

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


def expected_seconds(plan: Plan, lab: Lab) -> Mapping[Cell, float]:
    """What each cell will take: what it took the last time with the same options, else a rough guess."""
    known: dict[str, dict[str, float]] = {}
    for record in lab.store.records():
        if record["options"] == dict(plan.options):
            known.setdefault(json_text(record["cell"]), {}).update(record["seconds"])

    def one(cell: Cell) -> float:
        before = known.get(json_text(cell.as_json()), {})
        stages = sum(before.get(stage.name, stage.seconds(plan.options)) for stage in plan.stages)
        return before.get("boot", 0) + before.get("install", NODE_S) + stages

    return {cell: one(cell) for cell in plan.cells}


def outcomes(attempts: Sequence[Reading]) -> list[Outcome]:
    """Outcomes of all claims of some attempts."""
    return [verdict.outcome for attempt in attempts for verdict in attempt.verdicts]
