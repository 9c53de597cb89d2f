"""Cells on many machines: as tasks of a Dask cluster, or as jobs of a GitHub workflow.

Each machine runs `lab run` for one cell and gives its results back as a folder. Dask schedules, shows and tries again.
"""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from filelock import FileLock

from lab.claims import history
from lab.core.model import EXIT_FAULT, EXIT_OK, Cell, LeftBehind, NodeError, heaviest_code
from lab.results.migration import find_prior_claims, store_prior_claims
from lab.results.store import Store
from lab.runner.run import Lab, Plan, to_measure
from lab.stages.contract import Stage


def command_line(cell: Cell, plan: Plan, stages: Sequence[Stage]) -> list[str]:
    """What `lab run` has to be told to measure one cell as this plan does."""
    options = plan.options
    words = [*cell.flags, "--stages", ",".join(each.name for each in stages)]
    words += ["--reps", str(options["reps"]), "--order", options["order"], "--seed", str(plan.seed)]
    return [*words, *(["--quick"] if options["quick"] else [])]


def on_dask(address: str, plan: Plan, lab: Lab) -> int:
    """All cells on the workers of a cluster; their results are stored here as if they had been measured here."""
    from dask.distributed import Client, as_completed

    program = lab.experiment.program
    experiment = _packed(lab.experiment.folder, "CLAIM.md", "manifests", *([program.name] if program else []))
    codes = []
    try:
        cluster = Client(address)  # type: ignore[no-untyped-call]
    except (OSError, ValueError) as error:
        raise NodeError(f"--dask {address}: no scheduler answers there: {error}") from error
    with cluster as client:
        tasks = {
            client.submit(measure_here, experiment, command_line(cell, plan, stages), pure=False, retries=1): cell
            for cell in plan.cells
            if (stages := to_measure(cell, plan, lab))
        }
        for task in as_completed(tasks):  # type: ignore[no-untyped-call]
            if task.status != "finished":
                lost = "the connection to the scheduler was lost"
                lab.say(f"{tasks[task].label}: {task.exception() if task.status == 'error' else lost}")
                codes.append(NodeError.exit_code)
                continue
            results, left_behind = task.result()
            with tempfile.TemporaryDirectory() as folder:
                _unpack(results, Path(folder))
                import_results(Path(folder), lab.store, lab.claims, plan.run_id)
            lab.say(f"{tasks[task].label}: results are back")
            if left_behind:
                lab.say(f"{tasks[task].label}: something stays on the worker: {left_behind}")
                codes.append(LeftBehind.exit_code)
    return heaviest_code([EXIT_OK, *codes])


def measure_here(experiment: bytes, words: list[str]) -> tuple[bytes, str]:
    """On a worker: one cell, with no other measured on this machine meanwhile.

    The folder of results, packed, and what was said when something was left behind.
    """
    with (
        tempfile.TemporaryDirectory(prefix="lab-cell-") as name,
        FileLock(Path(tempfile.gettempdir()) / "lab-cell.lock"),
    ):
        folder = Path(name)
        _unpack(experiment, folder)
        # Whoever kills the worker wants its node to go as well.
        argv = ["setpriv", "--pdeathsig", "TERM", sys.executable, "-m", "lab", "run", name, *words]
        argv += ["--provider", "local", "--results", f"{name}/results", "--counted-elsewhere"]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        said = done.stderr.strip()[-1000:]
        if done.returncode in (NodeError.exit_code, EXIT_FAULT) or not (folder / "results").exists():
            raise NodeError(f"the cell ended with {done.returncode}: {said}")
        return _packed(folder / "results", "."), said if done.returncode == LeftBehind.exit_code else ""


def import_results(folder: Path, store: Store, claims: history.ClaimFile, run_id: str = "") -> int:
    """Store attempts that were measured elsewhere, but not one that is here already; how many there are.

    An attempt counts if the claims here are committed and all of them stood when it began.
    """
    count = 0
    for quick in (False, True):
        known = {(attempt.cell, attempt.stage, attempt.started) for attempt in store.attempts(quick=quick)}
        for attempt in Store(folder).attempts(quick=quick):
            count += 1
            if (attempt.cell, attempt.stage, attempt.started) in known:
                continue
            prior = find_prior_claims(attempt, claims)
            later = claims.select_digests(attempt.stage, attempt.cell) - prior.digests
            reasons = [
                f"claim {claim.id} is not known to predate the measurement in this form"
                for claim in claims.claims
                if claim.digest in later
            ]
            adopted = store.adopt(attempt, [*claims.uncountable_reasons, *reasons], run_id or attempt.run_id)
            store_prior_claims(adopted, prior)
    return count


def _packed(folder: Path, *names: str) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as tar:
        for name in names:
            tar.add(folder / name, name)
    return out.getvalue()


def _unpack(packed: bytes, folder: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(packed)) as tar:
        tar.extractall(folder, filter="data")


def workflow(plan: Plan, folder: Path) -> str:
    """A GitHub workflow: a job for each cell, and one that joins their results."""

    def start() -> list[dict[str, Any]]:
        return [
            {"run": "apt-get update && apt-get install -y git make python3-venv"},
            # The checkout belongs to another user than the container's.
            {"run": 'git config --global --add safe.directory "*"'},
            {"uses": "actions/checkout@v7", "with": {"fetch-depth": 0}},
            {"run": "make setup"},
        ]

    machine = {"runs-on": "ubuntu-latest", "container": "debian:13"}
    cells = [" ".join(command_line(cell, plan, plan.stages)) for cell in plan.cells]
    measure = f".venv/bin/lab run {folder} ${{{{ matrix.cell }}}} --provider local --results cell"
    jobs = {
        "measure": {
            **machine,
            "strategy": {"fail-fast": False, "matrix": {"cell": cells}},
            "steps": [
                *start(),
                {"run": measure},
                {"if": "always()", "uses": "actions/upload-artifact@v7",
                 "with": {"name": "cell-${{ strategy.job-index }}", "path": "cell"}},
            ],
        },
        "join": {
            **machine,
            "needs": "measure",
            "if": "always()",
            "steps": [
                *start(),
                {"uses": "actions/download-artifact@v8", "with": {"path": "cells"}},
                {"run": f"for cell in cells/*; do .venv/bin/lab summary {folder} --add $cell; done"},
                {"run": f'cat {folder}/results/summary.md >>"$GITHUB_STEP_SUMMARY"'},
                {"uses": "actions/upload-artifact@v7", "with": {"name": "results", "path": f"{folder}/results"}},
            ],
        },
    }  # fmt: skip
    head = {"name": "node lab", "on": "workflow_dispatch", "permissions": {"contents": "read"}}
    return yaml.safe_dump({**head, "jobs": jobs}, sort_keys=False, width=200)
