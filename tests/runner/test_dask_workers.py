"""Results from other machines are treated like local ones."""

import io
import os
import pickle
import subprocess
import tarfile
import tempfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
from filelock import FileLock, Timeout

from lab.claims.history import ClaimFile
from lab.claims.judge import CRASH
from lab.core.model import EXIT_LEFT_BEHIND, EXIT_NODE, EXIT_OK, Cell, Environment, Gate, NodeError, Stamp
from lab.results.importing import plan_import, store_offers
from lab.results.store import Store
from lab.runner import dask_workers
from lab.runner.failures import CellFailure
from tests.helpers.captures import claims

CELL = Cell(distro="upstream", version="v1.37.1", gates=(Gate.parse("PodLevelResources=false"),))


def import_results(folder, store, file, run_id=""):
    store_offers(plan_import(Store(folder).attempts(), store.attempts(), file), store, run_id)


def test_an_imported_attempt_gets_the_next_number_and_is_validated_against_current_claims(tmp_path):
    def measured(root, exclusions, started=""):
        attempt = Store(root).begin(
            cell=CELL, stage="class", stamp=Stamp(inputs={"a": 1}), environment=Environment(), run_id="there",
            quick=False, exclusions=exclusions, extra={}, claim_digests=[claim.digest for claim in claims()],
            started=started,
        )  # fmt: skip
        attempt.save("pods.json", "{}")
        return attempt.seal()

    local = Store(tmp_path / "here")
    # Two attempts that start in the same millisecond count as copies.
    measured(local.root, (), "2026-01-01T00:00:00.000+00:00")
    remote = measured(tmp_path / "there", ["CLAIM.md is not in a git work tree"])
    file = ClaimFile(path=tmp_path / "CLAIM.md", text="", claims=claims(), state="clean")

    import_results(tmp_path / "there", local, file, "run")
    _, added = local.attempts()
    assert (added.number, added.run_id, added.started, added.is_counted) == (2, "run", remote.started, True)
    assert added.raw() == {"pods.json": "{}"}
    import_results(tmp_path / "there", local, file)
    assert len(local.attempts()) == 2, "a repeated import adds no attempt"

    edited = replace(file, claims=tuple(replace(claim, predict="True") for claim in claims()))
    for name, other in {"edited": edited, "dirty": replace(file, state="dirty")}.items():
        import_results(tmp_path / "there", Store(tmp_path / name), other)
        (imported,) = Store(tmp_path / name).attempts()
        assert (imported.is_counted, imported.claim_digests) == (name == "edited", remote.claim_digests)


def test_archives_are_unpacked_on_a_python_without_extraction_filters(tmp_path, monkeypatch):
    (tmp_path / "CLAIM.md").write_text("claims")
    extract = tarfile.TarFile.extractall
    monkeypatch.setattr(tarfile.TarFile, "extractall", lambda self, path: extract(self, path))
    dask_workers._unpack(dask_workers._pack(tmp_path, "CLAIM.md"), tmp_path / "copy")
    assert (tmp_path / "copy/CLAIM.md").read_text() == "claims"


@pytest.mark.skipif(not hasattr(tarfile, "data_filter"), reason="this Python has no extraction filters")
def test_an_archive_cannot_write_outside_its_folder(tmp_path):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("../outside"))

    with pytest.raises(tarfile.OutsideDestinationError):
        dask_workers._unpack(archive.getvalue(), tmp_path / "copy")


@pytest.fixture
def worker(tmp_path, monkeypatch):
    """Return a function that measures on a worker, where ``run`` replaces `lab run` and returns its exit code."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    def measure(run, run_id="run"):
        def start(argv, **options):
            Path(argv[argv.index("--results") + 1]).mkdir()
            with patch.dict(os.environ, options["env"]):
                return subprocess.CompletedProcess(argv, run(argv), stderr="the last lines")

        monkeypatch.setattr(subprocess, "run", start)
        return dask_workers.measure_on_worker(dask_workers._pack(tmp_path), [], run_id)

    return measure


def test_a_worker_runs_one_local_node_at_a_time_and_leaves_nothing(worker, tmp_path):
    def run(argv):
        assert argv[:3] == ["setpriv", "--pdeathsig", "TERM"]
        assert argv[argv.index("--provider") + 1] == "local"
        with pytest.raises(Timeout), FileLock(tmp_path / "lab-cell.lock", timeout=0):
            pass
        return EXIT_OK

    _, left_behind = worker(run)

    assert left_behind == ""
    assert list(tmp_path.glob("lab-cell-*")) == []


def test_a_failed_node_fails_the_task_of_a_worker(worker):
    with pytest.raises(NodeError, match="status 5: the last lines"):
        worker(lambda argv: EXIT_NODE)


def test_a_worker_returns_an_attempt_in_which_a_component_crashed(worker, tmp_path):
    def run(argv):
        attempt = Store(Path(argv[argv.index("--results") + 1])).begin(
            cell=CELL, stage="steps", stamp=Stamp(inputs={}), environment=Environment(), run_id="there",
            quick=False, exclusions=(), extra={}, claim_digests=[],
        )  # fmt: skip
        attempt.save(CRASH, "{}")
        attempt.seal()
        return EXIT_NODE

    results, _ = worker(run)

    dask_workers._unpack(results, tmp_path / "received")
    assert [list(attempt.raw()) for attempt in Store(tmp_path / "received").attempts()] == [[CRASH]]


def receive_error(error):
    """Return the failures and the error messages for a task that has raised an error on a worker."""
    task = Mock(status="error", exception=lambda: pickle.loads(pickle.dumps(error)))
    errors = []
    failures = []
    lab = Mock(display=Mock(report_error=errors.append))
    assert dask_workers._receive_results(task, CELL, Mock(), lab, failures.append) == EXIT_NODE
    return failures, errors


def test_the_cause_of_a_failure_on_a_worker_reaches_the_ending(worker):
    failure = CellFailure(cell=CELL, cause="v1-37-1-0a1b2c did not boot", anonymous_cause="NODE did not boot")

    def run(argv):
        dask_workers.tell_worker([failure])
        return EXIT_NODE

    with pytest.raises(NodeError) as raised:
        worker(run)

    failures, errors = receive_error(raised.value)
    assert failures == [failure]
    assert errors[0].endswith("the last lines")


def test_a_worker_does_not_repeat_a_failed_build_within_a_run(worker):
    failure = CellFailure(cell=CELL, cause="mmdebstrap failed", is_build=True)
    starts = []

    def run(argv):
        starts.append(argv)
        dask_workers.tell_worker([failure])
        return EXIT_NODE

    for run_id in ("first", "first", "second"):
        with pytest.raises(NodeError) as raised:
            worker(run, run_id)
        assert receive_error(raised.value) == ([failure], [])
    assert len(starts) == 2


def test_a_node_that_a_worker_left_behind_is_reported(worker, tmp_path):
    result = worker(lambda argv: EXIT_LEFT_BEHIND)
    task = Mock(status="finished", result=lambda: result)
    errors = []
    failures = []
    lab = Mock(store=Store(tmp_path / "here"), display=Mock(report_error=errors.append))

    assert (
        dask_workers._receive_results(task, CELL, Mock(run_id="run", stages=()), lab, failures.append)
        == EXIT_LEFT_BEHIND
    )
    assert [failure.cell for failure in failures] == [CELL]
    assert errors[0].endswith("left behind on the worker: the last lines")
