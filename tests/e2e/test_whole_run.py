"""The CLI on real local nodes: a complete run, and the cleanup after a killed one."""

import os
import shutil
import signal
import subprocess
import sys
import time

import pytest

from lab.claims import history
from lab.nodes.local import processes
from lab.results.reading import read
from lab.results.store import Store
from lab.stages import select
from tests.cli.conftest import CLAIM, POD
from tests.conftest import ROOT
from tests.helpers.captures import EXPERIMENT
from tests.helpers.git import Repository
from tests.released.stored_readings import RESTS_ON_STAND_IN


@pytest.fixture
def start(cache, artifacts, tmp_path):
    """Return a function that starts the CLI with a temporary results folder."""
    environment = {**os.environ, "LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts)}

    def start(*args):
        argv = [sys.executable, "-m", "lab", *args]
        if args[0] == "run":
            argv += ["--versions", "v1.37.1", "--provider", "local", "--results", str(tmp_path)]
        return subprocess.Popen(
            argv, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True
        )

    return start


@pytest.mark.e2e
@pytest.mark.alone
def test_every_stage_of_a_version_matches_its_claims(start, cache, tmp_path):
    out, _ = start("run", "--quick").communicate()
    attempts = Store(tmp_path).attempts(quick=True)
    assert {attempt.stage for attempt in attempts} == {stage.name for stage in select(None, EXPERIMENT)}, out
    claims = history.read(ROOT / "CLAIM.md")
    for attempt in attempts:
        assert not any(str(cache) in text for text in attempt.raw().values()), "results are published"
        for judgement in read(attempt, claims).judgements:
            # On a busy machine, CPU windows are invalid and a pod may start too late.
            is_timed = attempt.stage not in ("class", "kernel", "quota")
            acceptable = ("HELD", "MISSED", *(["UNKNOWN"] if is_timed else []))
            assert judgement.verdict in acceptable, judgement
    assert start("gc", "--dry-run").communicate()[0] == "Nothing was left behind.\n"


@pytest.mark.scenario
def test_gc_cleans_up_after_a_killed_run_and_missing_completes_it(start, cache, tmp_path, tmp_path_factory):
    experiment = tmp_path_factory.mktemp("experiment")
    (experiment / "manifests").mkdir()
    (experiment / "manifests/pods.yaml").write_text(POD)
    (experiment / "CLAIM.md").write_text(CLAIM)
    Repository(experiment).squash(1_700_000_000)
    args = ("run", str(experiment), "--stages", "class,kernel")
    store = Store(tmp_path)
    others = set(cache.glob("nodes/*"))
    killed = start(*args)
    while not store.attempts(stage="class"):
        assert killed.poll() is None, "the run exited before its first stage finished"
        time.sleep(0.05)
    os.killpg(killed.pid, signal.SIGKILL)
    killed.communicate()

    (folder,) = set(cache.glob("nodes/*")) - others
    assert processes._find_pids(folder)
    assert start("gc").communicate()[0] == f"Removed: {folder.name}.\n"
    assert processes._find_pids(folder) == []
    assert not folder.exists()

    finished = start(*args, "--missing")
    out, _ = finished.communicate()
    assert finished.returncode == 0, out
    assert [attempt.stage for attempt in store.attempts()] == ["class", "kernel"]


@pytest.mark.scenario
def test_the_policies_of_a_namespace_judge_only_its_pods_as_they_are_written(start, tmp_path, tmp_path_factory):
    """The lab's image and network break these policies. The folder of 0.19 needs a namespace for one of its pods."""
    experiment = tmp_path_factory.mktemp("policies") / "experiment"
    shutil.copytree(ROOT / "tests/released/0.19.0", experiment, ignore=shutil.ignore_patterns("results"))
    settings = experiment / "manifests/cases.toml"
    settings.write_text(f'namespace = "shop"\n{settings.read_text()}')
    out, _ = start("run", str(experiment), "--quick").communicate()

    claims = history.read(experiment / "CLAIM.md")
    readings = [read(attempt, claims) for attempt in Store(tmp_path).attempts(quick=True)]
    verdicts = {judgement.claim: judgement.verdict for reading in readings for judgement in reading.judgements}
    undecided = RESTS_ON_STAND_IN["0.19.0"]
    assert verdicts == {claim.id: "UNKNOWN" if claim.id in undecided else "HELD" for claim in claims.claims}, out
