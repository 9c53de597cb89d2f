"""`make experiments`, with a fake node. Each `lab run` runs in this process."""

import os
import signal
import sys
import threading
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab import stages
from lab.cli.experiments import jobs, running
from lab.cli.experiments.__main__ import main as check
from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_INTERRUPTED, EXIT_NODE, EXIT_OK, EXIT_UNKNOWN, EXIT_USAGE, NodeError
from tests.cli.conftest import CLAIM, POD, UNFIXED_TEXTS
from tests.helpers.bundled_results import ship

NEW = "v1.37.2"


def add_experiment(root, name, claim=CLAIM):
    folder = Path("experiments", name)
    (folder / "manifests").mkdir(parents=True)
    (folder / "manifests/pods.yaml").write_text(POD)
    (folder / "CLAIM.md").write_text(claim)
    root.write(CLAIM)


@pytest.fixture
def runs(experiment, node, monkeypatch):
    """The folder of each `lab run`. A function in ``before`` prepares the next one."""
    runs = SimpleNamespace(folders=[], before=[])

    class Process:
        def __init__(self, command, **options):
            arguments = command[len(running.LAB) :]
            runs.folders.append(arguments[1])
            if runs.before:
                runs.before.pop(0)()
            self.returncode = main(arguments)

        def poll(self):
            return self.returncode

    monkeypatch.setattr(running, "subprocess", SimpleNamespace(Popen=Process, DEVNULL=None, STDOUT=None))
    monkeypatch.setattr(running, "POLL_S", 0)
    monkeypatch.setattr(jobs, "count_parallel_nodes", lambda memory_mib, cpus: 2)
    return runs


def read_closing(capfd):
    output = capfd.readouterr().out
    return " ".join(output[output.rindex("\n", 0, output.rindex(" measured claim")) :].split())


def test_a_falsified_claim_stands_beside_the_newest_earlier_release(experiment, node, runs, capfd):
    add_experiment(experiment, "other")
    main(["run", "--versions", "v1.37.0,v1.37.1,v1.37.2-rc.0,v1.37.3", "--stages", "class"])
    runs.before = [lambda: node.texts_by_version.update({NEW: UNFIXED_TEXTS}), node.texts_by_version.clear]

    assert check([NEW]) == EXIT_FALSIFIED
    closing = read_closing(capfd)
    assert "1 of 2 measured claims held." in closing
    assert f"bundled: is-burstable {NEW} FALSIFIED HELD on v1.37.1 Evidence: 1 results/upstream-{NEW}/class/" in closing
    assert f"other: is-burstable on {NEW}; no earlier release was measured" in closing


def measure_with_other_release(monkeypatch, version):
    with monkeypatch.context() as other_release:
        other_release.setitem(stages.by_name.loaded, "class", replace(stages.by_name["class"], version=0))
        assert main(["run", "--versions", version, "--stages", "class"]) == EXIT_OK


def test_a_change_in_the_lab_is_named_beside_the_earlier_verdict(node, runs, capfd, monkeypatch):
    measure_with_other_release(monkeypatch, "v1.37.1")
    node.texts_by_version[NEW] = UNFIXED_TEXTS

    assert check([NEW]) == EXIT_FALSIFIED
    closing = read_closing(capfd)
    assert "FALSIFIED HELD on v1.37.1 (not comparable)" in closing
    assert "The two attempts also differ in class: the release of the lab" in closing


def test_an_attempt_of_another_release_of_the_lab_is_measured_again(runs, monkeypatch):
    measure_with_other_release(monkeypatch, NEW)

    assert check([NEW]) == EXIT_OK
    assert runs.folders == ["."]


def test_a_failed_experiment_stops_no_other_and_runs_again_next_time(experiment, node, runs, capfd):
    add_experiment(experiment, "other")
    runs.before = [lambda: setattr(node, "fails", NodeError("no boot")), lambda: setattr(node, "fails", None)]

    assert check([NEW]) == EXIT_NODE
    closing = read_closing(capfd)
    assert "Not measured: 1 claim." in closing
    assert f"bundled on {NEW}: `lab run` exited with 5; see build/experiments/bundled-{NEW}.log" in closing
    assert check([NEW]) == EXIT_OK
    assert check([NEW]) == EXIT_OK
    assert runs.folders == [".", "experiments/other", "."]


def test_a_run_that_failed_beside_another_is_repeated_alone_and_named(experiment, node, runs, capfd, monkeypatch):
    add_experiment(experiment, "other")
    add_experiment(experiment, "third")
    runs.before = [lambda: setattr(node, "fails", NodeError("no boot")), lambda: setattr(node, "fails", None)]
    collect = running.Runner._collect_finished
    monkeypatch.setattr(running.Runner, "_collect_finished", lambda self: len(runs.folders) > 1 and collect(self))

    assert check([NEW]) == EXIT_OK
    assert runs.folders == [".", "experiments/other", "experiments/third", "."]
    assert "`lab run` exited with 5, and then alone with 0" in read_closing(capfd)


def test_an_unknown_verdict_is_no_pass(node, runs, capfd):
    del node.texts["pods.json"]

    assert check([NEW]) == EXIT_UNKNOWN
    assert f"bundled: is-burstable {NEW} UNKNOWN" in read_closing(capfd)


def test_the_reference_is_measured_again(runs):
    main(["run", "--versions", NEW, "--stages", "class"])
    ship(Path("results"), Path("results"))

    assert check([NEW]) == EXIT_OK
    assert runs.folders == ["."]


@pytest.mark.parametrize(
    ("claim", "reason", "code"),
    [
        (CLAIM.replace('"True"', "minor <= 36"), "none of its claims applies to this version", EXIT_OK),
        (CLAIM.replace("stage: class", "stage: steps"), "it needs an upgrade path", EXIT_OK),
        (CLAIM.replace("emp-burstable", "absent"), "absent", EXIT_USAGE),
    ],
)
def test_an_experiment_that_cannot_run_is_listed_with_the_reason(experiment, runs, capfd, claim, reason, code):
    add_experiment(experiment, "other", claim)

    assert check([NEW]) == code
    closing = read_closing(capfd)
    assert "held. Not run: 1 experiment." in closing
    assert reason in closing.partition(f"Not run: - other on {NEW}: ")[2]
    assert runs.folders == ["."]


@pytest.mark.parametrize("arguments", [[], ["latest"], ["no/such/folder"]])
def test_a_bad_version_is_one_error(runs, capfd, arguments):
    assert check(arguments) == EXIT_USAGE
    assert capfd.readouterr().err.count("error:") == 1
    assert runs.folders == []


def test_an_interruption_waits_until_the_node_is_deleted(experiment, node, monkeypatch):
    program = """
import pathlib, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
pathlib.Path("started").touch()
signal.sigwait([signal.SIGTERM])
time.sleep(0.2)
pathlib.Path("deleted").touch()
"""
    monkeypatch.setattr(running, "LAB", (sys.executable, "-c", program))
    finished = threading.Event()

    def interrupt():
        while not finished.wait(0.05):
            if Path("started").exists():
                os.kill(os.getpid(), signal.SIGTERM)
                return

    threading.Thread(target=interrupt, daemon=True).start()
    try:
        assert check([NEW]) == EXIT_INTERRUPTED
    finally:
        finished.set()
    assert Path("deleted").exists()
