"""Distribute cells to Dask workers, each of which runs `lab run` for one cell."""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path

from filelock import FileLock

from lab.core.model import EXIT_BUG, EXIT_OK, Cell, CleanupError, NodeError, combine_exit_codes
from lab.results.importing import import_results
from lab.runner.records import Lab, Plan
from lab.runner.schedule import select_pending
from lab.stages.common.contract import Stage


def build_args(cell: Cell, plan: Plan, stages: Sequence[Stage]) -> list[str]:
    """Return the `lab run` arguments that measure one cell of a plan."""
    options = plan.options
    args = [*cell.flags, "--stages", ",".join(stage.name for stage in stages)]
    args += ["--order", options.order, *(["--seed", str(plan.seed)] if options.order == "random" else [])]
    return [*args, *(["--quick"] if options.quick else ["--reps", str(options.reps)])]


def run_on_dask(address: str, plan: Plan, lab: Lab) -> int:
    """Measure the cells on Dask workers and import their results."""
    from dask.distributed import Client, as_completed

    program = lab.experiment.program
    experiment = _pack(lab.experiment.folder, "CLAIM.md", "manifests", *([program.name] if program else []))
    codes = []
    try:
        cluster = Client(address)  # type: ignore[no-untyped-call]
    except (OSError, ValueError) as error:
        raise NodeError(f"--dask {address}: cannot connect to the scheduler: {error}") from error
    with cluster as client:
        tasks = {
            client.submit(measure_on_worker, experiment, build_args(cell, plan, stages), pure=False, retries=1): cell
            for cell in plan.cells
            if (stages := select_pending(cell, plan, lab))
        }
        for task in as_completed(tasks):  # type: ignore[no-untyped-call]
            if task.status != "finished":
                lost = "the connection to the scheduler was lost"
                lab.display.report_error(f"{tasks[task].label}: {task.exception() if task.status == 'error' else lost}")
                codes.append(NodeError.exit_code)
                continue
            results, left_behind = task.result()
            with tempfile.TemporaryDirectory() as folder:
                _unpack(results, Path(folder))
                import_results(Path(folder), lab.store, lab.claims, plan.run_id)
            lab.log(f"{tasks[task].label}: results received")
            if left_behind:
                lab.display.report_error(
                    f"{tasks[task].label}: resources were left behind on the worker: {left_behind}"
                )
                codes.append(CleanupError.exit_code)
    return combine_exit_codes([EXIT_OK, *codes])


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
        return _pack(folder / "results", "."), log_tail if result.returncode == CleanupError.exit_code else ""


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
