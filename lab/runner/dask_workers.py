"""Distribute a run over Dask workers: each task calls `lab run` for one Kubernetes version with its feature gates."""

import io
import json
import os
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Container, Sequence
from pathlib import Path
from typing import Any

from filelock import FileLock

from lab.claims.judge import CRASH
from lab.core.files import write_atomically
from lab.core.model import EXIT_BUG, EXIT_OK, JSON, Cell, CleanupError, NodeError, UsageError, combine_exit_codes
from lab.core.presence import is_file
from lab.experiment.model import Experiment
from lab.results.importing import plan_import, store_offers
from lab.results.reading import read_all
from lab.results.store import Attempt, Store
from lab.runner.failures import CellFailure, OnFailure
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.rounds import run_rounds

FAILURE_FILE = "_LAB_WORKER_FAILURE_FILE"
"""The name of an environment variable that holds a path. `lab run` writes the cause of a failure to that path.

A Dask worker sets the variable when it starts `lab run`. Users do not set it.
"""


class WorkerError(NodeError):
    """`lab run` failed on a Dask worker. ``details`` has the fields for a CellFailure, if the run reported any."""

    def __init__(self, message: str, details: JSON | None = None) -> None:
        super().__init__(message)
        self.details = details or {}


def run_on_dask(address: str, plan: Plan, lab: Lab, on_failure: OnFailure) -> int:
    """Measure each Kubernetes version of the plan on a Dask worker, import the results, and return an exit code."""
    from dask.distributed import Client, as_completed

    experiment = _pack(lab.experiment.folder, *_list_sent_files(lab.experiment))
    codes = [EXIT_OK]
    try:
        cluster = Client(address)  # type: ignore[no-untyped-call]
    except (OSError, ValueError) as error:
        raise NodeError(f"--dask {address}: cannot connect to the scheduler: {error}") from error
    with cluster as client:

        def run_round(current: Plan, report_failure: OnFailure) -> Container[Cell]:
            cells_by_task = {}
            for cell in current.cells:
                args = current.list_arguments(cell)
                task = client.submit(measure_on_worker, experiment, args, plan.run_id, pure=False, retries=1)
                cells_by_task[task] = cell
            for task in as_completed(cells_by_task):  # type: ignore[no-untyped-call]
                codes.append(_receive_results(task, cells_by_task[task], plan, lab, report_failure))
            return current.cells if CleanupError.exit_code in codes else ()

        run_rounds(plan, lab, run_round, on_failure)
    return combine_exit_codes(codes)


def _list_sent_files(experiment: Experiment) -> list[str]:
    """Return the files that a worker needs, relative to the experiment's folder. Raise UsageError for one outside."""
    names = ["CLAIM.md", *(f"manifests/{name}" for name in _list_files(experiment.folder / "manifests"))]
    if program := experiment.program:
        module = [f"{program.name}/{name}" for name in _list_files(program.path)]
        names += module if program.is_module else [program.name]
    if experiment.dry_runs and not experiment.dry_runs.error:
        names.append(str(experiment.get_settings("dry-run").manifest))
    for name in names:
        if os.path.isabs(name) or os.path.normpath(name).startswith("../"):
            raise UsageError(f"--dask: workers get only the experiment's folder, so name {name} by a path within it")
    return list(dict.fromkeys(map(os.path.normpath, names)))


def _list_files(folder: Path) -> list[Path]:
    return [path.relative_to(folder) for path in sorted(folder.rglob("*")) if is_file(path)]


def _receive_results(task: Any, cell: Cell, plan: Plan, lab: Lab, on_failure: OnFailure) -> int:
    """Import the results of a Dask task that has ended, and return the exit code for the version that it measured."""
    if task.status != "finished":
        error = task.exception() if task.status == "error" else "the connection to the scheduler was lost"
        if isinstance(error, WorkerError) and error.details:
            failure = CellFailure(cell=cell, **error.details)
        else:
            failure = CellFailure(cell=cell, cause=str(error))
        # A failed build is the same for every cell, so only the ending reports it.
        if not failure.is_build:
            lab.display.report_error(f"{cell.label}: {error}")
        on_failure(failure)
        return NodeError.exit_code
    results, left_behind = task.result()
    with tempfile.TemporaryDirectory() as folder:
        _unpack(results, Path(folder))
        quick = plan.options.quick
        received = Store(Path(folder)).attempts(quick=quick)
        offers = plan_import(received, lab.store.attempts(quick=quick), lab.claims)
        stored = store_offers(offers, lab.store, plan.run_id)
    lab.log(f"{cell.label}: results received")
    for reading in read_all(stored, lab.claims, lab.experiment):
        lab.announce_result(reading)
    if left_behind:
        cause = f"resources were left behind on the worker: {left_behind}"
        lab.display.report_error(f"{cell.label}: {cause}")
        on_failure(CellFailure(cell=cell, cause=cause))
        return CleanupError.exit_code
    return NodeError.exit_code if any(map(_has_crash, received)) else EXIT_OK


def _has_crash(attempt: Attempt) -> bool:
    return f"raw/{CRASH}" in attempt.files


def measure_on_worker(experiment: bytes, args: list[str], run_id: str) -> tuple[bytes, str]:
    """Run `lab run` with ``args`` on a Dask worker. ``experiment`` is the experiment's folder as a tar.gz archive.

    Return a pair. The first item is the results folder as a tar.gz archive. The second item is the end of the log if
    `lab run` failed to clean up (for example, to delete its node), and otherwise an empty string.
    """
    failed_build = Path(tempfile.gettempdir()) / "lab-cell.failed-build.json"
    with (
        tempfile.TemporaryDirectory(prefix="lab-cell-") as name,
        FileLock(Path(tempfile.gettempdir()) / "lab-cell.lock"),
    ):
        if details := _read_json(failed_build).get(run_id):
            raise WorkerError(details["cause"], details)
        folder = Path(name)
        _unpack(experiment, folder)
        # Delete the node if the worker is killed.
        argv = ["setpriv", "--pdeathsig", "TERM", sys.executable, "-m", "lab", "run", name, *args]
        argv += ["--provider", "local", "--results", f"{name}/results", "--counted-elsewhere"]
        failure_file = folder / "failure.json"
        env = os.environ | {FAILURE_FILE: str(failure_file)}
        result = subprocess.run(argv, env=env, capture_output=True, text=True, check=False)
        log_tail = result.stderr.strip()[-1000:]
        has_failed = result.returncode in (NodeError.exit_code, EXIT_BUG)
        # Dask repeats a task that raises an error, and the crash of a component would then go unmentioned.
        if has_failed and any(map(_has_crash, Store(folder / "results").attempts())):
            return _pack(folder / "results", "."), ""
        if has_failed or not (folder / "results").exists():
            details = _read_json(failure_file)
            if details.get("is_build"):
                write_atomically(failed_build, json.dumps({run_id: details}))
            raise WorkerError(f"`lab run` exited with status {result.returncode}: {log_tail}", details)
        left_behind = log_tail if result.returncode == CleanupError.exit_code else ""
        return _pack(folder / "results", "."), left_behind


def tell_worker(failures: Sequence[CellFailure]) -> None:
    """If a Dask worker started this `lab run`, tell the worker about the first of the ``failures``.

    The failure is written as JSON to the path in the environment variable ``_LAB_WORKER_FAILURE_FILE``.
    """
    file = os.environ.get(FAILURE_FILE)
    if not file or not failures:
        return
    first = failures[0]
    details = {
        "cause": first.cause,
        "anonymous_cause": first.anonymous_cause,
        "is_build": first.is_build,
        "is_installation": first.is_installation,
    }
    write_atomically(Path(file), json.dumps(details))


def _read_json(file: Path) -> JSON:
    return dict(json.loads(file.read_text())) if file.exists() else {}


def _pack(folder: Path, *names: str) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz", dereference=True) as tar:
        for name in names:
            tar.add(folder / name, name)
    return out.getvalue()


def _unpack(archive: bytes, folder: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        tar.extractall(folder)
