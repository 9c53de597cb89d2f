"""The result of a stage is logged when the stage ends."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError
from lab.results.store import Store
from lab.runner import dask_workers
from lab.stages.common.contract import Options
from lab.terminal.progress import TerminalDisplay
from tests.runner.fakes import NEW, OLD, lab, notes, plan, raising, replaying, run, usual_signals  # noqa: F401

RESULT = "the class stage ended with 3 claims held. On Kubernetes"
AFFECTED = f"v1.34.12: {RESULT} 1.34 an empty pod-level resources: {{}} makes a pod BestEffort."
FIXED = f"v1.37.1: {RESULT} 1.37 a pod with an empty resources: {{}} gets the class that its containers ask for."


@pytest.fixture
def announcing(lab):
    display = TerminalDisplay()
    return replace(lab, display=display, log=display.say, announces_results=True)


def read_lines(capfd):
    return [line.partition("] ")[2] for line in capfd.readouterr().err.splitlines()]


@pytest.mark.matrix
@pytest.mark.parametrize("quick", [False, True])
def test_parallel_nodes_give_each_result_once_and_before_their_next_stage(announcing, capfd, quick):
    both = plan(replaying("class"), replaying("kernel"), cells=(OLD, NEW), parallel=2)
    both = replace(both, options=Options(quick=quick))
    run(replace(both, run_id="earlier"), announcing)
    capfd.readouterr()

    run(both, announcing)

    lines = read_lines(capfd)
    assert lines.index(AFFECTED) < lines.index("v1.34.12: kernel")
    assert lines.index(FIXED) < lines.index("v1.37.1: kernel")
    assert len(lines) == len(set(lines))


def test_a_damaged_earlier_attempt_does_not_end_the_run(announcing, capfd):
    run(replace(plan(replaying("class")), run_id="earlier"), announcing)
    (announcing.store.attempts()[0].path / "raw/pods.json").write_text("{}")

    run(plan(replaying("class"), replaying("kernel")), announcing)

    assert announcing.store.attempts(stage="kernel")


def test_a_failed_stage_leaves_its_cause_to_the_report(announcing, capfd):
    run(plan(replaying("class", raising(NodeError("no pod came up")))), announcing)

    lines = read_lines(capfd)
    assert not any("no pod came up" in line for line in lines)
    assert sum(line.startswith("v1.34.12: the class stage failed with 3 of 3 claims UNKNOWN") for line in lines) == 1


def test_other_commands_get_only_the_activities(announcing, capfd):
    run(plan(replaying("class")), replace(announcing, announces_results=False))

    assert read_lines(capfd) == [
        "v1.34.12: Kubernetes is ready on v1.34.12",
        "v1.34.12: class",
    ]


def test_results_from_a_worker_are_given_when_they_arrive(announcing, capfd, tmp_path):
    measured = plan(replaying("class"))
    run(measured, replace(announcing, store=Store(tmp_path / "worker")))
    capfd.readouterr()
    task = Mock(status="finished", result=lambda: (dask_workers._pack(tmp_path / "worker", "."), ""))

    dask_workers._receive_results(task, OLD, measured, announcing, on_failure=pytest.fail)

    assert read_lines(capfd)[-1] == AFFECTED
