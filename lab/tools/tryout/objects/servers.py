"""Get the responses of each version: from an API server alone on this machine, or else from k3s on a node."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

from lab.core.model import EXIT_NODE, EXIT_OK, Cell, NodeError, ProviderRefusal
from lab.core.signals import interrupt_on_signal, wait_for_result
from lab.kubernetes import api_server
from lab.runner.lab import Lab
from lab.runner.plan import Plan, new_run_id
from lab.runner.schedule import set_parallel
from lab.stages import dry_run
from lab.stages.common.context import StageContext
from lab.stages.common.contract import Options
from lab.terminal import console
from lab.tools.tryout.objects.submitting import Submission, submit
from lab.tools.tryout.run import run_pods

Submissions = Mapping[Cell, Sequence[Submission]]


def ask_versions(lab: Lab, cache: Path, submissions: Submissions) -> tuple[dict[Cell, str], int]:
    """Return the records of each version that has answered, and an exit code. Raise NodeError if none has."""
    wanted = {cell: own for cell, own in submissions.items() if own}
    records, code = _ask_locally(lab, cache, wanted) if lab.provider.is_local else _ask_on_nodes(lab, wanted)
    return {cell: "" for cell in submissions if cell not in wanted} | records, code


def _ask_locally(lab: Lab, cache: Path, submissions: Submissions) -> tuple[dict[Cell, str], int]:
    cells = list(submissions)
    size = max(2, len(os.sched_getaffinity(0)))
    records: dict[Cell, str] = {}
    with interrupt_on_signal():
        for start in range(0, len(cells), size):
            records |= _ask_together(lab, cache, {cell: submissions[cell] for cell in cells[start : start + size]})
    if not records:
        raise NodeError("no API server has answered; see the errors above")
    return records, EXIT_OK if len(records) == len(cells) else EXIT_NODE


def _ask_together(lab: Lab, cache: Path, submissions: Submissions) -> dict[Cell, str]:
    """After a signal, the servers stop first, which ends the threads that wait for them."""
    records = {}
    with ThreadPoolExecutor(len(submissions)) as pool, ExitStack() as servers:
        futures = {}
        for cell, own in submissions.items():
            if _prepare(lab, cell):
                lab.log(f"{cell.label}: asking the API server")
                server = servers.enter_context(api_server.start(cache, lab.kubernetes.releases, cell))
                futures[cell] = pool.submit(_ask, server, own)
        for cell, future in futures.items():
            try:
                records[cell] = wait_for_result(future)
            except NodeError as error:
                console.print_error(f"{cell.label}: {error}")
    return records


def _prepare(lab: Lab, cell: Cell) -> bool:
    """Get the binaries of a version. One that cannot be had does not keep the others from answering."""
    try:
        lab.kubernetes.prepare(cell, lab.provider.name)
    except ProviderRefusal:
        raise
    except NodeError as error:
        console.print_error(f"{cell.label}: {error}")
        return False
    return True


def _ask(server: api_server.ApiServer, submissions: Sequence[Submission]) -> str:
    server.wait_ready()
    try:
        return submit(server.kubectl, submissions)
    finally:
        # An exit is the cause of any other error.
        server.check_alive()


def _ask_on_nodes(lab: Lab, submissions: Submissions) -> tuple[dict[Cell, str], int]:
    """The pods get nodes of their own afterwards, so that no Namespace or definition of the input reaches them."""
    stage = replace(dry_run.STAGE, validate=lambda setup: None, collect=partial(_collect, submissions))
    options = Options(quick=True, reps=1)
    plan = Plan(run_id=new_run_id(), cells=tuple(submissions), stages=(stage,), options=options, seed=0)
    readings, code = run_pods(set_parallel(plan, lab, None), lab, on_kept=console.show)
    return {reading.cell: reading.raw()[dry_run.FILE] for reading in readings[stage.name]}, code


def _collect(submissions: Submissions, ctx: StageContext) -> None:
    ctx.save(dry_run.FILE, submit(ctx.kubectl, submissions[ctx.cluster.cell]))
