"""Distribute cells to Dask workers, each of which runs `lab run` for one cell."""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from filelock import FileLock

from lab.core.model import EXIT_BUG, EXIT_OK, Cell, CleanupError, NodeError, combine_exit_codes
from lab.results.importing import plan_import, store_offers
from lab.results.reading import read_all
from lab.results.store import Store
from lab.runner.lab import Lab
from lab.runner.plan import Plan


def run_on_dask(address: str, plan: Plan, lab: Lab) -> int:
    """Measure the cells on Dask workers and import their results."""
    from dask.distributed import Client, as_completed

    names = ["CLAIM.md", "manifests"]
    if lab.experiment.program:
        names.append(lab.experiment.program.name)
    experiment = _pack(lab.experiment.folder, *names)
    codes = [EXIT_OK]
    try:
        cluster = Client(address)  # type: ignore[no-untyped-call]
    except (OSError, ValueError) as error:
        raise NodeError(f"--dask {address}: cannot connect to the scheduler: {error}") from error
    with cluster as client:
        cells_by_task = {}
        for cell in plan.cells:
            args = plan.list_arguments(cell)
            task = client.submit(measure_on_worker, experiment, args, pure=False, retries=1)
            cells_by_task[task] = cell
        for task in as_completed(cells_by_task):  # type: ignore[no-untyped-call]
            codes.append(_receive_results(task, cells_by_task[task], plan, lab))
    return combine_exit_codes(codes)


def _receive_results(task: Any, cell: Cell, plan: Plan, lab: Lab) -> int:
    """Import the results of a task that has ended, and return the exit code of its cell."""
    if task.status != "finished":
        cause = task.exception() if task.status == "error" else "the connection to the scheduler was lost"
        lab.display.report_error(f"{cell.label}: {cause}")
        return NodeError.exit_code
    results, left_behind = task.result()
    with tempfile.TemporaryDirectory() as folder:
        _unpack(results, Path(folder))
        quick = plan.options.quick
        received = Store(Path(folder)).attempts(quick=quick)
        offers = plan_import(received, lab.store.attempts(quick=quick), lab.claims)
        stored = store_offers(offers, lab.store, plan.run_id)
    lab.log(f"{cell.label}: results received")
    for reading in read_all(stored, lab.claims):
        lab.announce_result(reading)
    if left_behind:
        lab.display.report_error(f"{cell.label}: resources were left behind on the worker: {left_behind}")
        return CleanupError.exit_code
    return EXIT_OK


def measure_on_worker(experiment: bytes, args: list[str]) -> tuple[bytes, str]:
    """Measure a cell under a machine-wide lock. Return the results archive and the log tail if resources leaked."""
    with (
        tempfile.TemporaryDirectory(prefix="lab-cell-") as name,
        FileLock(Path(tempfile.gettempdir()) / "lab-cell.lock"),
    ):
        folder = Path(name)
        _unpack(experiment, folder)
        # Delete the node if the worker is killed.
        argv = ["setpriv", "--pdeathsig", "TERM", sys.executable, "-m", "lab", "run", name, *args]
        argv += ["--provider", "local", "--results", f"{name}/results", "--counted-elsewhere"]
        result = subprocess.run(argv, capture_output=True, text=True, check=False)
        log_tail = result.stderr.strip()[-1000:]
        if result.returncode in (NodeError.exit_code, EXIT_BUG) or not (folder / "results").exists():
            raise NodeError(f"`lab run` exited with status {result.returncode}: {log_tail}")
        left_behind = log_tail if result.returncode == CleanupError.exit_code else ""
        return _pack(folder / "results", "."), left_behind


def _pack(folder: Path, *names: str) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as tar:
        for name in names:
            tar.add(folder / name, name)
    return out.getvalue()


def _unpack(archive: bytes, folder: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        # Debian 12's Python has no extraction filters. Dask's peers trust each other anyway: they exchange pickles.
        tar.extraction_filter = getattr(tarfile, "data_filter", None)
        tar.extractall(folder)
