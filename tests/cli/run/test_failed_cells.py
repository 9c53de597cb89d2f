"""The last lines of a run repeat the error of each cell that failed, and equal errors only once."""

import json
import os
import secrets
import signal
from contextlib import contextmanager

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_LEFT_BEHIND, EXIT_NODE, CleanupError, NodeError, ProviderRefusal, register_secret
from lab.nodes import folders
from lab.nodes.ssh import Address
from lab.runner import dask_workers, run
from lab.runner.prebuild import NodeBuildError

VERSIONS = ("v1.35.9", "v1.36.5", "v1.37.1")
RUN = ["run", "--versions", ",".join(VERSIONS), "--stage", "class", "--quick", "--parallel", "1"]


@pytest.fixture
def run_with(node, tmp_path, capfd):
    """Return a function that runs the lab. ``fail`` gets the name and address of each node of the ``failing`` cells."""
    provide = node.node

    def run_lab(fail, failing, *flags):
        @contextmanager
        def provide_or_fail(name, **options):
            if name in failing:
                with folders.create_locked(tmp_path / "nodes", folders.generate_id(name)) as folder:
                    host = f"192.0.2.{VERSIONS.index(name) + 1}"
                    folders.save_address(folder, Address(host=host, port=22, user="root"))
                    fail(folder.name, host)
            with provide(name, **options) as machine:
                yield machine

        node.node = provide_or_fail
        code = main([*RUN, "--results", str(tmp_path / "results"), *flags])
        return code, capfd.readouterr()

    return run_lab


def time_out(name, address):
    raise NodeError(f"{name} at {address}: timed out")


def list_causes(text):
    return [line for line in text.splitlines() if line.startswith("The run failed")]


def test_the_cause_stands_above_what_was_not_measured(run_with):
    code, output = run_with(time_out, ["v1.36.5"])

    [cause] = list_causes(output.out)
    assert code == EXIT_NODE
    assert cause.startswith("The run failed on v1.36.5: v1-36-5-")
    assert cause.endswith(" at 192.0.2.2: timed out")
    assert output.out.index(cause) < output.out.index("Not measured on v1.36.5")


def test_causes_that_differ_only_in_the_node_stand_once_and_not_in_the_json(run_with):
    _, output = run_with(time_out, VERSIONS[:2], "--json")

    assert list_causes(output.err) == ["The run failed on v1.35.9, v1.36.5: NODE at ADDRESS: timed out"]
    assert json.loads(output.out)


def test_a_cell_that_fails_in_two_batches_is_named_once(run_with, monkeypatch):
    monkeypatch.setattr(run, "split_into_batches", lambda plan, lab: [plan, plan])

    _, output = run_with(time_out, VERSIONS)

    assert list_causes(output.out) == [f"The run failed on {', '.join(VERSIONS)}: NODE at ADDRESS: timed out"]


def test_a_killed_process_has_a_cause(run_with):
    _, output = run_with(lambda *_: os.kill(os.getpid(), signal.SIGKILL), VERSIONS[1:])

    [cause] = list_causes(output.out)
    assert cause.startswith("The run failed on v1.36.5, v1.37.1: its process ended unexpectedly")


def refuse(*_):
    raise ProviderRefusal("the account is full")


def test_a_refusal_is_also_the_cause_of_the_cells_that_waited(run_with):
    _, output = run_with(refuse, ["v1.36.5"])

    assert list_causes(output.out) == ["The run failed on v1.36.5, v1.37.1: the account is full"]


def test_a_refusal_of_every_node_stands_once(run_with):
    _, output = run_with(refuse, VERSIONS)

    assert "".join(output).count("the account is full") == 1


def test_an_interrupted_run_has_the_causes_of_earlier_failures(run_with):
    def fail(name, address):
        if name.startswith("v1-35"):
            raise NodeError("no boot")
        os.kill(os.getppid(), signal.SIGTERM)
        signal.pause()

    _, output = run_with(fail, VERSIONS)

    assert list_causes(output.err) == ["The run failed on v1.35.9: no boot"]


def test_nodes_that_were_left_behind_keep_their_names(run_with):
    def leak(name, _):
        raise CleanupError(f"retry with `lab down {name}`")

    code, output = run_with(leak, VERSIONS[:2])

    first, second = list_causes(output.out)
    assert code == EXIT_LEFT_BEHIND
    assert "`lab down v1-35-9-" in first
    assert "`lab down v1-36-5-" in second


def test_a_long_log_is_cut_and_a_secret_of_the_node_stays_masked(run_with):
    def quote_log(*_):
        key = secrets.token_hex()
        register_secret(key)
        lines = [f"line {number}" for number in range(20_000)]
        raise NodeError("\n".join(["no boot:", *lines, f"key {key}"]))

    _, output = run_with(quote_log, ["v1.36.5"])

    assert "v1.36.5: no boot:\n  …\n  line 19997\n  line 19998\n  line 19999\n  key ***\n" in output.out


def test_a_failed_build_is_reported_once_and_told_to_a_dask_worker(run_with, node, monkeypatch, tmp_path):
    def fail(*_, **__):
        raise NodeBuildError("mmdebstrap failed")

    file = tmp_path / "failure.json"
    monkeypatch.setattr(run, "build_missing", fail)
    monkeypatch.setenv(dask_workers.FAILURE_FILE, str(file))

    code, output = run_with(time_out, [])

    assert (code, node.count_nodes()) == (EXIT_NODE, 0)
    assert "".join(output).count("mmdebstrap failed") == 1
    assert json.loads(file.read_text())["is_build"]
