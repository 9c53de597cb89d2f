"""Checks that apply to the subcommands of both the harness and the tools, with their fixtures."""

import json
import shutil
import subprocess
import sys

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_USAGE, NodeError
from tests.conftest import ROOT


def check_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
    experiment, node, capfd, monkeypatch, args
):
    def interrupt(*_):
        raise KeyboardInterrupt

    def fail(*_, **__):
        raise NodeError("no etcd")

    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setattr("lab.runner.run.read_all", interrupt)
    node.install = fail

    assert main(args.split()) == 130
    assert "Delete it:    lab down v1.37.1" in capfd.readouterr().out


VERSIONS = ("--versions", "v1.37.1")


@pytest.fixture(autouse=True)
def repository(monkeypatch):
    """Run in a folder that has its own experiment."""
    monkeypatch.chdir(ROOT)


def check_invalid_arguments_are_reported_in_one_line(capfd, args, message):
    assert main(args) == EXIT_USAGE
    out, err = capfd.readouterr()
    assert out == ""
    assert err.startswith("error: ")
    assert message in err
    assert err.count("\n") == 1, err


@pytest.fixture
def results(tmp_path):
    """A copy, because `lab summary` writes to the results folder."""
    return shutil.copytree(ROOT / "results", tmp_path / "results")


def check_stdout_is_valid_json_with_the_expected_keys(capfd, monkeypatch, results, args, keys):
    monkeypatch.setattr("lab.kubernetes.Kubernetes.probe_download", lambda *_: None)
    main([*args, "--json", *(["--results", str(results)] if args[0] in ("plan", "summary", "diff") else [])])
    data = json.loads(capfd.readouterr().out)
    assert keys <= (data[0] if isinstance(data, list) else data).keys()


def run_fresh(*argv):
    """Return the output of a command in a new process, and the modules that it imported."""
    script = "import sys; from lab.cli.main import main; main(); print(*sys.modules, file=sys.stderr)"
    result = subprocess.run(
        [sys.executable, "-c", script, *argv], capture_output=True, text=True, check=True, timeout=60
    )
    return result.stdout, set(result.stderr.split())
